/**
 * The service "Blocks" of a node: mounts read fragments from its drives, with tickets. They also
 * push new fragments to its inbox. Drive threads take most of both before they come here.
 *
 * Invariants: no byte outside the place of a valid ticket leaves. Replies hold a bounded part of
 * the pool, so mounts that do not read them cannot stop the writes of this node.
 */
import { CfsError, spanning, traceOf, tracing, withinSpan } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Connection } from "@cfs/rpc";
import { blockRequestsMax, decodeBlocksRequest, decodePushedName, encodeBlocksReply } from "@cfs/session";
import type { BlocksRequest, PushedName } from "@cfs/session";
import { ByteBudget, fragmentBlockBytes as blockBytes } from "@cfs/storage";
import type { BufferPool, NodeContainers } from "@cfs/storage";
import type { BlockThreads } from "./block-threads.ts";
import type { FragmentInbox } from "./fragment-inbox.ts";
import { payloadPool } from "./payload-pool.ts";
import type { Tickets } from "./tickets.ts";

/** Hears of each read that was answered. */
export interface BlockMeter {
  nowMs(): number;
  onRead(bytes: number, beganMs: number): void;
}

export interface BlockServiceParts {
  readonly meter?: BlockMeter;
  /** Missing: all reads are answered here. */
  readonly threads?: BlockThreads;
  readonly containers: Pick<NodeContainers, "get" | "takeThreadReads">;
  readonly tickets: Pick<Tickets, "check">;
  readonly inbox: Pick<FragmentInbox, "put" | "orderThreads">;
  readonly pool: BufferPool;
  readonly logger: Logger;
}

/** Reads that run or whose replies wait: this for one mount, or a sixteenth of a larger pool. */
const mountBytesMin = 4 << 20;
/** All mounts together get so many times as much. */
const mountShares = 3;

interface Mount {
  readonly connection: Connection;
  readonly budget: ByteBudget;
  openCount: number;
  isClosed: boolean;
}

export class BlockService {
  readonly #parts: BlockServiceParts;
  readonly #mountBytes: number;
  readonly #budget: ByteBudget;

  constructor(parts: BlockServiceParts) {
    this.#parts = parts;
    this.#mountBytes = Math.max(mountBytesMin, parts.pool.statistics.sizeBytes / 16);
    this.#budget = new ByteBudget(mountShares * this.#mountBytes);
    const { threads, meter } = parts;
    if (threads === undefined) return;
    parts.containers.takeThreadReads = (driveId) => threads.takeCounts(driveId);
    parts.inbox.orderThreads = (order, onCame) => threads.order(order, onCame);
    threads.onRead = (bytes, tookMs) => meter?.onRead(bytes, meter.nowMs() - tookMs);
  }

  /** The listener closes the connection when the node stops. */
  accept(connection: Connection): void {
    const mount: Mount = { connection, budget: new ByteBudget(this.#mountBytes), openCount: 0, isClosed: false };
    const drop = (reason: unknown): Promise<void> => {
      if (!mount.isClosed)
        this.#parts.logger.info("closing a stream of blocks", { peer: connection.peer, reason: CfsError.from(reason).message });
      mount.isClosed = true;
      return connection.close();
    };
    this.#parts.threads?.take(connection);
    connection.onClosed = () => (mount.isClosed = true);
    connection.onFrames = (frames) => {
      for (const { head, payload } of frames) {
        if (payload.length > 0) this.#push(mount, head, payload).catch(drop);
        else this.#answer(mount, head).catch(drop);
      }
    };
  }

  async #push({ connection }: Mount, head: Uint8Array, payload: Uint8Array): Promise<void> {
    let name: PushedName;
    try {
      name = decodePushedName(head);
    } catch (reason) {
      payloadPool(this.#parts.pool).release(payload);
      throw reason;
    }
    this.#parts.inbox.put(name, payload, connection);
  }

  async #answer(mount: Mount, head: Uint8Array): Promise<void> {
    const request = decodeBlocksRequest(head);
    if (++mount.openCount > 2 * blockRequestsMax) throw new CfsError("AGAIN", "the mount has too many requests without a reply");
    const beganMs = this.#parts.meter?.nowMs() ?? 0;
    try {
      await (tracing.tracer === null ? this.#read(mount, request) : this.#readTraced(mount, request, traceOf(head)));
      this.#parts.meter?.onRead(request.lengthBytes, beganMs);
    } catch (reason) {
      const { errno, text } = CfsError.from(reason);
      await send(mount, encodeBlocksReply({ id: request.id, errno, text }), []);
    } finally {
      mount.openCount--;
    }
  }

  #readTraced(mount: Mount, request: BlocksRequest, context: Uint8Array | null): Promise<void> {
    const span = (context && tracing.tracer?.follow(context, "direct read", { bytes: request.lengthBytes })) ?? null;
    return spanning(
      span,
      withinSpan(span, async () => this.#read(mount, request)),
    );
  }

  #read(mount: Mount, { id, ticket, offsetBytes, lengthBytes }: BlocksRequest): Promise<void> {
    const { tickets, containers, pool, threads } = this.#parts;
    const place = tickets.check(ticket);
    if (
      offsetBytes % blockBytes !== 0 ||
      lengthBytes % blockBytes !== 0 ||
      lengthBytes === 0 ||
      offsetBytes + lengthBytes > place.sizeBytes
    )
      throw new CfsError("ACCESS_DENIED", `${lengthBytes} bytes at ${offsetBytes} are not blocks of the fragment that the ticket names`);
    const read = async (): Promise<void> => {
      if (mount.isClosed) return;
      // The first read of a drive comes here, and the threads answer the next ones.
      if (threads !== undefined) await threads.lend(containers, place.driveId);
      const buffer = pool.tryTake(lengthBytes) ?? (await pool.takeOrWait(lengthBytes));
      try {
        const drive = containers.get(place.driveId);
        if (drive === null) throw new CfsError("NO_DEVICE", `drive ${place.driveId} is not in service on this node`);
        await drive.read(place, offsetBytes, buffer);
        await send(mount, encodeBlocksReply({ id, errno: 0, text: "" }), [buffer]);
      } finally {
        pool.give(buffer);
      }
    };
    return mount.budget.run(lengthBytes, () => this.#budget.run(lengthBytes, read));
  }
}

/** Resolves when the payload may be used again. */
function send({ connection }: Mount, head: Uint8Array, payload: readonly Uint8Array[]): Promise<void> {
  return new Promise((resolve) => connection.send({ head, payload, isVerified: true }, resolve));
}
