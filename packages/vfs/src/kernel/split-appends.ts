/**
 * Keeps the lease between the requests into which the kernel splits one append. Otherwise the
 * append of another mount could land inside a line.
 *
 * No request says that it is the last one. So the lease stays until the next write of the file, or
 * for a short time.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Leases } from "../leases/leases.ts";

/** The next part needs only a core. */
const partMsMax = 250;
/** Large appends in a row look like one. Another mount waits so long for them. */
const seriesMsMax = 2_000;

interface Series {
  readonly beginMs: number;
  readonly end: () => void;
}

export class SplitAppends {
  readonly #clock: Clock;
  readonly #leases: Leases;
  readonly #series: Map<InodeNumber, Series> = new Map();

  constructor(parts: { readonly clock: Clock; readonly leases: Leases }) {
    this.#clock = parts.clock;
    this.#leases = parts.leases;
  }

  /** Inside the step of a write that has succeeded. */
  wrote(ino: InodeNumber, mayContinue: boolean): void {
    const last = this.#series.size === 0 ? undefined : this.#series.get(ino);
    if (last === undefined && !mayContinue) return;
    const nowMs = this.#clock.monotonicMs();
    const beginMs = last !== undefined && this.#leases.isRecalled(ino) ? last.beginMs : nowMs;
    if (mayContinue && nowMs < beginMs + seriesMsMax) this.#keep(ino, beginMs);
    // Not inside the step, because the recall would begin there.
    if (last !== undefined) queueMicrotask(last.end);
  }

  #keep(ino: InodeNumber, beginMs: number): void {
    let letGo: (() => void) | null = this.#leases.hold(ino, true);
    const end = (): void => {
      if (this.#series.get(ino)?.end === end) this.#series.delete(ino);
      letGo?.();
      letGo = null;
    };
    this.#series.set(ino, { beginMs, end });
    this.#clock.after(partMsMax, end, "loose");
  }
}
