/**
 * Keeps the writes of segments from waiting for a node that is frozen, or whose drive is slow.
 *
 * When most fragments of a segment are stored and others are very late, the write is given up. The
 * late drives are avoided from then on, and the caller stores the data again without them. Small
 * probes find out when such a drive is fast again.
 * Invariant: a write is given up only if the other drives store new data as safely as all do.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { FragmentPlace } from "@cfs/namespace";
import type { BufferPool } from "../device/buffer-pool.ts";
import type { FragmentDrive } from "./fragment-drive.ts";
import { blockBytes } from "./fragment-source.ts";
import type { StoreDrives } from "./store-drives.ts";

export interface SlowWritesParts {
  readonly drives: Pick<
    StoreDrives,
    "drive" | "slow" | "trySetSlow" | "setFast" | "free" | "termOf" | "isDiskBesideSsds" | "noteStored" | "usualDelay"
  >;
  readonly pool: BufferPool;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly logger: Logger;
}

/** One fragment on its way to a drive. */
export interface FragmentWrite {
  readonly segment: number;
  /** With the header page. It lies in the pool. */
  readonly bytes: Uint8Array;
  /** The drive that stores it now; null when there is none left. */
  target: FragmentDrive | null;
  isGivenUp: boolean;
}

/** The last fragments get so long after most are stored, and a multiple of the time of those. */
const patienceMsMin = 300;
const patienceInMedians = 4;
/** A drive is fast again after so many probes in a row that took at most so long. */
const fastProbesMin = 2;
const fastProbeMs = 150;
/** A hard disk beside SSDs gets so many times these limits. */
const diskTimes = 4;

export interface StragglerTimes {
  /** What most fragments of this segment have taken. */
  readonly mostMs: number;
  /** See `UsualDelay`. */
  readonly usualMs: number;
  readonly hasDisk: boolean;
}

/**
 * Calls back when the last fragments of a segment are late. It waits in steps: a pause of this
 * process uses up only one, and then the answers are heard.
 */
export function whenStragglersAreLate(clock: Pick<Clock, "after">, times: StragglerTimes, onLate: () => void): () => void {
  const { mostMs, usualMs, hasDisk } = times;
  const patienceMs = Math.max((hasDisk ? diskTimes : 1) * patienceMsMin, 2 * usualMs);
  const stepMs = Math.ceil(Math.max(patienceMs / patienceInMedians, mostMs));
  let stepCount = 0;
  const step = (): void => {
    if (++stepCount === patienceInMedians) onLate();
    else cancel = clock.after(stepMs, step);
  };
  let cancel = clock.after(stepMs, step);
  return () => cancel();
}

export class SlowWrites {
  readonly #parts: SlowWritesParts;
  readonly #probing = new Set<number>();
  readonly #fastProbes = new Map<number, number>();

  constructor(parts: SlowWritesParts) {
    this.#parts = parts;
  }

  /** Resolves with all places. Rejects with AGAIN when it gives up, and then frees the places. */
  watch(writes: readonly FragmentWrite[], placing: readonly Promise<FragmentPlace>[]): Promise<FragmentPlace[]> {
    const { clock, drives, logger } = this.#parts;
    const { promise, resolve, reject } = Promise.withResolvers<FragmentPlace[]>();
    const beganMs = clock.monotonicMs();
    const open = new Set(writes);
    let cancel: (() => void) | null = null;
    const overdue = (): void => {
      const late = [...open].flatMap(({ target }) => target?.index ?? []);
      const isNews = late.some((drive) => !drives.slow.has(drive));
      if (!drives.trySetSlow(late)) return void (cancel = clock.after(patienceMsMin, overdue));
      if (isNews) logger.warn("drives are much slower than the others; new data avoids them", { drives: late.join(", ") });
      writes.forEach((write, at) => this.#giveUp(write, placing[at] as Promise<FragmentPlace>, open.has(write)));
      reject(new CfsError("AGAIN", `drives ${late.join(", ")} did not store their fragments in time`));
    };
    const hasDisk = (): boolean => [...open].some(({ target }) => drives.isDiskBesideSsds(target?.index ?? -1));
    const watched = placing.map(async (one, at) => {
      const place = await one;
      const nowMs = clock.monotonicMs();
      const mostMs = nowMs - beganMs;
      drives.noteStored(writes[at]?.target?.index ?? -1, mostMs, nowMs);
      open.delete(writes[at] as FragmentWrite);
      if (open.size === 0) cancel?.();
      else if (open.size < writes.length / 2)
        cancel ??= whenStragglersAreLate(clock, { mostMs, usualMs: drives.usualDelay.ms(nowMs), hasDisk: hasDisk() }, overdue);
      return place;
    });
    Promise.all(watched).then(resolve, reject);
    return promise;
  }

  #giveUp(write: FragmentWrite, placing: Promise<FragmentPlace>, isOpen: boolean): void {
    const { pool, drives, logger } = this.#parts;
    const { target, bytes } = write;
    const mustPin = isOpen && target?.withdraw === undefined;
    write.isGivenUp = true;
    if (mustPin) pool.pin(bytes);
    else if (isOpen) target?.withdraw?.(bytes);
    placing
      .finally(() => mustPin && pool.unpin(bytes))
      .then((place) => drives.free(place, bytes.length - blockBytes, write.segment))
      .catch((reason: unknown) => logger.debug("an unused fragment stays until the next sweep", { reason: CfsError.from(reason).message }));
  }

  /** To be called about every second. */
  probe(): void {
    for (const index of this.#parts.drives.slow) {
      if (this.#probing.has(index)) continue;
      this.#probing.add(index);
      // A drive that reports errors is not slow. Writes deal with it as failed, full or away.
      this.#isFast(index).then(
        (isFast) => this.#probed(index, isFast),
        () => this.#probed(index, true),
      );
    }
  }

  async #isFast(index: number): Promise<boolean> {
    const { drives, pool, clock } = this.#parts;
    const page = await pool.takeOrWait(blockBytes);
    try {
      const beganMs = clock.monotonicMs();
      const place = await drives.drive(index)?.store(page.fill(0), false, drives.termOf(null));
      const tookMs = clock.monotonicMs() - beganMs;
      if (place !== undefined) await drives.free(place, 0, null);
      const limitMs = fastProbeMs * (drives.isDiskBesideSsds(index) ? diskTimes : 1);
      return tookMs <= Math.max(limitMs, drives.usualDelay.ms(clock.monotonicMs()) / 2);
    } finally {
      pool.give(page);
    }
  }

  #probed(index: number, isFast: boolean): void {
    const count = isFast ? (this.#fastProbes.get(index) ?? 0) + 1 : 0;
    this.#probing.delete(index);
    this.#fastProbes.set(index, count % fastProbesMin);
    if (count < fastProbesMin) return;
    this.#parts.drives.setFast(index);
    this.#parts.logger.info("a drive does not count as slow any more", { drive: index });
  }
}
