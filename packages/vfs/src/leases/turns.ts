/**
 * To pass a lease from mount to mount takes some milliseconds. So a mount that just got a lease
 * back uses it for a turn first. The turn ends early when the mount does nothing with it.
 */
import { slotOfKey } from "@cfs/core";
import type { Clock, LeaseKey } from "@cfs/core";

interface Length {
  readonly turnMs: number;
  /** The turn ends after such a pause. */
  readonly idleMs: number;
  /** The pause may be longer by the time that the turn was used, up to so much. */
  readonly graceMsMax?: number;
}

const lengths = {
  usual: { turnMs: 50, idleMs: 4 },
  /**
   * On a busy machine a reader pauses while it waits for a core. If that ended its turn, it would
   * wait for the turns of all other readers, and the writer would too.
   */
  reading: { turnMs: 50, idleMs: 4, graceMsMax: 12 },
  /** A mount that could read already may now write. Often many readers wait for this one. */
  upgrade: { turnMs: 15, idleMs: 4 },
  /** The next mount waits until all data of the turn is stored, and stores nothing meanwhile. */
  stream: { turnMs: 400, idleMs: 40 },
} as const satisfies Record<string, Length>;

export type TurnKind = "usual" | "reading" | "upgrade";

/** A turn that has written so much is that of a stream. */
const streamBytes = 1 << 20;

interface Turn {
  length: Length;
  readonly beginMs: number;
  usedMs: number;
  writtenBytes: number;
}

export class Turns {
  readonly #clock: Clock;
  readonly #byKey: Map<LeaseKey, Turn> = new Map();
  /** Fetches under a lease that are on their way, and when the last one was answered. */
  #fetchCount = 0;
  #fetchedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  begin(key: LeaseKey, kind: TurnKind = "usual"): void {
    const nowMs = this.#clock.monotonicMs();
    this.#byKey.set(key, { length: lengths[kind], beginMs: nowMs, usedMs: nowMs, writtenBytes: 0 });
  }

  use(key: LeaseKey): void {
    if (this.#byKey.size === 0) return;
    for (const turn of [this.#byKey.get(key), this.#byKey.get(slotOfKey(key))])
      if (turn !== undefined) turn.usedMs = this.#clock.monotonicMs();
  }

  /** A mount that waits for the server is not idle. */
  busyUntil(fetched: Promise<unknown>): void {
    if (this.#byKey.size === 0) return;
    this.#fetchCount++;
    const end = (): void => {
      this.#fetchCount--;
      this.#fetchedMs = this.#clock.monotonicMs();
    };
    fetched.then(end, end);
  }

  wrote(key: LeaseKey, lengthBytes: number): void {
    const turn = this.#byKey.size === 0 ? undefined : this.#byKey.get(key);
    if (turn !== undefined && (turn.writtenBytes += lengthBytes) >= streamBytes) turn.length = lengths.stream;
  }

  end(key: LeaseKey): void {
    this.#byKey.delete(key);
  }

  /** Returns 0 when the turn has ended. */
  leftMs(key: LeaseKey): number {
    const turn = this.#byKey.get(key);
    if (turn === undefined) return 0;
    const { length, beginMs } = turn;
    const nowMs = this.#clock.monotonicMs();
    const usedMs = this.#fetchCount > 0 ? nowMs : Math.max(turn.usedMs, this.#fetchedMs);
    const idleMs = length.idleMs + Math.min(usedMs - beginMs, length.graceMsMax ?? 0);
    const leftMs = Math.max(0, Math.min(beginMs + length.turnMs, usedMs + idleMs) - nowMs);
    if (leftMs === 0) this.#byKey.delete(key);
    return leftMs;
  }

  clear(): void {
    this.#byKey.clear();
  }
}
