/**
 * Puts the commands that a shard gets in one go into one log entry (decision 0074). Each keeps its
 * sequence number and its outcome.
 *
 * Invariants: the log gets the commands in the order of the calls. The bytes of their writes become
 * one payload, which the index of the entry names.
 */
import type { Outcome } from "@cfs/namespace";
import { BundleWriter, outcomesOf } from "./entry-format.ts";
import type { Applied } from "./waiters.ts";

export interface Committed {
  /** The entry's index in the log of the shard; a payload is read by it. */
  readonly index: number;
  readonly outcome: Outcome;
}

/** Copies `entry`, and never throws. */
export type ProposeEntry = (entry: Uint8Array, payload: Uint8Array | null, isPlain: boolean) => Promise<Applied<Outcome>>;

/** A larger command is an entry by itself. */
const bundleBytesMax = 32 << 10;
const bundleCommandsMax = 64;
/** Who reads one write from the log reads and verifies the whole payload. */
const sharedPayloadBytesMax = 64 << 10;

export class Bundler {
  readonly #propose: ProposeEntry;
  readonly #writer: BundleWriter = new BundleWriter();
  #callers: PromiseWithResolvers<Committed>[] = [];
  #payloads: Uint8Array[] = [];
  #payloadBytes = 0;
  #isPlain = true;

  constructor(propose: ProposeEntry) {
    this.#propose = propose;
  }

  /**
   * Copies `entry`. It leaves with the next microtask at the latest. `isPlain`: as in
   * `ProposeOptions`.
   */
  add(entry: Uint8Array, payload: Uint8Array | null, isPlain = false): Promise<Committed> {
    const payloadBytes = payload?.length ?? 0;
    if (entry.length > bundleBytesMax) return this.alone(entry, payload);
    const isBeyond = this.#payloads.length > 0 && this.#payloadBytes + payloadBytes > sharedPayloadBytesMax;
    if (isBeyond || this.#writer.sizeBytes + entry.length > bundleBytesMax) this.#send();
    const caller = Promise.withResolvers<Committed>();
    this.#writer.add(entry, payload === null ? 0 : this.#payloadBytes);
    this.#isPlain = isPlain && (this.#isPlain || this.#callers.length === 0);
    this.#callers.push(caller);
    if (payload !== null) this.#payloads.push(payload);
    this.#payloadBytes += payloadBytes;
    if (this.#payloadBytes >= sharedPayloadBytesMax || this.#callers.length === bundleCommandsMax) this.#send();
    else if (this.#callers.length === 1) queueMicrotask(() => this.#send());
    return caller.promise;
  }

  /** As `add`, but it leaves now, as an entry of its own. */
  alone(entry: Uint8Array, payload: Uint8Array | null): Promise<Committed> {
    this.#send();
    return this.#propose(entry, payload, false).then(({ index, result }) => ({ index, outcome: result as Outcome }));
  }

  #send(): void {
    const callers = this.#callers;
    if (callers.length === 0) return;
    const payload = this.#payloads.length > 1 ? Buffer.concat(this.#payloads) : (this.#payloads[0] ?? null);
    this.#callers = [];
    this.#payloads = [];
    this.#payloadBytes = 0;
    this.#propose(this.#writer.end(), payload, this.#isPlain).then(
      ({ index, result }) => outcomesOf(result as Outcome).forEach((outcome, at) => callers[at]?.resolve({ index, outcome })),
      (reason: unknown) => callers.forEach(({ reject }) => reject(reason)),
    );
  }
}
