/**
 * For each run of the log, the parcels (rest-format.ts) that have got data from it. So a new leader
 * finds what it must pack without a walk (docs/adr/0113-starts-read-little.md).
 *
 * Invariant: a list begins and ends with the counters of its run, and only grows. It has the form
 * of homes, which know no inode 0, so the number of each parcel is stored plus one.
 */
import type { InodeNumber } from "@cfs/core";
import { loggedParcelsKey } from "../format/keys.ts";
import type { KvKey, OrderedKv } from "../kv/ordered-kv.ts";
import { parcelOf } from "../rests/rest-format.ts";
import type { Parcel } from "../rests/rest-format.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { ContentState } from "../state/state.ts";
import { addHome, hasHome, regionsOf } from "./homes.ts";
import type { Homes, RegionId } from "./homes.ts";
import { homesCodec, lenientKind } from "./reference-format.ts";

export interface LoggedParcelsParts {
  readonly kv: Pick<OrderedKv, "get">;
  readonly state: Pick<ContentState, "logRun" | "references">;
}

/** About 10 KB. Writes that are scattered more widely lose their list. */
const parcelsMax = 2_048;
const listsCached = 4;

export const loggedParcelsRange: { readonly begin: KvKey; readonly end: KvKey } = { begin: "R\x04", end: "R\x05" };

/** What a list has for the parcel of this region. */
export function loggedEntryOf(region: RegionId): RegionId {
  const { ino, part } = parcelOf(region.ino, region.index);
  return { ino: (ino + 1) as InodeNumber, index: part };
}

export class LoggedParcels {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #state: LoggedParcelsParts["state"];
  readonly #lists: RecordCache<number, Homes | null>;

  constructor({ kv, state }: LoggedParcelsParts) {
    this.#state = state;
    this.#lists = new RecordCache(kv, lenientKind(loggedParcelsKey, homesCodec), listsCached);
    this.caches = [this.#lists];
  }

  /** Null if the run began under older rules, or has lost its list. */
  of(run: number): Parcel[] | null {
    const list = this.#lists.get(run);
    return list && regionsOf(list).map(({ ino, index }) => ({ ino: ino - 1, part: index }));
  }

  /** To be called before the counters of the run change. */
  note(run: number, region: RegionId): void {
    if (!this.#state.references.areKept) return;
    const list = this.#lists.get(run) ?? (this.#state.logRun(run) === null ? [] : null);
    const entry = loggedEntryOf(region);
    if (list === null || hasHome(list, entry)) return;
    addHome(list, entry);
    this.#lists.set(run, list.reduce((sum, { begin, end }) => sum + end - begin, 0) > parcelsMax ? null : list);
  }

  drop(run: number): void {
    if (this.#state.references.areKept) this.#lists.set(run, null);
  }
}
