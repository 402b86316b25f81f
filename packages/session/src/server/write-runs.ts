/**
 * Joins small writes that continue each other into one write.
 *
 * A program that writes a file in calls of 4 KiB sends one command for each call. Joined, they need
 * one log entry and one extent, or they are large enough to skip the log (write-groups.ts).
 * Invariant: the joined write has the same effect as its parts in their order. It has the sequence
 * number and the time of the last part.
 */
import type { Write } from "@cfs/namespace";
import type { PayloadPool } from "@cfs/rpc";
import type { PayloadWrite } from "./write-groups.ts";

/** Longer runs would save nothing more. */
const runBytesMax = 256 << 10;

function continues(last: Write, next: Write): boolean {
  const isPlain = !last.spill && !next.spill && !last.killSetId && !next.killSetId;
  return isPlain && last.ino === next.ino && last.setTimes === next.setTimes && last.offsetBytes + last.lengthBytes === next.offsetBytes;
}

export class WriteRuns {
  readonly #pool: PayloadPool;
  readonly #onWrite: (write: PayloadWrite) => void;
  #writes: PayloadWrite[] = [];
  #bytes = 0;

  /** `onWrite` gets each joined write, and takes over its payload. */
  constructor(pool: PayloadPool, onWrite: (write: PayloadWrite) => void) {
    this.#pool = pool;
    this.#onWrite = onWrite;
  }

  /** Takes over the payload. A write that does not continue the run ends it. */
  add(write: PayloadWrite): void {
    const last = this.#writes.at(-1);
    if (last !== undefined && (!continues(last.command, write.command) || this.#bytes + write.payload.length > runBytesMax)) this.end();
    this.#writes.push(write);
    this.#bytes += write.payload.length;
  }

  /** Passes on the run, if there is one. */
  end(): void {
    const writes = this.#writes;
    const last = writes.at(-1);
    if (last === undefined) return;
    const lengthBytes = this.#bytes;
    this.#writes = [];
    this.#bytes = 0;
    if (writes.length === 1) return this.#onWrite(last);
    const offsetBytes = last.command.offsetBytes + last.command.lengthBytes - lengthBytes;
    const payload = this.#pool.allocate(lengthBytes);
    for (const write of writes) {
      payload.set(write.payload, write.command.offsetBytes - offsetBytes);
      this.#pool.release(write.payload);
    }
    this.#onWrite({ seq: last.seq, command: { ...last.command, offsetBytes, lengthBytes }, payload });
  }
}
