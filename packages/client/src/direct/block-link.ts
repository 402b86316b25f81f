/**
 * The "Blocks" stream of a mount to one node. It opens with its first use, and closes when idle.
 * Large transfers go to the streams of data threads where there are any, and fail with this one.
 *
 * Invariant: a read ends within seconds, with bytes or with an error. After a failure reads fail at
 * once, until a connection has succeeded again in the background.
 */
import { CfsError, currentSpan, spanning, withTrace } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { BlocksFetch, DataThreads } from "@cfs/native";
import type { Connection, Frame, ReceivedFrame } from "@cfs/rpc";
import { blockRequestsMax, decodeBlocksReply, encodeBlocksRequest, encodePushedName } from "@cfs/session";
import type { PushedName } from "@cfs/session";
import { ThreadLinks } from "./thread-links.ts";

export interface BlockLinkParts {
  /** Ends within seconds. */
  readonly connect: (address: string, signal: AbortSignal, isForThread?: boolean) => Promise<Connection>;
  /** Default: the event loop moves all bytes. */
  readonly threads?: DataThreads | undefined;
  /** How many nodes are in use. */
  readonly nodeCount: () => number;
  readonly take: (lengthBytes: number) => Uint8Array;
  /** Takes back the memory of a received payload. */
  readonly give: (payload: Uint8Array) => void;
  /** All nodes take the context of a trace. Default: false. */
  readonly nodesTakeTraces?: () => boolean;
  readonly logger: Logger;
}

interface Pending {
  readonly head: Uint8Array;
  readonly lengthBytes: number;
  readonly tick: number;
  resolve(payload: Uint8Array): void;
  reject(reason: CfsError): void;
}

interface Push {
  readonly frame: Frame;
  readonly tick: number;
  readonly onSent: () => void;
}

export const linkTickMs = 1_000;
const requestTicks = 3;
const idleTicks = 60;

export class BlockLink {
  readonly #parts: BlockLinkParts;
  readonly #address: string;
  readonly #stop = new AbortController();
  /** The oldest comes first. */
  readonly #pending = new Map<number, Pending>();
  /** Fragments that have not left yet. The oldest comes first. */
  readonly #pushes = new Set<Push>();
  readonly #threadLinks: ThreadLinks | undefined;
  #connection: Connection | null = null;
  /** Settles when the connection has ended or the attempt has failed; null after that. */
  #running: Promise<void> | null;
  #failure: CfsError | null = null;
  #nextId = 1;
  #tick = 0;
  #usedTick = 0;

  constructor(parts: BlockLinkParts, address: string) {
    this.#parts = parts;
    this.#address = address;
    const { threads, connect } = parts;
    this.#threadLinks = threads && new ThreadLinks({ ...parts, threads, connect: (signal) => connect(address, signal, true) });
    this.#running = this.#run();
  }

  get isHere(): boolean {
    return this.#failure === null;
  }

  get isIdle(): boolean {
    return this.#tick - this.#usedTick > idleTicks;
  }

  /** The caller gives the result back. */
  read(ticket: Uint8Array, offsetBytes: number, lengthBytes: number): Promise<Uint8Array> {
    this.#usedTick = this.#tick;
    if (this.#failure !== null) return Promise.reject(this.#failure);
    if (this.#pending.size >= blockRequestsMax) return Promise.reject(new CfsError("AGAIN", `too many reads wait for ${this.#address}`));
    const span = currentSpan()?.child("direct read", { peer: this.#address, bytes: lengthBytes }, true);
    const context = span && this.#parts.nodesTakeTraces?.() === true ? span.context : null;
    const reading = new Promise<Uint8Array>((resolve, reject) => {
      const id = this.#nextId++;
      const head = withTrace(encodeBlocksRequest({ id, ticket, offsetBytes, lengthBytes }), context);
      this.#connection?.send({ head, payload: [] });
      this.#pending.set(id, { head, lengthBytes, tick: this.#tick, resolve, reject });
    });
    return spanning(span, reading);
  }

  /** Verified blocks, which the caller gives back. Null: no data thread takes this read. */
  readOnThread(blocks: BlocksFetch, lengthBytes: number): Promise<Uint8Array> | null {
    if (this.#failure !== null || this.#threadLinks?.takes(lengthBytes) !== true) return null;
    this.#usedTick = this.#tick;
    const target = this.#parts.take(lengthBytes);
    return this.#threadLinks.fetch(blocks, target).then(
      () => target,
      (reason: unknown) => {
        this.#parts.give(target);
        throw reason;
      },
    );
  }

  /** Borrows the fragment until `onSent`. The serving node reports whether it has arrived. */
  push(name: PushedName, fragment: Uint8Array, onSent: () => void): void {
    this.#usedTick = this.#tick;
    if (this.#failure !== null) return onSent();
    if (this.#threadLinks?.takes(fragment.length) === true)
      return void this.#threadLinks.push(encodePushedName(name), fragment).then(onSent, onSent);
    const push = { frame: { head: encodePushedName(name), payload: [fragment], isVerified: true }, tick: this.#tick, onSent };
    this.#pushes.add(push);
    this.#transmit(push);
  }

  #transmit(push: Push): void {
    const sent = (): void => {
      this.#pushes.delete(push);
      push.onSent();
    };
    try {
      this.#connection?.send(push.frame, sent);
    } catch (reason) {
      sent();
      this.#fail(CfsError.from(reason).text);
    }
  }

  tick(): void {
    this.#tick++;
    const oldest = this.#pending.values().next().value ?? this.#pushes.values().next().value;
    const waitedTicks = Math.max(this.#tick - (oldest?.tick ?? this.#tick), this.#threadLinks?.tick() ?? 0);
    if (waitedTicks >= requestTicks) this.#fail("it did not answer in time");
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    try {
      const connection = await this.#parts.connect(this.#address, this.#stop.signal);
      this.#connection = connection;
      this.#stop.signal.throwIfAborted();
      this.#failure = null;
      connection.onFrames = (frames) => frames.forEach((frame) => this.#receive(frame));
      for (const { head } of this.#pending.values()) connection.send({ head, payload: [] });
      for (const push of this.#pushes) this.#transmit(push);
      const reason = await new Promise<CfsError | null>((resolve) => (connection.onClosed = resolve));
      this.#fail(reason?.text ?? "it closed the connection");
    } catch (reason) {
      this.#fail(CfsError.from(reason).text);
    } finally {
      this.#running = null;
    }
  }

  #receive({ head, payload }: ReceivedFrame): void {
    try {
      const { id, errno, text } = decodeBlocksReply(head);
      const pending = this.#pending.get(id);
      this.#pending.delete(id);
      if (errno === 0 && payload.length === pending?.lengthBytes) return pending.resolve(payload);
      pending?.reject(
        errno === 0 ? new CfsError("CORRUPT", `${this.#address} sent a wrong number of bytes`) : CfsError.fromErrno(errno, text),
      );
    } catch (reason) {
      this.#fail(CfsError.from(reason).text);
    }
    if (payload.length > 0) this.#parts.give(payload);
  }

  #fail(reason: string): void {
    const { logger } = this.#parts;
    if (this.#failure === null && !this.#stop.signal.aborted)
      logger.warn("the mount does not reach a node directly", { address: this.#address, reason });
    this.#failure = new CfsError("UNREACHABLE", `cannot read from ${this.#address}: ${reason}`);
    for (const pending of this.#pending.values()) pending.reject(this.#failure);
    this.#pending.clear();
    if (!this.#stop.signal.aborted) this.#threadLinks?.cut();
    // A connection releases what it has got.
    if (this.#connection === null) for (const { onSent } of this.#pushes) onSent();
    this.#pushes.clear();
    this.#connection?.close().catch((failure: unknown) => logger.warn("closing a connection failed", { reason: String(failure) }));
    this.#connection = null;
  }

  async close(): Promise<void> {
    this.#stop.abort(new CfsError("UNREACHABLE", "the stream is closed"));
    this.#fail("the stream is closed");
    await Promise.all([this.#running, this.#threadLinks?.close()]);
  }
}
