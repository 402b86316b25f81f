/**
 * Mounts run ahead of the servers. So before a snapshot, the coordinator has them send what they
 * have.
 *
 * One node applies the changes of a mount in their order, but several nodes do not. There each
 * mount also holds its later changes back until the cut is made, so that the snapshot has no change
 * without those before it.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { ServerMessage } from "../format/server-format.ts";

/** As long as others wait for the leases of a silent mount. */
const flushMs = 3_000;

/** The flushes of one connection. */
export class Flushes {
  readonly #send: (message: ServerMessage) => void;
  #lastId = 0;
  #answered: ((isFlushed: boolean) => void) | null = null;
  #isEnded = false;

  constructor(send: (message: ServerMessage) => void) {
    this.#send = send;
  }

  /** A mount that connects again holds nothing back any more. */
  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** True when all changes that the mount had are applied. */
  ask(holds: boolean): Promise<boolean> {
    if (this.#isEnded) return Promise.resolve(false);
    this.#send({ type: "flush", id: ++this.#lastId, holds });
    return new Promise((resolve) => (this.#answered = resolve));
  }

  answered(id: number): void {
    if (id === this.#lastId) this.#answered?.(true);
  }

  goOn(): void {
    this.#send({ type: "goOn" });
  }

  end(): void {
    this.#isEnded = true;
    this.#answered?.(false);
  }
}

export interface Flushable<Mount> {
  readonly mount: Mount;
  /** Null for a mount that is away, or of an older release. */
  readonly flushes: Flushes | null;
}

async function flushAll(clock: Clock, all: readonly Flushes[], holds: boolean): Promise<Flushes[]> {
  const flushed = new Set<Flushes>();
  await waitAtMost(clock, flushMs, Promise.all(all.map(async (one) => (await one.ask(holds)) && flushed.add(one))));
  return all.filter((one) => flushed.has(one));
}

/**
 * Runs `cut` when the mounts have sent what they have. Returns those that have not: their part is
 * as after a crash. The first round holds nobody, so that a silent mount stops no other.
 */
export async function whileFlushed<Mount>(
  { clock, isSpread }: { readonly clock: Clock; readonly isSpread: boolean },
  mounts: readonly Flushable<Mount>[],
  cut: () => Promise<void>,
): Promise<Mount[]> {
  const answering = await flushAll(
    clock,
    mounts.flatMap(({ flushes }) => flushes ?? []),
    false,
  );
  try {
    const flushed = new Set(isSpread ? await flushAll(clock, answering, true) : answering);
    await cut();
    return mounts
      .filter(({ flushes }) => flushes === null || !flushed.has(flushes) || (isSpread && flushes.isEnded))
      .map(({ mount }) => mount);
  } finally {
    if (isSpread) for (const flushes of answering) flushes.goOn();
  }
}
