/**
 * Creations that outlast their call. A copy of a large tree takes longer than any deadline, so it
 * goes on, and the repeated call waits for it.
 *
 * Invariant: one creation runs for a key. Its failure waits for the next call, so that it is seen.
 */
import { once } from "node:events";
import { refusal } from "../status.ts";

interface Creation {
  readonly cancel: AbortController;
  /** Never rejects. */
  readonly ended: Promise<void>;
}

const creationsMax = 1024;

export class Creations {
  readonly #running = new Map<string, Creation>();
  readonly #unseenFailures = new Map<string, unknown>();

  /** Runs `work`, or waits for the work that runs for the key. `signal` ends only the wait. */
  async join(key: string, signal: AbortSignal, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    signal.throwIfAborted();
    if (!this.#unseenFailures.has(key)) {
      const { ended } = this.#running.get(key) ?? this.#start(key, work);
      await Promise.race([ended, once(signal, "abort")]);
      signal.throwIfAborted();
    }
    const reason = this.#unseenFailures.get(key);
    if (this.#unseenFailures.delete(key)) throw reason;
  }

  #start(key: string, work: (signal: AbortSignal) => Promise<void>): Creation {
    if (this.#running.size >= creationsMax) throw refusal("AGAIN", `${creationsMax} volumes are being made`, "try again later");
    const cancel = new AbortController();
    const run = async (): Promise<void> => {
      try {
        await work(cancel.signal);
      } catch (reason) {
        const [oldest = ""] = this.#unseenFailures.keys();
        if (this.#unseenFailures.size >= creationsMax) this.#unseenFailures.delete(oldest);
        this.#unseenFailures.set(key, reason);
      }
    };
    const creation = { cancel, ended: run().finally(() => this.#running.delete(key)) };
    this.#running.set(key, creation);
    return creation;
  }

  async stop(key: string): Promise<void> {
    const creation = this.#running.get(key);
    creation?.cancel.abort(refusal("INTERRUPTED", `the creation of the volume ${key} was stopped`, "try again"));
    await creation?.ended;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((key) => this.stop(key)));
  }
}
