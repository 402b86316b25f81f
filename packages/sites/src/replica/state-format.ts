/** What a replica stores: its cursor, the fate of each item of a round, and notes of conflicts. */
import { pageItemsMax } from "./item-format.ts";
import { failureShape, offerShape } from "./message-format.ts";
import type { Failure, Offer, RoundId } from "./message-format.ts";
import { conflictKinds } from "./ports.ts";
import type { SiteConflict } from "./ports.ts";
import { bytes, choice, count, flag, latin1, listOf, orNull, record, upTo } from "./shape-format.ts";
import type { Shape } from "./shape-format.ts";

export interface Cursor extends RoundId {
  /** The round is ours and waits; it is theirs and is being applied; it is applied. */
  readonly phase: "offering" | "merging" | "holding";
  readonly offer: Offer;
  /** The cut of our last round; 0 before the first one. */
  readonly base: number;
  /** The cut behind their last round that has arrived completely, or 0. */
  readonly complete: number;
  /** The time of all changes that the merge makes. No two merges have the same. */
  readonly stampMs: number;
  readonly donePages: number;
  readonly doneBytes: number;
  /** Their round differed from the base, so they must hear what became of it. */
  readonly owesAnswer: boolean;
  /** Why a part of their last round has not arrived. */
  readonly problem: Failure | null;
}

export const cursorShape: Shape<Cursor> = record<Cursor>({
  era: count,
  round: count,
  phase: choice(["offering", "merging", "holding"]),
  offer: offerShape,
  base: count,
  complete: count,
  stampMs: count,
  donePages: count,
  doneBytes: count,
  owesAnswer: flag,
  problem: orNull(failureShape),
});

/**
 * "same": the base had it. "declined": this site keeps its own. "orphaned": what it builds on was
 * removed here. "failed": this site has refused it. The other site sends the last two again.
 */
const outcomes = ["same", "taken", "declined", "orphaned", "failed"] as const;
export type Outcome = (typeof outcomes)[number];

export interface Receipt {
  readonly page: Uint8Array;
  readonly outcomes: readonly Outcome[];
}

export const receiptShape: Shape<Receipt> = record<Receipt>({ page: bytes, outcomes: listOf(choice(outcomes), pageItemsMax) });

/** It reads the same on both sites. */
export interface ConflictNote extends Pick<SiteConflict, "kind" | "path" | "timeMs"> {
  readonly hasFirstWon: boolean;
  /** Where the losing move led; else empty. */
  readonly otherPath: string;
  /** The `contentTagOf` the file that has won; else empty. */
  readonly winnerTag: string;
}

export const noteShape: Shape<ConflictNote> = record<ConflictNote>({
  kind: choice(conflictKinds),
  path: latin1,
  timeMs: upTo(8e15),
  hasFirstWon: flag,
  otherPath: latin1,
  winnerTag: latin1,
});
