/**
 * The drive threads of a node, with the tables that they work by: the key of tickets, the
 * drives in service, and the orders for pushed fragments (docs/adr/0123).
 *
 * A thread answers a read only with its bytes. Every other request reaches block-service.ts, and
 * so does a read that has failed. So the threads have no rule and no error of their own.
 */
import { assert, CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { DriveThreads } from "@cfs/native";
import type { DriveThreadsOptions } from "@cfs/native";
import type { Connection } from "@cfs/rpc";
import { encodePushedName } from "@cfs/session";
import type { Io, NodeContainers, StorableFragment } from "@cfs/storage";
import { pushWaitMs } from "./fragment-inbox.ts";
import type { StoreOrder } from "./fragment-inbox.ts";
import type { Tickets } from "./tickets.ts";

export interface BlockThreadsParts {
  readonly io: Pick<Io, "kind" | "description">;
  readonly tickets: Pick<Tickets, "key">;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Logger;
}

export interface BlockThreadsOptions extends Pick<DriveThreadsOptions, "filesMax" | "sockets"> {
  readonly threadCount: number;
  /** See `Budget`. */
  readonly transferBytes: number;
}

/** The figures of reads come in batches of this time. */
const meterMs = 200;

export class BlockThreads {
  readonly #parts: BlockThreadsParts;
  readonly #threadCount: number;
  readonly #options: BlockThreadsOptions;
  /** Null until the first stream or order comes. */
  #threads: DriveThreads | null = null;
  #cancelMeter: (() => void) | null = null;
  /** Cancel the timers of fragments without an order. Each thread adds four a second at most. */
  readonly #expiries = new Set<() => void>();
  /** Why the last stream has stayed on the event loop. */
  #problem: string | null = null;
  #isClosed = false;
  /** Hears of each read that a thread has answered. */
  onRead: (bytes: number, tookMs: number) => void = () => {};

  /** With 0 threads, or without io_uring, the event loop does all work. */
  constructor(parts: BlockThreadsParts, options: BlockThreadsOptions) {
    this.#parts = parts;
    this.#threadCount = parts.io.kind === "io_uring" ? options.threadCount : 0;
    this.#options = options;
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
    if (connection.handOver === undefined) return;
    this.#withThreads((threads) => {
      this.renewKey();
      if (connection.handOver?.(threads) === true) this.#problem = null;
    });
  }

  /** See `DriveThreads.order`. An order can come before the stream of its mount. */
  order(order: StoreOrder, onCame: (fragment: StorableFragment) => void): () => void {
    let release = (): void => undefined;
    this.#withThreads((threads) => (release = threads.order(encodePushedName(order), order.seed, onCame)));
    return release;
  }

  #open(): DriveThreads {
    const { transferBytes, filesMax, sockets } = this.#options;
    return new DriveThreads(
      { threadsMax: this.#threadCount, pushBytes: transferBytes, readBytes: transferBytes / 2, filesMax, sockets },
      {
        onReads: () => (this.#cancelMeter ??= this.#parts.clock.after(meterMs, () => this.#meter())),
        onUnordered: (expire) => this.#expireLater(expire),
        onFailed: (reason) => assert(false, `drive threads never end by themselves, but one has: ${reason}`),
      },
    );
  }

  #expireLater(expire: () => void): void {
    if (this.#isClosed) return;
    const cancel = this.#parts.clock.after(pushWaitMs, () => {
      this.#expiries.delete(cancel);
      expire();
    });
    this.#expiries.add(cancel);
  }

  #withThreads(work: (threads: DriveThreads) => void): void {
    if (this.#threadCount === 0 || this.#isClosed) return;
    try {
      work((this.#threads ??= this.#open()));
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

  /** The threads read the containers of the drive by themselves, until it leaves the service. */
  async lend(containers: Pick<NodeContainers, "get">, driveId: string): Promise<void> {
    const drive = containers.get(driveId);
    if (drive === null || this.#threadCount === 0) return;
    // Without the folder the event loop reads, and reports what is wrong with the drive.
    const folder = await drive.folder().catch((reason: unknown) => {
      if (!(reason instanceof CfsError)) throw reason;
    });
    if (containers.get(driveId) === drive)
      this.#withThreads((threads) => folder?.lend?.((fd, cipher, maps) => threads.lend(driveId, fd, cipher, maps)));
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
    for (const cancel of this.#expiries) cancel();
  }
}
