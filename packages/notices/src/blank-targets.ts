/**
 * What a restore knows of the targets of the lost cluster. Pure.
 *
 * Invariant: an outline has only what `list` shows. So a restored cluster reaches no target until
 * somebody adds it again (docs/adr/0125-notices.md).
 */
import { emptyBook, kinds, liveTargets, withRows } from "./book.ts";
import type { Book, Target } from "./book.ts";
import { lineOf } from "./trouble-watch.ts";

export interface TargetOutline {
  readonly name: string;
  readonly kind: string;
  readonly address: string;
}

/** The outlines go to the bucket every few seconds. */
const addressCharsMax = 300;

/** A restore has made it, and it only reminds the operator. */
export const isBlank = ({ route }: Pick<Target, "route">): boolean => route === "";

export function outlinesOf(book: Book): TargetOutline[] {
  return liveTargets(book).map(({ key: name, kind, shown }) => ({ name, kind, address: lineOf(shown, addressCharsMax) }));
}

/** Its stamps are the lowest ones, so each change wins, whatever the clocks say. */
export function blankBook(outlines: readonly TargetOutline[]): Book {
  const targets = outlines.map(({ name: key, kind: given, address: shown }, at): Target => {
    // A later release may have more kinds.
    const [stamp, kind] = [at + 1, kinds.find((one) => one === given) ?? "json"];
    return { key, id: stamp, stamp, kind, shown, route: "", outcome: { stamp, sentMs: 0, error: "" } };
  });
  return withRows(emptyBook, { targets });
}
