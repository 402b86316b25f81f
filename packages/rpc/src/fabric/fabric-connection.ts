/**
 * A connection whose large payloads move by libfabric. Its hot stream carries everything else.
 *
 * The stream is never paused, because its control frames release the buffers of this end. Credits
 * stop the sender instead. To close, an end sends "end" after its last frame. The other end closes
 * the stream when it has delivered everything.
 */
import { CfsError } from "@cfs/core";
import { limits } from "../limits.ts";
import type { TransportUse } from "../transport-choice.ts";
import type { Connection, Frame, ReceivedFrame } from "../transport.ts";
import { decodeControl, encodeControl } from "./control-format.ts";
import type { Outlet, Terms } from "./lane.ts";
import { isHardware } from "./providers.ts";
import { Receiver } from "./receiver.ts";
import { Sender } from "./sender.ts";

export class FabricConnection implements Connection {
  readonly peer: string;
  readonly identity: Connection["identity"];
  readonly #terms: Terms;
  readonly #outlet: Outlet;
  readonly #sender: Sender;
  readonly #receiver: Receiver;
  #state: "open" | "closing" | "closed" = "open";
  #isPaused = false;
  #onFrames: Connection["onFrames"] | null = null;
  #onClosed: Connection["onClosed"] | null = null;
  #closeReason: CfsError | null = null;
  #moved: PromiseWithResolvers<void> | null = null;
  readonly #closed: PromiseWithResolvers<void> = Promise.withResolvers();

  constructor(terms: Terms) {
    const { stream, marker } = terms;
    this.peer = stream.peer;
    this.identity = stream.identity;
    this.#terms = terms;
    this.#outlet = {
      send: (frame, onSent) => stream.sendOrFail(frame, onSent),
      control: (kind, number = 0, body) => stream.sendOrFail({ head: encodeControl(marker, kind, number, body), payload: [] }),
    };
    this.#sender = new Sender(terms, this.#outlet, () => this.#onMoved());
    this.#receiver = new Receiver(terms, this.#outlet, () => void stream.close());
    stream.onClosed = (reason) => this.#streamClosed(reason);
    stream.onFrames = (frames) => this.#received(frames);
  }

  get use(): TransportUse {
    const { provider, isEncrypted } = this.#terms;
    const fabricBytes = this.#sender.fabricBytes + this.#receiver.fabricBytes;
    const problem = this.#sender.problem ?? this.#receiver.problem;
    if (problem !== null) return { transport: "tcp", why: `fabric ${provider} failed: ${problem}`, fabricBytes };
    const cause = isHardware(provider) ? "both ends have an RDMA device" : "both ends ask for it";
    const secrecy = isEncrypted ? "AES-GCM" : provider === "shm" ? "in clear inside one machine" : "in clear on a private network";
    return { transport: `fabric ${provider}`, why: `${cause}; ${secrecy}`, fabricBytes };
  }

  get queuedBytes(): number {
    return this.#sender.waitingBytes + this.#terms.stream.queuedBytes;
  }

  get onFrames(): Connection["onFrames"] {
    return this.#onFrames ?? (() => {});
  }

  set onFrames(handler: Connection["onFrames"]) {
    this.#onFrames = handler;
    this.#route();
  }

  get onClosed(): Connection["onClosed"] {
    return this.#onClosed ?? (() => {});
  }

  set onClosed(handler: Connection["onClosed"]) {
    const isLate = this.#state === "closed" && this.#onClosed === null;
    this.#onClosed = handler;
    if (isLate) queueMicrotask(() => handler(this.#closeReason));
  }

  send(frame: Frame, onSent?: () => void): void {
    if (this.#state !== "open") throw new CfsError("UNREACHABLE", `the connection to ${this.peer} is closed`);
    if (this.queuedBytes > limits.queuedBytesMax)
      throw new CfsError("AGAIN", `${this.queuedBytes} bytes wait to be sent to ${this.peer}; wait for drained()`);
    this.#receiver.reportTaken();
    this.#sender.send(frame, onSent);
  }

  flush(): void {
    this.#terms.stream.flush();
  }

  async drained(): Promise<void> {
    while (this.#state !== "closed" && this.queuedBytes >= limits.queuedBytesLow)
      await (this.#sender.isEmpty ? this.#terms.stream.drained() : (this.#moved ??= Promise.withResolvers()).promise);
  }

  pause(): void {
    this.#isPaused = true;
    this.#route();
  }

  resume(): void {
    this.#isPaused = false;
    this.#route();
  }

  close(): Promise<void> {
    if (this.#state !== "open") return this.#closed.promise;
    this.#state = "closing";
    this.#terms.stream.cutSoon();
    this.#route();
    this.#onMoved();
    return this.#closed.promise;
  }

  /** Sets where received frames go. */
  #route(): void {
    const receiver = this.#receiver;
    const wasStopped = receiver.deliver === null;
    if (this.#state !== "open") receiver.deliver = (frames) => this.#discard(frames);
    else receiver.deliver = this.#isPaused ? null : this.#onFrames;
    if (wasStopped && receiver.deliver !== null) queueMicrotask(() => receiver.advance());
  }

  #discard(frames: readonly ReceivedFrame[]): void {
    for (const { payload } of frames) if (payload.length > 0) this.#terms.pool.release(payload);
  }

  #onMoved(): void {
    this.#moved?.resolve();
    this.#moved = null;
    if (this.#state === "closing" && this.#sender.isEmpty) this.#outlet.control("end");
  }

  #received(frames: readonly ReceivedFrame[]): void {
    let count = 0;
    try {
      for (const frame of frames) {
        const control = decodeControl(this.#terms.marker, frame.head);
        if (control === null) this.#receiver.onFrame(frame);
        else if (!this.#receiver.onControl(control, frame.payload)) this.#sender.onControl(control);
        count++;
      }
    } catch (cause) {
      if (!(cause instanceof CfsError)) throw cause;
      this.#discard(frames.slice(count));
      this.#receiver.close();
      return this.#terms.stream.fail(new CfsError(cause.code, `malformed data from ${this.peer}: ${cause.text}`, { cause }));
    }
    this.#receiver.advance();
  }

  #streamClosed(reason: CfsError | null): void {
    this.#state = "closed";
    this.#closeReason = reason;
    this.#receiver.close();
    this.#sender.close();
    this.#onMoved();
    this.#onClosed?.(reason);
    this.#closed.resolve();
  }
}
