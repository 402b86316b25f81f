/**
 * Mounts run ahead of the servers. So before a snapshot, the coordinator has them send what they
 * have.
 *
 * One node applies the changes of a mount in their order, but several nodes do not. There each
 * mount also holds its later changes back until the cut is made, so that the snapshot has no change
 * without those before it.
 */
import { pause, waitAtMost } from "@cfs/core";
import type { ClientId, Clock } from "@cfs/core";
import type { ServerMessage } from "../format/server-format.ts";

/** As long as others wait for the leases of a silent mount. */
const flushMs = 3_000;
const lookMs = 20;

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

/** Host and mount point are empty while the mount has not been here in this epoch. */
export interface NamedMount {
  readonly clientId: ClientId;
  readonly host: string;
  readonly mountpoint: string;
}

export interface Flushable {
  readonly mount: NamedMount;
  /** Null for a mount that is away, or of an older release. */
  readonly flushes: Flushes | null;
  /** It cannot answer now, but is expected to have its connections in a moment. */
  readonly isComing: boolean;
}

export function notBackYet(clientId: ClientId, isComing: boolean): Flushable {
  return { mount: { clientId, host: "", mountpoint: "" }, flushes: null, isComing };
}

async function flushAll(clock: Clock, all: readonly Flushes[], holds: boolean, aborted: Promise<void>): Promise<Flushes[]> {
  const flushed = new Set<Flushes>();
  const answers = Promise.all(all.map(async (one) => (await one.ask(holds)) && flushed.add(one)));
  await waitAtMost(clock, flushMs, Promise.race([answers, aborted]));
  return all.filter((one) => flushed.has(one));
}

/**
 * Runs `cut` when the mounts have sent what they have. Returns those that have not: their part is
 * as after a crash. The first round holds nobody, so that a silent mount stops no other.
 *
 * `signal` lets the mounts go on at once. Nothing is sent later, when another cut may hold them.
 */
export async function whileFlushed(
  { clock, isSpread, signal }: { readonly clock: Clock; readonly isSpread: boolean; readonly signal?: AbortSignal },
  list: () => readonly Flushable[],
  cut: () => Promise<void>,
): Promise<NamedMount[]> {
  // A command that has waited for a new epoch comes before the mounts are back.
  const endMs = clock.monotonicMs() + flushMs;
  while (list().some(({ isComing }) => isComing) && clock.monotonicMs() < endMs) await pause(clock, lookMs);
  const mounts = list();
  const connected = mounts.flatMap(({ flushes }) => flushes ?? []);
  const aborted = Promise.withResolvers<void>();
  const held: Flushes[] = [];
  const end = (): void => {
    aborted.resolve();
    for (const flushes of held.splice(0)) flushes.goOn();
  };
  signal?.throwIfAborted();
  signal?.addEventListener("abort", end);
  try {
    const answering = await flushAll(clock, connected, false, aborted.promise);
    signal?.throwIfAborted();
    if (isSpread) held.push(...answering);
    const flushed = new Set(isSpread ? await flushAll(clock, answering, true, aborted.promise) : answering);
    signal?.throwIfAborted();
    await cut();
    const asked = new Set(mounts.map(({ mount }) => mount.clientId));
    // A mount that has come meanwhile holds nothing back.
    const newcomers = isSpread ? list().filter(({ mount }) => !asked.has(mount.clientId)) : [];
    const silent = mounts.filter(({ flushes }) => flushes === null || !flushed.has(flushes) || (isSpread && flushes.isEnded));
    return [...silent, ...newcomers].map(({ mount }) => mount);
  } finally {
    signal?.removeEventListener("abort", end);
    end();
  }
}
