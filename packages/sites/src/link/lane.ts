/**
 * One connection of a link, with many calls in both directions at once.
 *
 * Invariants: each call ends, at the latest when the other end has been silent for too long. Until
 * the lane is admitted, it takes only short greetings, and expands nothing.
 */
import type { Duplex } from "node:stream";
import { CfsError, errnoByCode, Fifo, pause } from "@cfs/core";
import type { Clock, ErrorCode } from "@cfs/core";
import { z } from "zod";
import { compressed, expanded } from "./compression.ts";
import { decodeHead, encodeHead, headBytes, messageBytesMax } from "./frame-format.ts";
import type { FrameHead, FrameKind } from "./frame-format.ts";
import { decodeJson, encodeJson } from "./messages.ts";
import type { Traffic } from "./traffic.ts";

export type Topic = "hello" | "call";

export interface LaneParts {
  readonly clock: Clock;
  readonly traffic: Traffic;
  readonly answer: (topic: Topic, request: Uint8Array) => Promise<Uint8Array>;
}

interface Outgoing extends Pick<FrameHead, "kind" | "id" | "isCompressed"> {
  readonly bytes: Uint8Array;
  sentBytes: number;
}

export const laneCallsMax = 32;
/** Greetings do not wait for other calls. */
const spareCalls = 4;
const beatMs = 3_000;
const silenceMsMax = 15_000;
const textMax = 8_192;
const failure = z.object({ code: z.string(), text: z.string().max(textMax), next: z.string().max(textMax) });

function errorOf(bytes: Uint8Array): CfsError {
  const { code, text, next } = decodeJson(failure, bytes);
  return new CfsError(Object.hasOwn(errnoByCode, code) ? (code as ErrorCode) : "IO", text, { details: next === "" ? {} : { next } });
}

function mustFit(bytes: Uint8Array): Uint8Array {
  if (bytes.length <= messageBytesMax) return bytes;
  throw new CfsError("TOO_BIG", `a message between sites has ${messageBytesMax} bytes at most, and not ${bytes.length}`);
}

export class Lane {
  isAdmitted = false;
  readonly #parts: LaneParts;
  readonly #socket: Duplex;
  readonly #ended = Promise.withResolvers<CfsError>();
  readonly #waiting = new Map<number, PromiseWithResolvers<Uint8Array>>();
  readonly #short = new Fifo<Outgoing>();
  readonly #long = new Fifo<Outgoing>();
  #head: FrameHead | null = null;
  /** Of the head or the frame that is arriving. */
  readonly #arrived: Uint8Array[] = [];
  #missingBytes = headBytes;
  /** Of the long message that is arriving. */
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #lastId = 0;
  /** Calls of the other end whose answer has not left yet. */
  #owedCount = 0;
  #silentMs = 0;
  #isWriting = false;
  #reason: CfsError | null = null;
  #cancelBeat: () => void;

  constructor(parts: LaneParts, socket: Duplex) {
    this.#parts = parts;
    this.#socket = socket;
    socket.on("data", (bytes: Buffer) => this.#read(bytes));
    socket.on("error", this.#fail).on("close", () => this.close("the other end has closed the connection"));
    this.#cancelBeat = parts.clock.after(beatMs, () => this.#beat());
  }

  get ended(): Promise<CfsError> {
    return this.#ended.promise;
  }

  get callCount(): number {
    return this.#waiting.size;
  }

  async call(topic: Topic, request: Uint8Array): Promise<Uint8Array> {
    if (this.#reason !== null) throw this.#reason;
    mustFit(request);
    const answer = Promise.withResolvers<Uint8Array>();
    this.#lastId = (this.#lastId + 1) >>> 0;
    this.#waiting.set(this.#lastId, answer);
    this.#send(topic, this.#lastId, request, topic).catch(this.#fail);
    return await answer.promise;
  }

  readonly #fail = (reason: unknown): void => this.close(CfsError.from(reason).text);

  #beat(): void {
    this.#silentMs += beatMs;
    if (this.#silentMs > silenceMsMax) return this.close(`the other site has been silent for ${silenceMsMax / 1000} s`);
    if (!this.#isWriting) this.#send("beat", 0, new Uint8Array(0), "hello").catch(this.#fail);
    this.#cancelBeat = this.#parts.clock.after(beatMs, () => this.#beat());
  }

  async #send(kind: FrameKind, id: number, plain: Uint8Array, topic: Topic): Promise<void> {
    const packed = topic === "call" ? await compressed(plain) : null;
    const bytes = packed ?? plain;
    const isShort = topic === "hello" || bytes.length <= this.#parts.traffic.frameBytes;
    (isShort ? this.#short : this.#long).push({ kind, id, bytes, isCompressed: packed !== null, sentBytes: 0 });
    if (this.#isWriting) return;
    this.#isWriting = true;
    while (this.#reason === null && this.#short.length + this.#long.length > 0) await this.#writeFrame();
    this.#isWriting = false;
  }

  async #writeFrame(): Promise<void> {
    const { clock, traffic } = this.#parts;
    const isLong = this.#short.length === 0;
    const queue = isLong ? this.#long : this.#short;
    const message = queue.first as Outgoing;
    const bytes = isLong ? message.bytes.subarray(message.sentBytes, message.sentBytes + traffic.frameBytes) : message.bytes;
    message.sentBytes += bytes.length;
    const kind = message.sentBytes === message.bytes.length ? message.kind : "part";
    if (kind !== "part") queue.shift();
    if (kind === "reply" || kind === "failure") this.#owedCount--;
    const waitMs = traffic.reserve(headBytes + bytes.length);
    if (waitMs > 0) await pause(clock, waitMs);
    const head = encodeHead({ ...message, kind, isLast: isLong && kind !== "part", lengthBytes: bytes.length });
    await new Promise((resolve) => {
      this.#socket.cork();
      this.#socket.write(head);
      this.#socket.write(bytes, resolve);
      this.#socket.uncork();
    });
  }

  /** The bytes stay where they have arrived, until their message is whole. */
  #read(bytes: Uint8Array): void {
    this.#silentMs = 0;
    this.#parts.traffic.receivedBytes += bytes.length;
    try {
      for (let at = 0; this.#reason === null;) {
        const piece = bytes.subarray(at, at + this.#missingBytes);
        if (piece.length > 0) this.#arrived.push(piece);
        at += piece.length;
        this.#missingBytes -= piece.length;
        if (this.#missingBytes > 0) return;
        const [head, arrived] = [this.#head, this.#arrived.splice(0)];
        this.#head = head === null ? decodeHead(Buffer.concat(arrived)) : null;
        this.#missingBytes = this.#head?.lengthBytes ?? headBytes;
        if (head !== null) this.#take(head, arrived);
      }
    } catch (reason) {
      this.#fail(reason);
    }
  }

  #take(head: FrameHead, arrived: readonly Uint8Array[]): void {
    const { kind, isLast, isCompressed } = head;
    if (kind === "beat") return;
    const isPiece = kind === "part" || isLast;
    if (!this.isAdmitted && (isPiece || isCompressed || kind === "call")) return this.close("the other end has not said who it is");
    if (!isPiece) return void this.#deliver(head, Buffer.concat(arrived)).catch(this.#fail);
    for (const piece of arrived) this.#pieces.push(piece);
    this.#piecesBytes += head.lengthBytes;
    if (this.#piecesBytes > messageBytesMax) return this.close("the other site has sent a message that is too long");
    if (kind === "part") return;
    this.#deliver(head, Buffer.concat(this.#pieces)).catch(this.#fail);
    [this.#pieces, this.#piecesBytes] = [[], 0];
  }

  async #deliver({ kind, id, isCompressed }: FrameHead, packed: Uint8Array): Promise<void> {
    const isRequest = kind === "hello" || kind === "call";
    if (isRequest && ++this.#owedCount > laneCallsMax + spareCalls) return this.close("the other site makes too many calls at once");
    if (!isRequest && !this.#waiting.has(id)) return this.close("the other site has answered a call that nobody has made");
    const bytes = isCompressed ? await expanded(packed) : packed;
    if (isRequest) return this.#answer(kind, id, bytes);
    if (kind === "failure") this.#waiting.get(id)?.reject(errorOf(bytes));
    else this.#waiting.get(id)?.resolve(bytes);
    this.#waiting.delete(id);
  }

  async #answer(topic: Topic, id: number, request: Uint8Array): Promise<void> {
    const reply = await this.#parts.answer(topic, request).then(mustFit).catch(CfsError.from);
    if (!(reply instanceof CfsError)) return this.#send("reply", id, reply, topic);
    const [text, next] = [reply.text, String(reply.details["next"] ?? "")].map((one) => one.slice(0, textMax));
    return this.#send("failure", id, encodeJson({ code: reply.code, text, next }), topic);
  }

  close(why: string): void {
    if (this.#reason !== null) return;
    this.#reason = new CfsError("UNREACHABLE", why);
    this.#cancelBeat();
    this.#socket.destroy();
    this.#ended.resolve(this.#reason);
    for (const { reject } of this.#waiting.values()) reject(this.#reason);
    this.#waiting.clear();
  }
}
