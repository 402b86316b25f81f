/**
 * Reads the requests of a mount whose new worker cannot serve yet, because its servers are away.
 *
 * sync(2) of the whole machine waits for a SYNCFS, and for a DESTROY, that lies behind the others
 * in the kernel's queue. These two fail, and the others are kept for the session.
 */
import type { Clock } from "@cfs/core";
import { isDying } from "./callers.ts";
import { errno } from "./errno.ts";
import { Interrupts } from "./interrupts.ts";
import { opcode, unanswered } from "./protocol.ts";
import { keyOf } from "./request.ts";

export interface EarlyRequestsParts {
  readonly clock: Clock;
  /** Keeps a copy of the request, also for the next worker. */
  readonly keep: (key: number, code: number, request: Uint8Array) => void;
  /** Answers with an errno, and drops that copy. */
  readonly refuse: (key: number, number: number) => void;
}

interface Waiting {
  readonly key: number;
  readonly threadId: number;
  readonly isAnswered: boolean;
}

/** sync(2) of any program waits behind these. */
export const holdsMachine: ReadonlySet<number> = new Set([opcode.syncfs, opcode.destroy]);

export class EarlyRequests {
  readonly #parts: EarlyRequestsParts;
  readonly #interrupts: Interrupts<Waiting>;
  /** Each thread waits for one request at most, and the kernel bounds those in the background. */
  readonly #waiting: Map<number, Waiting> = new Map();
  readonly #unanswered: Uint8Array[] = [];

  constructor(parts: EarlyRequestsParts) {
    this.#parts = parts;
    // The kernel lets a killed caller go by itself only while nobody has read its request.
    this.#interrupts = new Interrupts({ clock: parts.clock, isDying, isOutOfReach: () => true }, ({ key }) => {
      if (this.#waiting.delete(key)) parts.refuse(key, errno.EINTR);
    });
  }

  /** fuse_in_header: | length 4 | opcode 4 | unique 8 | node 8 | uid 4 | gid 4 | pid 4 | 4 |. */
  take(request: Buffer): void {
    const [code, key] = [request.readUInt32LE(4), keyOf(request.readUInt32LE(8), request.readUInt32LE(12))];
    if (holdsMachine.has(code)) return this.#parts.refuse(key, errno.EIO);
    if (unanswered.has(code)) this.#unanswered.push(Uint8Array.from(request));
    else {
      this.#parts.keep(key, code, request);
      this.#waiting.set(key, { key, threadId: request.readUInt32LE(32), isAnswered: false });
    }
    // An INTERRUPT has the next number.
    const interrupted = code === opcode.interrupt ? this.#waiting.get(key - 1) : undefined;
    if (interrupted !== undefined) this.#interrupts.add(interrupted);
  }

  /** Returns the requests that get no answer. The session must get them after the others. */
  close(): readonly Uint8Array[] {
    this.#interrupts.close();
    return this.#unanswered;
  }
}
