/**
 * The "Blocks" streams to one node that data threads drive (docs/internals/data-threads.md).
 *
 * They open in the background once a stream of large transfers has begun. Until then, and whenever
 * none is open, the stream of the event loop does the work. So no transfer waits for a handshake.
 */
import { CfsError, currentSpan } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { BlocksFetch, DataThreads } from "@cfs/native";
import type { Connection } from "@cfs/rpc";
import { blockRequestsMax } from "@cfs/session";

export interface ThreadLinksParts {
  readonly threads: DataThreads;
  /** Ends within seconds. */
  readonly connect: (signal: AbortSignal) => Promise<Connection>;
  /** How many nodes are in use. */
  readonly nodeCount: () => number;
  readonly logger: Logger;
}

/** A smaller transfer costs less than a change of threads. */
export const threadBytesMin: number = 128 << 10;
/** So much moves through the event loop before a handshake pays. */
const streamBytesMin = 1 << 20;
/** With a choice of two links, a transfer can avoid a busy thread. */
const linksPerThread = 2;
/** A fetch has up to two requests. */
const pendingMax = blockRequestsMax / 2;
const restTicks = 2;

export class ThreadLinks {
  readonly #parts: ThreadLinksParts;
  readonly #group: number;
  readonly #stop = new AbortController();
  readonly #connections = new Set<Connection>();
  /** The oldest comes first. */
  readonly #pending = new Set<{ readonly tick: number }>();
  #connecting: Promise<void> | null = null;
  #largeBytes = 0;
  #tick = 0;
  /** No connection is tried before this tick. */
  #restEndsTick = 0;

  constructor(parts: ThreadLinksParts) {
    this.#parts = parts;
    this.#group = parts.threads.newGroup();
  }

  /** Notes a transfer. True: a thread can take it. The event loop makes the spans of a trace. */
  takes(lengthBytes: number): boolean {
    if (lengthBytes < threadBytesMin || this.#pending.size >= pendingMax || currentSpan()) return false;
    this.#largeBytes += lengthBytes;
    if (this.#connecting === null && this.#wantsMore) this.#connecting = this.#connect().finally(() => (this.#connecting = null));
    return this.#connections.size > 0;
  }

  fetch(blocks: BlocksFetch, target: Uint8Array): Promise<void> {
    return this.#watch(this.#parts.threads.fetch(this.#group, blocks, target));
  }

  push(head: Uint8Array, fragment: Uint8Array): Promise<void> {
    return this.#watch(this.#parts.threads.push(this.#group, head, fragment));
  }

  /** Returns for how many ticks the oldest transfer has waited. */
  tick(): number {
    return ++this.#tick - (this.#pending.values().next().value?.tick ?? this.#tick);
  }

  /** Fails all transfers. */
  cut(): void {
    this.#parts.threads.cut(this.#group);
    this.#connections.clear();
  }

  async close(): Promise<void> {
    this.#restEndsTick = Infinity;
    this.#stop.abort(new CfsError("UNREACHABLE", "the stream is closed"));
    if (this.#pending.size > 0) this.cut();
    await Promise.all([this.#connecting, ...[...this.#connections].map((connection) => connection.close())]);
  }

  get #wantsMore(): boolean {
    const { threads, nodeCount } = this.#parts;
    if (this.#largeBytes < streamBytesMin || this.#tick < this.#restEndsTick) return false;
    const countMax = Math.min(threads.threadsMax, Math.ceil((linksPerThread * threads.threadsMax) / nodeCount()));
    return this.#connections.size < Math.min(countMax, this.#pending.size + 1);
  }

  #watch(transfer: Promise<void>): Promise<void> {
    const pending = { tick: this.#tick };
    const end = (): void => void this.#pending.delete(pending);
    this.#pending.add(pending);
    transfer.then(end, end);
    return transfer;
  }

  /** It does not reject. */
  async #connect(): Promise<void> {
    const { threads, connect, logger } = this.#parts;
    const rest = (ticks: number): void => void (this.#restEndsTick = Math.max(this.#restEndsTick, this.#tick + ticks));
    let unused: Connection | null = null;
    try {
      const connection = (unused = await connect(this.#stop.signal));
      if (this.#stop.signal.aborted) return;
      if (connection.handOver?.(threads.driverOf(this.#group)) !== true) {
        // With libfabric the lanes move the bytes. The data threads verify, rebuild and unpack.
        threads.start();
        return rest(Infinity);
      }
      unused = null;
      this.#connections.add(connection);
      connection.onFrames = () => undefined;
      connection.onClosed = () => {
        this.#connections.delete(connection);
        rest(restTicks);
      };
    } catch (reason) {
      logger.debug("a stream for a data thread failed", { reason: CfsError.from(reason).message });
      rest(restTicks);
    } finally {
      await unused?.close().catch((reason: unknown) => logger.warn("closing a connection failed", { reason: String(reason) }));
    }
  }
}
