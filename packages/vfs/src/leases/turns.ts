/**
 * To pass a lease from mount to mount takes some milliseconds. So a mount that just got a lease
 * back uses it for a turn first. The turn ends early when the mount does nothing with it.
 *
 * Mounts that hand work to each other never want a lease at the same time. There the next mount
 * would wait in vain for each end of a turn. So after such a wait the following turns are left out.
 */
import { RecentMap, slotOfKey } from "@cfs/core";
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
/** Each wait in vain leaves out this many times more turns than the one before. */
const skipFactor = 8;
const skippedMax = 512;
const calmKeysMax = 4_096;

interface Calm {
  readonly skipCount: number;
  leftCount: number;
}

interface Turn {
  length: Length;
  readonly beginMs: number;
  usedMs: number;
  writtenBytes: number;
  useCount: number;
  /** `useCount` when another mount began to wait. */
  awaitedAt: number | null;
}

export class Turns {
  readonly #clock: Clock;
  readonly #byKey: Map<LeaseKey, Turn> = new Map();
  readonly #calm: RecentMap<LeaseKey, Calm> = new RecentMap(calmKeysMax);
  /** Fetches under a lease that are on their way, and when the last one was answered. */
  #fetchCount = 0;
  #fetchedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  begin(key: LeaseKey, kind: TurnKind = "usual"): void {
    const nowMs = this.#clock.monotonicMs();
    this.#byKey.set(key, { length: lengths[kind], beginMs: nowMs, usedMs: nowMs, writtenBytes: 0, useCount: 0, awaitedAt: null });
  }

  use(key: LeaseKey): void {
    if (this.#byKey.size === 0) return;
    for (const turn of [this.#byKey.get(key), this.#byKey.get(slotOfKey(key))]) {
      if (turn === undefined) continue;
      turn.usedMs = this.#clock.monotonicMs();
      turn.useCount++;
    }
  }

  /** A call of this mount wants the key while another mount waits for it. */
  conflicts(key: LeaseKey): void {
    this.#calm.delete(key);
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

  /** Another mount waits. Returns 0 when the turn has ended. */
  leftMs(key: LeaseKey): number {
    const turn = this.#byKey.get(key);
    if (turn === undefined) return 0;
    const { length, beginMs } = turn;
    const nowMs = this.#clock.monotonicMs();
    const usedMs = this.#fetchCount > 0 ? nowMs : Math.max(turn.usedMs, this.#fetchedMs);
    const idleMs = length.idleMs + Math.min(usedMs - beginMs, length.graceMsMax ?? 0);
    const leftMs = Math.max(0, Math.min(beginMs + length.turnMs, usedMs + idleMs) - nowMs);
    if (leftMs > 0 && !this.#skips(key, turn)) {
      turn.awaitedAt ??= turn.useCount;
      return leftMs;
    }
    this.#byKey.delete(key);
    if (turn.awaitedAt !== null) this.#judge(key, turn.useCount === turn.awaitedAt && nowMs >= usedMs + idleMs);
    return 0;
  }

  /** The call that has asked for the lease always runs first. */
  #skips(key: LeaseKey, { useCount, awaitedAt }: Turn): boolean {
    const calm = this.#calm.get(key);
    if (calm === undefined || calm.leftCount === 0 || useCount === 0 || awaitedAt !== null) return false;
    calm.leftCount--;
    return true;
  }

  #judge(key: LeaseKey, wasInVain: boolean): void {
    if (!wasInVain) return this.conflicts(key);
    const skipCount = Math.min((this.#calm.get(key)?.skipCount ?? 1) * skipFactor, skippedMax);
    this.#calm.set(key, { skipCount, leftCount: skipCount });
  }

  clear(): void {
    this.#byKey.clear();
  }
}
