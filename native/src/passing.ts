/**
 * Lines of text with descriptors, over a Unix socket. Node's own sockets would drop them.
 *
 * Invariant: each descriptor that arrives goes to `onLine` with its line, or is closed.
 */
import { closeSync } from "node:fs";
import type { Socket } from "node:net";
import { constants } from "node:os";
import { CfsError } from "@cfs/core";
import { loadAddon } from "./binding.ts";
import { descriptorCalls } from "./descriptor.ts";

interface PassingAddon {
  fdSend(socket: number, bytes: Uint8Array, fds: readonly number[]): number;
  fdReceive(socket: number, target: Uint8Array): number[];
  fdMakeMemory(): number;
  readonly ReadableBinding: new (fd: number, onReady: () => void) => { close(): void };
}

export interface PassingHandlers {
  /** It owns the descriptors. */
  onLine(line: string, fds: readonly number[]): void;
  /** Called once, also after `close`. */
  onEnd(): void;
}

export const passedFdsMax = 8;
const lineBytesMax = 4096;
const addon = (): PassingAddon => loadAddon() as PassingAddon;

/** An empty file in memory, without a name. */
export function makeMemoryFile(): number {
  const fd = addon().fdMakeMemory();
  if (fd < 0) throw CfsError.fromErrno(-fd, "a file in memory cannot be made");
  return fd;
}

export class PassingSocket {
  /** The user at the other end. */
  readonly peerUid: number | undefined;
  readonly #fd: number;
  readonly #handlers: PassingHandlers;
  readonly #watch: { close(): void };
  readonly #line = Buffer.alloc(lineBytesMax);
  #lengthBytes = 0;
  #fds: number[] = [];
  #isOpen = true;

  /** Takes over a connected socket that has been paused from its start. */
  constructor(socket: Socket, handlers: PassingHandlers) {
    this.#fd = descriptorCalls().fdDuplicate((socket as unknown as { _handle: { fd: number } | null })._handle?.fd ?? -1);
    socket.destroy();
    if (this.#fd < 0) throw CfsError.fromErrno(-this.#fd, "a connection cannot be taken over");
    this.peerUid = descriptorCalls().fdPeerIds(this.#fd)[0];
    this.#handlers = handlers;
    this.#watch = new (addon().ReadableBinding)(this.#fd, () => this.#receive());
  }

  /** The caller keeps its descriptors. The connection ends if the peer has left no room. */
  send(line: string, fds: readonly number[] = []): void {
    const bytes = Buffer.from(`${line}\n`);
    if (this.#isOpen && addon().fdSend(this.#fd, bytes, fds) !== bytes.length) this.close();
  }

  /** One byte at a time, because the kernel would join a line with the descriptors of the next. */
  #receive(): void {
    while (this.#isOpen) {
      const [count, ...fds] = addon().fdReceive(this.#fd, this.#line.subarray(this.#lengthBytes, this.#lengthBytes + 1));
      if (count === -constants.errno.EAGAIN) return;
      this.#fds.push(...fds);
      if (count !== 1 || ++this.#lengthBytes === lineBytesMax || this.#fds.length > passedFdsMax) return this.close();
      if (this.#line[this.#lengthBytes - 1] !== 0x0a) continue;
      const line = this.#line.toString("utf8", 0, this.#lengthBytes - 1);
      this.#lengthBytes = 0;
      this.#handlers.onLine(line, this.#fds.splice(0));
    }
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#watch.close();
    for (const fd of [this.#fd, ...this.#fds.splice(0)]) closeSync(fd);
    this.#handlers.onEnd();
  }
}
