/**
 * The agent's end of one connection: its socket, and its window of shared memory.
 *
 * Invariant: replies use the halves of the window in turn. The program asks for the next part
 * before it reads the last one, and has read the one before that.
 */
import { closeSync, openSync, readlinkSync } from "node:fs";
import type { Socket } from "node:net";
import { assert, CfsError } from "@cfs/core";
import { SharedMemory } from "@cfs/native";
import { encodeFrame, FrameParser, payloadBytesMax } from "./frame-format.ts";
import type { Frame } from "./frame-format.ts";
import type { WindowOffer } from "./requests.ts";

const windowBytes = 2 * payloadBytesMax;

export class Channel {
  readonly #socket: Socket;
  readonly #ended = new AbortController();
  /** The program has gone, or has given its call up. */
  readonly signal: AbortSignal = this.#ended.signal;
  #deliver: ((frame: Frame | null) => void) | null = null;
  #shared: SharedMemory | null = null;
  #memory: Buffer | null = null;
  #half = 1;

  constructor(socket: Socket) {
    this.#socket = socket;
    const parser = new FrameParser();
    socket.on("data", (chunk: Buffer) => {
      try {
        const [frame, deliver] = [parser.push(chunk), this.#deliver];
        if (frame === null) return;
        if (deliver === null) throw new CfsError("INVALID", "a frame came during a call");
        this.#deliver = null;
        deliver(frame);
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        socket.destroy();
      }
    });
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      this.#ended.abort(new CfsError("INTERRUPTED", "the program has closed its connection"));
      this.#deliver?.(null);
    });
  }

  /** Node cannot receive a descriptor, so this opens it in /proc. False where that is denied. */
  mapWindow({ pid, fd, nonce }: WindowOffer): boolean {
    const path = `/proc/${pid}/fd/${fd}`;
    try {
      if (!readlinkSync(path).startsWith("/memfd:cfs-window")) return false;
      using stack = new DisposableStack();
      const shared = SharedMemory.partOf(stack.adopt(openSync(path, "r+"), closeSync), 0, windowBytes);
      const memory = Buffer.from(shared.memory);
      // The /proc of another PID namespace would show another process.
      if (memory.toString("hex", 0, 16) !== nonce) return false;
      [this.#shared, this.#memory] = [shared, memory];
      return true;
    } catch (reason) {
      if (reason instanceof Error && "code" in reason) return false;
      throw reason;
    }
  }

  /** Null at the end of the connection. Call it in the same turn as `send`. */
  receive(): Promise<Frame | null> {
    return this.signal.aborted ? Promise.resolve(null) : new Promise((resolve) => (this.#deliver = resolve));
  }

  payloadOf({ place, payloadBytes, inline }: Frame): Buffer {
    if (place === 0) return inline;
    if (this.#shared === null) throw new CfsError("INVALID", "this connection has no window");
    return this.#halfAt(place).subarray(0, payloadBytes);
  }

  /** Where the payload of the next reply goes. */
  get space(): Buffer {
    return this.#halfAt(this.#half);
  }

  #halfAt(place: number): Buffer {
    this.#memory ??= Buffer.allocUnsafeSlow(windowBytes);
    return this.#memory.subarray((place - 1) * payloadBytesMax, place * payloadBytesMax);
  }

  /** Ends a call. A connection with only short replies never touches its second half. */
  send(head: object, payloadBytes: number = 0): void {
    this.#write(head, payloadBytes);
    this.#half = 1;
  }

  /** Returns when the program has it. */
  async sendMore(
    head: { readonly part: unknown } | { readonly note: unknown; readonly isIntent?: true },
    payloadBytes: number = 0,
  ): Promise<void> {
    this.#write(head, payloadBytes);
    this.#half = 3 - this.#half;
    const frame = await this.receive();
    this.signal.throwIfAborted();
    if (frame?.head["call"] !== "next") throw new CfsError("INVALID", "a request came before the end of the last call");
  }

  #write(head: object, payloadBytes: number): void {
    assert(payloadBytes <= payloadBytesMax, "a payload fits into half a window");
    this.#socket.write(encodeFrame(head, payloadBytes, this.#shared === null || payloadBytes === 0 ? 0 : this.#half));
    if (this.#shared === null && payloadBytes > 0) this.#socket.write(this.space.subarray(0, payloadBytes));
  }

  /** The mapping ends only with a garbage collection, so this frees its pages. */
  close(): void {
    // Unless the program has closed its end, it may still be reading the last payload.
    if (this.#socket.readableEnded) this.#shared?.release(0, windowBytes);
    this.#socket.destroySoon();
  }
}
