/**
 * Files that were removed or replaced before their upload. What waited for such a file must wait
 * for the files that were written before it went, because those have taken its place.
 *
 * A trainer writes checkpoint 2, removes 1, writes 3 and removes 2. The bucket never gets 2, so it
 * must keep 1 until it has 3.
 */
import { firstNotBefore } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Waiting } from "@cfs/namespace";

/** The lives of files, in the order of their beginnings. None overlaps another. */
type Spans = readonly Waiting[];

/** A busy program always has some scratch file, and no deletion could wait for them all. */
const [scratchLifeMs, scratchRowMs] = [1_000, 60_000];
const livesMax = 500_000;

function joined(lives: readonly Waiting[]): Spans {
  const spans: Waiting[] = [];
  for (const life of lives.toSorted((one, other) => one.firstSerial - other.firstSerial)) {
    const last = spans.at(-1);
    if (last === undefined || last.lastSerial < life.firstSerial) spans.push(life);
    else if (last.lastSerial < life.lastSerial) spans[spans.length - 1] = { ...life, firstSerial: last.firstSerial };
  }
  return spans;
}

/** The span that the change lies in, or else the change itself. */
function around(spans: Spans, change: Waiting): Waiting {
  const span = spans[firstNotBefore(spans.length, (at) => (spans[at] as Waiting).lastSerial < change.lastSerial)];
  return span !== undefined && span.firstSerial <= change.lastSerial ? span : change;
}

export class Successions {
  /** By directory, of all files below it. */
  readonly #lives = new Map<InodeNumber, Waiting[]>();
  readonly #spans = new Map<InodeNumber, { readonly all: Spans; readonly lasting: Spans }>();
  #count = 0;

  /** From the first change that the bucket lacks to the removal. */
  add(directories: readonly InodeNumber[], life: Waiting): void {
    for (const directory of directories) {
      const lives = this.#lives.get(directory) ?? [];
      const [last, isFull] = [lives.at(-1), ++this.#count > livesMax];
      // A longer life only lets more changes wait.
      if (isFull && last !== undefined) {
        const earlier = life.firstSerial < last.firstSerial ? life : last;
        const later = life.lastSerial > last.lastSerial ? life : last;
        lives[lives.length - 1] = { ...later, firstSerial: earlier.firstSerial, firstMs: earlier.firstMs };
      } else if (lives.push(life) === 1) this.#lives.set(directory, lives);
    }
  }

  /** The change in that directory waits for the uploads up to this serial number. */
  horizonOf(directory: InodeNumber, change: Waiting): number {
    const lives = this.#lives.get(directory);
    if (lives === undefined) return change.lastSerial;
    const spans = this.#spans.get(directory) ?? {
      all: joined(lives),
      lasting: joined(lives.filter(({ firstMs, lastMs }) => lastMs - firstMs >= scratchLifeMs)),
    };
    this.#spans.set(directory, spans);
    const span = around(spans.all, change);
    return (span.lastMs - change.lastMs <= scratchRowMs ? span : around(spans.lasting, change)).lastSerial;
  }
}
