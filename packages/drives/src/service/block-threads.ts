/**
 * The drive threads of a node, with the two tables that they work by: the key of tickets, and the
 * containers that are open (docs/adr/0040).
 *
 * A thread answers a read only with its bytes. Every other request reaches block-service.ts, and
 * so does a read that has failed. So the threads have no rule and no error of their own.
 */
import { assert, CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { DriveThreads } from "@cfs/native";
import type { Connection } from "@cfs/rpc";
import type { Io, IoFile } from "@cfs/storage";
import type { Tickets } from "./tickets.ts";

export interface BlockThreadsParts {
  readonly io: Pick<Io, "kind" | "description">;
  readonly tickets: Pick<Tickets, "key">;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Logger;
}

/** The figures of reads come in batches of this time. */
const meterMs = 200;

export class BlockThreads {
  readonly #parts: BlockThreadsParts;
  readonly #threadCount: number;
  /** Null until the first stream comes. */
  #threads: DriveThreads | null = null;
  #cancelMeter: (() => void) | null = null;
  /** Why the last stream has stayed on the event loop. */
  #problem: string | null = null;
  #isClosed = false;
  /** Hears of each read that a thread has answered. */
  onRead: (bytes: number, tookMs: number) => void = () => {};

  /** With 0 threads, or without io_uring, the event loop answers all reads. */
  constructor(parts: BlockThreadsParts, { threadCount }: { readonly threadCount: number }) {
    this.#parts = parts;
    this.#threadCount = parts.io.kind === "io_uring" ? threadCount : 0;
  }

  /** For people: which slower path this node takes, and why. Empty if it takes none. */
  get slowIo(): string {
    const { io } = this.#parts;
    if (io.kind === "threads") return `no io_uring, so disk access and direct reads are slower: ${io.description}`;
    if (this.#threadCount === 0) return "no drive threads, so direct reads are slower: --drive-threads is 0";
    return this.#problem === null ? "" : `no drive threads, so direct reads are slower: ${this.#problem}`;
  }

  /** For people: which path direct reads take. */
  get description(): string {
    const count = this.#threadCount;
    if (this.#problem !== null) return `direct reads on the event loop, because no drive thread starts: ${this.#problem}`;
    return count === 0 ? "direct reads on the event loop" : `direct reads by ${count} drive ${count === 1 ? "thread" : "threads"}`;
  }

  /** Call it before `onFrames` is set. Local streams and those with libfabric stay as they are. */
  take(connection: Connection): void {
    if (this.#threadCount === 0 || this.#isClosed || connection.handOver === undefined) return;
    try {
      this.#threads ??= new DriveThreads(this.#threadCount, {
        onReads: () => (this.#cancelMeter ??= this.#parts.clock.after(meterMs, () => this.#meter())),
        onFailed: (reason) => assert(false, `drive threads never end by themselves, but one has: ${reason}`),
      });
      this.renewKey();
      if (connection.handOver(this.#threads)) this.#problem = null;
    } catch (reason) {
      const { text } = CfsError.from(reason);
      if (this.#problem === null) this.#parts.logger.warn("no drive thread starts, so direct reads are slower", { reason: text });
      this.#problem = text;
    }
  }

  /** Call it when the secret of the tickets may have changed. */
  renewKey(): void {
    this.#threads?.setKey(this.#parts.tickets.key);
  }

  /** The threads read the container by themselves until its file is closed. */
  lend(driveId: string, container: number, file: IoFile): void {
    const threads = this.#threads;
    if (threads !== null) file.lend?.((fd, cipher) => threads.lend(driveId, container, fd, cipher));
  }

  /** The quick and the slow reads of a drive since the last call. */
  takeCounts(driveId: string): readonly [number, number] {
    return this.#threads?.takeCounts(driveId) ?? [0, 0];
  }

  #meter(): void {
    this.#cancelMeter = null;
    const reads = this.#threads?.takeReads() ?? [];
    for (let at = 0; at < reads.length; at += 2) this.onRead(reads[at] as number, reads[at + 1] as number);
  }

  /** Close the connections and the containers first. */
  close(): void {
    this.#isClosed = true;
    this.#threads?.close();
    this.#threads = null;
    this.#cancelMeter?.();
  }
}
