/**
 * The serving node's way to the drives of another node: one connection, made again when it breaks.
 *
 * Invariants: a request ends within seconds, with an answer or with UNREACHABLE; nothing is sent a
 * second time. Bulk on its way stays within a budget; what goes beyond it waits here. Memory that
 * the connection still sends from, after the request was given up, is pinned until it is free.
 */
import { CfsError, currentSpan, Fifo, patient, Periodic, spanning, stretchOf, withTrace } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Connection, ReceivedFrame } from "@cfs/rpc";
import type { BufferPool } from "@cfs/storage";
import { backgroundIdMin, decodeReply, drivesVersion, encodeRequest } from "../service/drives-format.ts";
import type { Checksum, DriveReply, DriveRequest } from "../service/drives-format.ts";

export interface NodeLinkParts {
  readonly connect: (signal: AbortSignal) => Promise<Connection>;
  readonly pool: Pick<BufferPool, "memory" | "pin" | "unpin">;
  /** Takes back the memory of a received payload. */
  readonly release: (payload: Uint8Array) => void;
  readonly crc32c: Checksum;
  /** A link without requests asks so many times less often. Default: 1. */
  readonly idleStride?: () => number;
  /** A link without a connection tries so many times less often. Default: 1. */
  readonly retryStride?: (node: number) => number;
  /** Stands still while this process does. */
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface NodeLinkOptions {
  /** In the table of nodes. */
  readonly node: number;
  readonly clusterId: string;
  /** In which this node began to serve, or `termByShard`. */
  readonly term: number;
  /** Between two looks at what is under way, milliseconds. Default: 500. */
  readonly tickMs?: number;
  /** A node that says nothing for so many looks is silent: default 6. */
  readonly silentTicks?: number;
  /** A request has so many looks: a drive may take longer than a node. Default 16. */
  readonly requestTicks?: number;
}

export interface NodeLinkListener {
  /** The node answers, and has these drives in service. */
  onServing(driveIds: readonly string[]): void;
  onLost(error: CfsError): void;
}

export interface NodeAnswer {
  readonly reply: DriveReply;
  /** Valid until the callback returns. */
  readonly payload: Uint8Array;
}

interface Pending {
  readonly id: number;
  readonly request: DriveRequest;
  readonly payload: Uint8Array | null;
  readonly costBytes: number;
  /** Of the trace of a sampled request. */
  readonly context: Uint8Array | null;
  readonly take: (answer: NodeAnswer) => void;
  readonly reject: (error: CfsError) => void;
  ticksLeft: number;
  isSent: boolean;
  /** The connection sends from the payload. */
  isGoingOut: boolean;
  isPinned: boolean;
}

const bytesUnderWayMax = 16 << 20;
/** Payloads that the connection holds cannot be withdrawn, so it gets few at a time. */
const queuedBytesMax = 1 << 20;
/** The node is asked for its drives every so many ticks. */
const pingTicks = 2;

export class NodeLink {
  readonly #parts: NodeLinkParts;
  readonly #options: Required<NodeLinkOptions>;
  readonly #listener: NodeLinkListener;
  readonly #stop = new AbortController();
  readonly #ticks: Periodic;
  #connection: Connection | null = null;
  /** It has answered the hello. */
  #isOpen = false;
  /** The node will never take this term again, so the link does not connect again. */
  #hasTermEnded = false;
  #nextId = 1;
  readonly #pending: Map<number, Pending> = new Map();
  /** Of them, those that were not sent yet. */
  readonly #unsent: Fifo<Pending> = new Fifo();
  #bytesUnderWay = 0;
  #silentTicks = 0;
  /** Null unless the node has to answer within one tick. */
  #cancelDoubt: (() => void) | null = null;
  #tickCount = 0;
  #skippedTicks = 0;
  #lastError = "";
  /** The node has answered, or the first attempt has failed. */
  readonly #tried: PromiseWithResolvers<void> = Promise.withResolvers();

  constructor(parts: NodeLinkParts, options: NodeLinkOptions, listener: NodeLinkListener) {
    this.#parts = parts;
    this.#options = { tickMs: 500, silentTicks: 6, requestTicks: 16, ...options };
    this.#listener = listener;
    const { tickMs: intervalMs } = this.#options;
    this.#ticks = new Periodic(parts, { intervalMs, failure: "looking after the connection to a node failed" }, () => this.#tick());
  }

  /** Resolves when the node has answered, or could not be reached the first time. */
  open(): Promise<void> {
    this.#ticks.start(0);
    return this.#tried.promise;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /**
   * Others miss the node. A healthy one keeps its connection, because any answer ends the doubt.
   */
  doubt(): void {
    const [connection, { clock }] = [this.#connection, this.#parts];
    if (connection === null || !this.#isOpen || this.#cancelDoubt !== null) return;
    const lose = (): void => this.#lose(connection, this.#unreachable("is silent"));
    // It has left a ping without an answer for a tick already.
    if (this.#silentTicks > pingTicks * stretchOf(clock)) return lose();
    this.#cancelDoubt = patient(clock).after(this.#options.tickMs, lose);
    this.#ask({ kind: "ping" });
  }

  /** The node answers, but would complete no request. */
  drop(why: string): void {
    if (this.#connection !== null) this.#lose(this.#connection, this.#unreachable(why));
  }

  #endDoubt(): void {
    this.#cancelDoubt?.();
    this.#cancelDoubt = null;
  }

  /** Asks the node for its drives now. Resolves also when it does not answer. */
  refresh(): Promise<void> {
    return new Promise((resolve) => (this.#isOpen ? this.#ask({ kind: "ping" }, resolve) : resolve()));
  }

  async #tick(): Promise<void | "done"> {
    if (this.#hasTermEnded) return "done";
    if (this.#connection === null) {
      // Somebody waits for the first attempt.
      if (this.#lastError !== "" && ++this.#skippedTicks < (this.#parts.retryStride?.(this.#options.node) ?? 1)) return;
      this.#skippedTicks = 0;
      return this.#connect();
    }
    if (this.#isOpen && this.#pending.size === 0 && ++this.#skippedTicks < (this.#parts.idleStride?.() ?? 1)) return;
    this.#skippedTicks = 0;
    const stretch = stretchOf(this.#parts.clock);
    for (const pending of this.#pending.values()) {
      pending.ticksLeft -= 1 / stretch;
      if (pending.ticksLeft > 0) continue;
      this.#giveUp(pending, this.#unreachable("did not answer a request in time"));
    }
    const patience = this.#isOpen ? this.#options.silentTicks : this.#options.requestTicks;
    if (++this.#silentTicks > patience * stretch) this.#lose(this.#connection, this.#unreachable("is silent"));
    else if (this.#isOpen && ++this.#tickCount % pingTicks === 0) this.#ask({ kind: "ping" });
  }

  #unreachable(what: string, cause?: unknown): CfsError {
    return new CfsError("UNREACHABLE", `node ${this.#options.node} ${what}`, { cause });
  }

  async #connect(): Promise<void> {
    const { signal } = this.#stop;
    if (signal.aborted) return;
    try {
      const connection = await this.#parts.connect(signal);
      if (signal.aborted) return await connection.close();
      this.#connection = connection;
      this.#silentTicks = 0;
      connection.onFrames = (frames) => this.#receive(connection, frames);
      connection.onClosed = (reason) => this.#lose(connection, this.#unreachable("closed the connection", reason));
      const { clusterId, term } = this.#options;
      this.#ask({ kind: "hello", version: drivesVersion, clusterId, term });
    } catch (reason) {
      this.#report(CfsError.from(reason));
      this.#tried.resolve();
    }
  }

  /** The node says which drives it has. */
  #ask(request: DriveRequest, onEnd: () => void = this.#tried.resolve): void {
    const connection = this.#connection;
    const take = ({ reply }: NodeAnswer): void => {
      if (reply.kind === "serving") {
        this.#isOpen = true;
        this.#lastError = "";
        this.#listener.onServing(reply.driveIds);
      } else if (connection !== null) {
        this.#hasTermEnded = reply.kind === "failed" && errorOf(reply).code === "STALE_HANDLE";
        this.#lose(connection, reply.kind === "failed" ? errorOf(reply) : this.#unreachable("gave an unknown answer"));
      }
      onEnd();
    };
    this.#begin(request, null, 0, take, () => onEnd());
  }

  /** What is wrong is logged once. */
  #report(error: CfsError): void {
    if (error.message === this.#lastError || this.#stop.signal.aborted) return;
    this.#lastError = error.message;
    this.#parts.logger.warn("a node cannot be used", { node: this.#options.node, reason: error.message });
  }

  /**
   * Sends a request; `take` makes of the answer what the caller wants. `costBytes`: the bulk of
   * both directions. Rejects with what the other node says, or UNREACHABLE.
   */
  request<T>(
    request: DriveRequest,
    payload: Uint8Array | null,
    costBytes: number,
    take: (answer: NodeAnswer) => T,
    isBackground = false,
  ): Promise<T> {
    if (!this.#isOpen) return Promise.reject(this.#unreachable("does not answer"));
    const span = currentSpan()?.child(`remote ${request.kind}`, { peer_node: this.#options.node, bytes: costBytes }, true);
    const answered = new Promise<T>((resolve, reject) => {
      const takeAnswer = (answer: NodeAnswer): void => {
        try {
          if (answer.reply.kind === "failed") reject(errorOf(answer.reply));
          else resolve(take(answer));
        } catch (reason) {
          reject(CfsError.from(reason));
        }
      };
      this.#begin(request, payload, costBytes, takeAnswer, reject, span?.context, isBackground);
    });
    return spanning(span, answered);
  }

  #begin(
    request: DriveRequest,
    payload: Uint8Array | null,
    costBytes: number,
    take: Pending["take"],
    reject: Pending["reject"],
    context: Uint8Array | null = null,
    isBackground = false,
  ): void {
    const { requestTicks: ticksLeft } = this.#options;
    const id = this.#nextId++ + (isBackground ? backgroundIdMin : 0);
    const pending = {
      id,
      request,
      payload,
      costBytes,
      context,
      take,
      reject,
      ticksLeft,
      isSent: false,
      isGoingOut: false,
      isPinned: false,
    };
    this.#pending.set(id, pending);
    this.#unsent.push(pending);
    this.#send();
  }

  #send(): void {
    for (let next = this.#unsent.first; next !== undefined; next = this.#unsent.first) {
      const isWanted = this.#pending.has(next.id);
      if (isWanted && !this.#hasRoomFor(next)) return;
      this.#unsent.shift();
      if (isWanted) this.#transmit(next);
    }
  }

  #hasRoomFor({ payload, costBytes }: Pending): boolean {
    if (payload !== null && (this.#connection?.queuedBytes ?? 0) >= queuedBytesMax) return false;
    return this.#bytesUnderWay === 0 || this.#bytesUnderWay + costBytes <= bytesUnderWayMax;
  }

  /** Ends the borrowing of a payload. A request that was sent still gets its answer. */
  withdraw(payload: Uint8Array): void {
    for (const pending of this.#pending.values()) {
      if (pending.payload !== payload) continue;
      if (pending.isSent) this.#pin(pending);
      else this.#giveUp(pending, this.#unreachable("is slow"));
    }
  }

  #transmit(pending: Pending): void {
    const { id, request, payload, costBytes } = pending;
    const head = withTrace(encodeRequest(id, request, this.#parts.crc32c), pending.context);
    this.#bytesUnderWay += costBytes;
    pending.isSent = true;
    pending.isGoingOut = true;
    const sent = (): void => {
      pending.isGoingOut = false;
      if (pending.isPinned && payload !== null) this.#parts.pool.unpin(payload);
      pending.isPinned = false;
      if (payload !== null) this.#send();
    };
    try {
      if (this.#connection === null) throw this.#unreachable("is not connected");
      this.#connection.send({ head, payload: payload === null ? [] : [payload] }, sent);
    } catch (reason) {
      pending.isGoingOut = false;
      // Not from inside of the call that began the request.
      queueMicrotask(() => this.#giveUp(pending, this.#unreachable("takes nothing", reason)));
    }
  }

  #receive(connection: Connection, frames: readonly ReceivedFrame[]): void {
    for (const { head, payload } of frames) {
      try {
        if (connection === this.#connection) this.#take(head, payload);
      } catch (reason) {
        this.#lose(connection, this.#unreachable("sent something unknown", reason));
      } finally {
        if (payload.length > 0) this.#parts.release(payload);
      }
    }
    this.#send();
  }

  #take(head: Uint8Array, payload: Uint8Array): void {
    this.#silentTicks = 0;
    this.#endDoubt();
    const { id, reply } = decodeReply(head, this.#parts.crc32c);
    const pending = this.#pending.get(id);
    // One that was given up has its answer already.
    if (pending === undefined) return;
    this.#end(pending);
    pending.take({ reply, payload });
  }

  #end(pending: Pending): void {
    this.#pending.delete(pending.id);
    if (pending.isSent) this.#bytesUnderWay -= pending.costBytes;
  }

  #giveUp(pending: Pending, error: CfsError): void {
    if (!this.#pending.has(pending.id)) return;
    this.#end(pending);
    this.#pin(pending);
    pending.reject(error);
  }

  #pin(pending: Pending): void {
    const { payload, isGoingOut, isPinned } = pending;
    if (!isGoingOut || isPinned || payload?.buffer !== this.#parts.pool.memory) return;
    this.#parts.pool.pin(payload);
    pending.isPinned = true;
  }

  /** Everything that is under way fails at once: the other nodes have what is needed. */
  #lose(connection: Connection, error: CfsError): void {
    if (connection !== this.#connection) return;
    this.#connection = null;
    this.#isOpen = false;
    this.#endDoubt();
    this.#report(error);
    for (const pending of [...this.#pending.values()]) this.#giveUp(pending, error);
    this.#unsent.takeAll();
    this.#listener.onLost(error);
    connection.close().catch((reason: unknown) => this.#report(CfsError.from(reason)));
  }

  async close(): Promise<void> {
    this.#stop.abort(new CfsError("UNREACHABLE", "this node does not serve any more"));
    const connection = this.#connection;
    if (connection !== null) this.#lose(connection, this.#unreachable("is not used any more"));
    this.#tried.resolve();
    await this.#ticks.close();
    await connection?.close();
  }
}

function errorOf({ errno, text }: DriveReply & { readonly kind: "failed" }): CfsError {
  const error = CfsError.fromErrno(errno, text);
  // The node has too much to do: it is as if it did not answer.
  return error.code === "AGAIN" || error.code === "NO_MEMORY" ? new CfsError("UNREACHABLE", text, { cause: error }) : error;
}
