/**
 * Calls between nodes, on the service "Shards". A node opens its stream to another one with the
 * first call. Nothing is sent twice.
 *
 *     frame     | version u8 | is the last piece u8 | a piece of a message |
 *     message   a call [id, cluster, epoch, name, arguments] or a reply [id, errno, result or text]
 *
 * A sampled call has the context of its trace behind the arguments.
 */
import { CfsError, currentSpan, Serial, spanning, traceContextBytes, tracing, withinSpan } from "@cfs/core";
import type { Connection } from "@cfs/rpc";
import { decodeValue, encodeValue } from "./call-format.ts";

export interface CallStreamsParts {
  readonly clusterId: string;
  readonly self: number;
  readonly connect: (node: number, signal: AbortSignal) => Promise<Connection>;
  readonly answer: (epoch: number, name: string, args: readonly unknown[]) => Promise<unknown>;
}

type Call = readonly [id: number, clusterId: string, epoch: number, name: string, args: readonly unknown[], context?: unknown];
type Reply = readonly [id: number, errno: number, result: unknown];

const version = 1;
const pieceBytes = 60 << 10;
const queuedBytesMax = 4 << 20;
const messageBytesMax = 1 << 30;

/** One end of a stream. */
class Stream {
  readonly #connection: Connection;
  readonly #sends = new Serial();
  readonly #closed: PromiseWithResolvers<void> = Promise.withResolvers();
  #pieces: Uint8Array[] = [];

  constructor(connection: Connection, onMessage: (message: unknown) => void) {
    this.#connection = connection;
    connection.onClosed = () => this.#closed.resolve();
    connection.onFrames = (frames) => {
      try {
        for (const { head } of frames) if (this.#take(head)) onMessage(decodeValue(Buffer.concat(this.#pieces.splice(0))));
      } catch {
        // The other end is of an unknown release. Its calls fail, and the coordinator logs that.
        this.close();
      }
    };
  }

  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  #take(head: Uint8Array): boolean {
    if (head[0] !== version || this.#pieces.length * pieceBytes > messageBytesMax) throw new CfsError("CORRUPT", "an unknown frame");
    this.#pieces.push(Buffer.from(head.subarray(2)));
    return head[1] === 1;
  }

  send(message: Call | Reply): void {
    const bytes = encodeValue(message);
    this.#sends.run(() => this.#send(bytes)).catch(() => this.close());
  }

  async #send(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += pieceBytes) {
      if (this.#connection.queuedBytes > queuedBytesMax) await this.#connection.drained();
      const mark = Uint8Array.of(version, Number(at + pieceBytes >= bytes.length));
      this.#connection.send({ head: Buffer.concat([mark, bytes.subarray(at, at + pieceBytes)]), payload: [] });
    }
  }

  close(): void {
    this.#closed.resolve();
    this.#connection.close().catch(() => undefined);
  }
}

interface Outgoing {
  readonly stream: Stream;
  readonly waiting: Map<number, PromiseWithResolvers<unknown>>;
}

export class CallStreams {
  readonly #parts: CallStreamsParts;
  readonly #outgoing = new Map<number, Promise<Outgoing>>();
  readonly #incoming = new Set<Stream>();
  readonly #stop = new AbortController();
  #lastId = 0;

  constructor(parts: CallStreamsParts) {
    this.#parts = parts;
  }

  /**
   * AGAIN: the node cannot be reached. TIMED_OUT: the stream broke, and the call may have arrived.
   */
  async call(node: number, epoch: number, name: string, args: readonly unknown[]): Promise<unknown> {
    if (node === this.#parts.self) return this.#parts.answer(epoch, name, args);
    const opening = this.#outgoing.get(node) ?? this.#open(node);
    this.#outgoing.set(node, opening);
    const { stream, waiting } = await opening;
    if (this.#outgoing.get(node) !== opening) throw new CfsError("AGAIN", `the stream to server ${node} has ended`);
    const reply = Promise.withResolvers<unknown>();
    waiting.set(++this.#lastId, reply);
    const span = currentSpan()?.child(`shards ${name}`, { peer_node: node }, true);
    const [call, context] = [[this.#lastId, this.#parts.clusterId, epoch, name, args] as const, span?.context ?? null];
    stream.send(context === null ? call : [...call, context]);
    return spanning(span, reply.promise);
  }

  async #open(node: number): Promise<Outgoing> {
    const waiting: Outgoing["waiting"] = new Map();
    const end = (): void => {
      this.#outgoing.delete(node);
      for (const { reject } of waiting.values()) reject(new CfsError("TIMED_OUT", `the stream to server ${node} broke during a call`));
    };
    const connection = await this.#parts.connect(node, AbortSignal.any([this.#stop.signal])).catch((reason: unknown) => {
      end();
      throw new CfsError("AGAIN", `server ${node} cannot be reached: ${CfsError.from(reason).text}`);
    });
    const stream = new Stream(connection, (message) => {
      const [id, errno, result] = message as Reply;
      if (errno === 0) waiting.get(id)?.resolve(result);
      else waiting.get(id)?.reject(CfsError.fromErrno(errno, String(result)));
      waiting.delete(id);
    });
    stream.closed.then(end, end);
    return { stream, waiting };
  }

  /** The node is silent: its calls fail, and the next one gets a new stream. */
  reset(node: number): void {
    this.#outgoing
      .get(node)
      ?.then(({ stream }) => stream.close())
      .catch(() => undefined);
  }

  accept(connection: Connection): void {
    const stream: Stream = new Stream(connection, (message) => {
      const [id, clusterId, epoch, name, args, context] = message as Call;
      if (clusterId !== this.#parts.clusterId) return stream.close();
      const isTraced = context instanceof Uint8Array && context.length === traceContextBytes;
      const span = isTraced ? (tracing.tracer?.follow(context, `shards ${name}`, {}) ?? null) : null;
      const answer = withinSpan(span, () => this.#parts.answer(epoch, name, args));
      spanning(span, answer)
        .then((result) => stream.send([id, 0, result]))
        .catch((reason: unknown) => {
          const { errno, text } = CfsError.from(reason);
          stream.send([id, errno, text]);
        });
    });
    const end = (): void => void this.#incoming.delete(stream);
    this.#incoming.add(stream);
    stream.closed.then(end, end);
  }

  close(): void {
    this.#stop.abort(new CfsError("UNREACHABLE", "this node stops"));
    for (const node of this.#outgoing.keys()) this.reset(node);
    for (const stream of this.#incoming) stream.close();
  }
}
