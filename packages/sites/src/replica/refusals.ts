/**
 * What this site has refused of a round. A refusal concerns one item, so the round goes on. The
 * other site sends the item again, until the cause is gone.
 */
import { CfsError, formatCount, shownText } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import type { Place } from "./item-format.ts";
import { failureOf } from "./message-format.ts";
import type { Failure } from "./message-format.ts";
import type { SharedTree } from "./shared-tree.ts";

export const refusalCodes: readonly ErrorCode[] = [
  "QUOTA",
  "NO_SPACE",
  "NOT_PERMITTED",
  "ACCESS_DENIED",
  "NOT_SUPPORTED",
  "CROSS_DEVICE",
  "TOO_MANY_LINKS",
  "FILE_TOO_LARGE",
  "NAME_TOO_LONG",
  "TOO_BIG",
  "NOT_EMPTY",
  "BUSY",
  "NO_DATA",
  "IO",
  "INVALID",
  "AGAIN",
];

const sealedText = "it is immutable, append-only or locked on this site";
/** The file system names an inode in these errors, and people need the cause. */
const causes: Partial<Record<ErrorCode, string>> = {
  NOT_PERMITTED: `${sealedText}, or its directory is`,
  BUSY: "it is a cache or has a retention default on this site, so it stays in its place",
  CROSS_DEVICE: "it would cross the border of a cache or an origin on this site",
  TOO_MANY_LINKS: "it has too many links on this site",
  NOT_EMPTY: "programs keep adding files to it on this site",
};
/** So many paths are named beside the first one. All must fit into a message. */
const othersMax = 4;

/** The replica has seen the cause before it tried, so its text is meant for people. */
export class Refusal extends CfsError {}

export function sealedRefusal(): Refusal {
  return new Refusal("NOT_PERMITTED", sealedText);
}

export function cacheRefusal(): Refusal {
  return new Refusal("NOT_SUPPORTED", "a cache on this site takes no files of the other one, so make it a cache on both or on none");
}

/** Throws all that is no refusal. */
export function refusalOf(reason: unknown): CfsError {
  if (reason instanceof CfsError && refusalCodes.includes(reason.code)) return reason;
  throw reason;
}

function shownPath(bytes: string, lengthMax: number): string {
  return shownText(Buffer.from(bytes.slice(-lengthMax), "latin1").toString());
}

function causeOf(error: CfsError): string {
  return error instanceof Refusal ? error.text : (causes[error.code] ?? error.text);
}

export class Refusals {
  readonly #now: SharedTree;
  readonly #others: string[] = [];
  /** Its path is empty if the replica before this one has met it. */
  #first: { readonly path: string; readonly failure: Failure } | null;
  #otherCount = 0;

  constructor(now: SharedTree, earlier: Failure | null) {
    this.#now = now;
    this.#first = earlier && { path: "", failure: earlier };
  }

  get problem(): Failure | null {
    if (this.#first === null || this.#others.length === 0) return this.#first?.failure ?? null;
    const { errno, text } = this.#first.failure;
    const restCount = this.#otherCount - this.#others.length;
    const rest = restCount === 0 ? "" : `, and ${formatCount(restCount)} more`;
    return failureOf(CfsError.fromErrno(errno, `${text} (also refused: ${this.#others.join(", ")}${rest})`));
  }

  /** `place`: one on this site, or a path from the root for something that is not inside. */
  async note(place: Place | string | null, error: CfsError): Promise<void> {
    // A program was quicker, and the next round tries again.
    if (error.code === "AGAIN") return;
    const former = this.#first;
    // A lack of space comes first, because the site then gives up its old snapshot.
    const isFirst = former === null || (error.code === "NO_SPACE" && former.failure.errno !== error.errno);
    if (!isFirst && this.#others.length === othersMax) {
      this.#otherCount++;
      return;
    }
    const path = typeof place === "string" ? place : await this.#now.pathOf(place);
    if (isFirst) {
      const failure = failureOf(new CfsError(error.code, `${shownPath(path, 800)}: ${causeOf(error)}`));
      this.#first = { path, failure };
    }
    if (former !== null && former.path !== path) this.#addOther(isFirst ? former.path : path);
  }

  #addOther(path: string): void {
    const shown = shownPath(path, 150);
    if (path === "" || this.#others.includes(shown)) return;
    this.#otherCount++;
    if (this.#others.length < othersMax) this.#others.push(shown);
  }
}
