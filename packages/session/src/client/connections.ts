/**
 * The connections of a session in one epoch: first to the coordinator, whose welcome has the shard
 * map, and then to all other servers of that map.
 *
 * Invariant: they end together. So a mount never listens to servers of two epochs.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { QuotaNews } from "@cfs/namespace";
import type { ReceivedFrame } from "@cfs/rpc";
import type { Backlog } from "@cfs/vfs";
import { decodeServerMessage } from "../format/server-format.ts";
import { encodeClientMessage } from "../format/session-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import { Lane, Lanes } from "./lanes.ts";
import type { SessionClientParts } from "./session-parts.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/**
 * Leases count for so long after a question that the server answered; it keeps them for half a
 * second longer.
 */
export const leaseMs = 2_500;

type Hello = Omit<ClientMessage & { readonly type: "hello" }, "epoch">;
export type Welcome = ServerMessage & { readonly type: "welcome" };
/** What the connections do not take themselves. */
export type SessionMessage = Exclude<ServerMessage, { readonly type: "welcome" | "backlog" | "quotas" | "askVersion" }>;

export interface ConnectionEvents {
  onMessage(lane: Lane, message: SessionMessage, payload: Uint8Array): void;
  /** All servers have welcomed the mount. */
  onOpen(lanes: Lanes, welcome: Welcome): void;
  /** The commands that a server may still need. */
  unsettled(): readonly UnsettledCommand[];
  onQuotas(news: QuotaNews): void;
  onEnded(reason: CfsError): void;
}

export class Connections {
  readonly #parts: SessionClientParts;
  readonly #hello: Hello;
  readonly #events: ConnectionEvents;
  readonly #lanes: Lane[] = [];
  readonly #stop = new AbortController();
  readonly #ended: PromiseWithResolvers<CfsError> = Promise.withResolvers();
  #closing: Promise<unknown> = Promise.resolve();
  #onPong: (() => void) | null = null;
  /** Null unless a server has named one. */
  backlog: Backlog | null = null;
  /** The coordinator has welcomed the mount, or its epoch has ended before it could answer. */
  mayHaveSession = false;

  constructor(parts: SessionClientParts, hello: Hello, events: ConnectionEvents) {
    this.#parts = parts;
    this.#hello = hello;
    this.#events = events;
  }

  /** Resolves after `onOpen`, or throws why the connections have ended. */
  async open(): Promise<void> {
    await Promise.race([this.#ended.promise, this.#greetAll().catch((reason: unknown) => this.end(CfsError.from(reason)))]);
    this.#stop.signal.throwIfAborted();
  }

  async #greetAll(): Promise<void> {
    const [first, welcome] = await this.#greet(0);
    const { map } = welcome;
    this.mayHaveSession = true;
    const others = await Promise.all(map.others.map(async (address) => (await this.#greet(map.epoch, address))[0]));
    while (this.#lanes.some((lane) => this.#isOld(lane))) await this.#pingAll();
    if (this.#stop.signal.aborted) return;
    const lanes = new Lanes(first, others, map);
    if (lanes.dark.isEmpty || !lanes.dark.block(this.#events.unsettled(), welcome.isSuspended)) return this.#events.onOpen(lanes, welcome);
    // The coordinator ends the connection.
    lanes.send(first, { type: "standBy" }, "none");
    await waitAtMost(this.#parts.clock, leaseMs, this.#ended.promise);
    throw new CfsError("UNREACHABLE", "a change of this mount waits for a shard that lacks a majority");
  }

  /**
   * A welcome may have been on its way for long, and the server may have ended the leases since.
   */
  #isOld({ answeredMs }: Lane): boolean {
    return this.#parts.machineClock.monotonicMs() - (answeredMs ?? 0) > leaseMs / 2;
  }

  #pingAll(): Promise<void> {
    this.#stop.signal.throwIfAborted();
    const sentMs = Math.floor(this.#parts.machineClock.monotonicMs());
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onPong = () => (this.#lanes.every(({ answeredMs }) => (answeredMs ?? 0) >= sentMs) ? resolve() : undefined);
    for (const { frames } of this.#lanes) frames.send({ head: encodeClientMessage({ type: "ping", sentMs }), payload: [] });
    return promise.finally(() => (this.#onPong = null));
  }

  async #greet(epoch: number, address?: string): Promise<readonly [Lane, Welcome]> {
    const { signal } = this.#stop;
    const connection = await this.#parts.connect(AbortSignal.any([signal]), address);
    const lane = new Lane(this.#parts, connection);
    const { promise, resolve } = Promise.withResolvers<Welcome>();
    const helloMs = this.#parts.machineClock.monotonicMs();
    const welcomed = (welcome: Welcome): void => {
      lane.durableSeq = welcome.seq;
      lane.applied = welcome.applied;
      lane.answeredMs = helloMs;
      resolve(welcome);
    };
    connection.onClosed = (reason) => {
      this.mayHaveSession ||= reason === null && !signal.aborted;
      this.end(reason ?? new CfsError("UNREACHABLE", "the server closed the connection"));
    };
    connection.onFrames = (frames) => {
      try {
        for (const frame of frames) this.#receive(lane, frame, welcomed);
      } catch (reason) {
        this.#parts.logger.error("the server sent an unknown message", { reason: CfsError.from(reason).message });
        this.end(CfsError.from(reason));
      }
    };
    if (signal.aborted) await connection.close();
    signal.throwIfAborted();
    this.#lanes.push(lane);
    const kind = { isSupervised: this.#parts.handOver !== undefined, tellsVersion: this.#parts.programVersion !== undefined };
    lane.frames.send({ head: encodeClientMessage({ ...this.#hello, ...kind, epoch }), payload: [] });
    return [lane, await promise];
  }

  #receive(lane: Lane, { head, payload }: ReceivedFrame, welcomed: (welcome: Welcome) => void): void {
    if (this.#stop.signal.aborted) return payload.length > 0 ? this.#parts.give(payload) : undefined;
    const message = decodeServerMessage(head);
    if (message.type === "welcome") return welcomed(message);
    if (message.type === "backlog") return void (this.backlog = message);
    if (message.type === "quotas") return this.#events.onQuotas(message);
    if (message.type === "askVersion")
      return lane.frames.send({
        head: encodeClientMessage({ type: "version", version: this.#parts.programVersion ?? "unknown" }),
        payload: [],
      });
    if (message.type === "pong") {
      // The server estimates this clock for pongs of its own, and begins anew on each connection.
      if (message.sentMs > this.#parts.machineClock.monotonicMs())
        return this.end(new CfsError("AGAIN", "the clock of this machine has fallen behind that of the server"));
      lane.answeredMs = Math.max(lane.answeredMs ?? 0, message.sentMs);
      this.#onPong?.();
    }
    this.#events.onMessage(lane, message, payload);
  }

  end(reason: CfsError): void {
    if (this.#stop.signal.aborted) return;
    for (const lane of this.#lanes) lane.end();
    this.#stop.abort(reason);
    this.#closing = Promise.allSettled(this.#lanes.map(({ connection }) => connection.close()));
    this.#ended.resolve(reason);
    this.#events.onEnded(reason);
  }

  async close(): Promise<void> {
    this.end(new CfsError("INTERRUPTED", "the mount is closing"));
    await this.#closing;
  }
}
