/**
 * The connections of a session from one welcome of the coordinator on.
 *
 * Further lanes come and go (shard-routes.ts), unless the servers send no routes (fixed-lanes.ts).
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { QuotaNews } from "@cfs/namespace";
import type { ReceivedFrame } from "@cfs/rpc";
import type { Backlog } from "@cfs/vfs";
import type { Routes } from "../format/map-format.ts";
import { decodeServerMessage } from "../format/server-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import { encodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import { FixedLanes } from "./earlier/fixed-lanes.ts";
import { Lane } from "./lane.ts";
import { Lanes } from "./lanes.ts";
import type { SessionClientParts } from "./session-parts.ts";
import { addressOfShard, ShardRoutes } from "./shard-routes.ts";
import type { RouteEvents } from "./shard-routes.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/**
 * Leases count for so long after a question that the server answered; it keeps them for half a
 * second longer.
 */
export const leaseMs = 2_500;
/** A coordinator that is cut off from the other servers can wait for a commit without end. */
const welcomeMs = 10_000;

type Hello = Omit<ClientMessage & { readonly type: "hello" }, "epoch">;
export type Welcome = ServerMessage & { readonly type: "welcome" };
/** What the connections do not take themselves. */
export type SessionMessage = Exclude<
  ServerMessage,
  { readonly type: "welcome" | "backlog" | "quotas" | "askVersion" | "routes" | "summon" }
>;

export interface ConnectionEvents extends RouteEvents {
  /** Of the earlier welcomes; empty before the first. */
  readonly clusterId: string;
  onMessage(lane: Lane, message: SessionMessage, payload: Uint8Array): void;
  /** The session has all lanes that it needs to go on. */
  onOpen(lanes: Lanes, welcome: Welcome): void;
  /** The commands that a server may still need. */
  unsettled(): readonly UnsettledCommand[];
  onQuotas(news: QuotaNews): void;
  onEnded(reason: CfsError): void;
}

export class Connections {
  readonly #parts: SessionClientParts;
  readonly #hello: () => Hello;
  readonly #events: ConnectionEvents;
  /** With what ends the wait for each welcome. */
  readonly #lanes = new Map<Lane, (reason: CfsError) => void>();
  /** The newest that any lane has brought. */
  #newest: Routes | null = null;
  /** Null with fixed lanes, and before `onOpen`. */
  routes: ShardRoutes | null = null;
  readonly #stop = new AbortController();
  readonly #ended: PromiseWithResolvers<CfsError> = Promise.withResolvers();
  #closing: Promise<unknown> = Promise.resolve();
  #onPong: (() => void) | null = null;
  /** Null unless a server has named one. */
  backlog: Backlog | null = null;
  /** The coordinator has welcomed the mount, or its epoch has ended before it could answer. */
  mayHaveSession = false;

  constructor(parts: SessionClientParts, hello: () => Hello, events: ConnectionEvents) {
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
    const [{ map, placement, isSuspended }, routes] = [welcome, this.#newest];
    const { used, clusterId } = this.#events;
    // The inode numbers that programs still use would mean other files there.
    if (clusterId !== "" && welcome.clusterId !== clusterId)
      throw new CfsError("KEY_REJECTED", "the server at this address has another file system now; unmount, and mount again");
    this.mayHaveSession = true;
    // Neither fixed lanes nor an earlier process have kept track.
    if (routes === null || (this.#hello().isReturning && used.size === 0))
      for (let shard = 0; shard < placement.shardCount; shard++) used.add(shard);
    // Only its shard knows whether a command of a suspended session is late.
    const needed = isSuspended ? [...used].filter((shard) => map.dark?.includes(shard) !== true) : [];
    const addresses = map.others.filter((address) => routes === null || needed.some((shard) => addressOfShard(routes, shard) === address));
    const others = await Promise.all(addresses.map(async (address) => (await this.#greet(map.epoch, address))[0]));
    while ([first, ...others].some((lane) => this.#isOld(lane))) await this.#pingAll();
    if (this.#stop.signal.aborted) return;
    const lanes = routes === null ? new FixedLanes(first, others, map) : new Lanes(map);
    const isBlocked = !lanes.dark.isEmpty && lanes.dark.block(this.#events.unsettled(), isSuspended);
    if (routes !== null && !isBlocked) {
      this.#route(
        lanes,
        routes,
        new Map([[routes.coordinator, first], ...addresses.map((address, at) => [address, others[at] as Lane] as const)]),
      );
      if (this.#newest?.map.epoch !== map.epoch || needed.some((shard) => lanes.of(shard) === null))
        throw new CfsError("AGAIN", "a shard is moving to another server");
    }
    if (!isBlocked) return this.#events.onOpen(lanes, welcome);
    // The coordinator ends the connection.
    lanes.send(first, { type: "standBy" }, "none");
    await waitAtMost(this.#parts.clock, leaseMs, this.#ended.promise);
    throw new CfsError("UNREACHABLE", "a change of this mount waits for a shard that lacks a majority");
  }

  #route(lanes: Lanes, routes: Routes, open: Map<string, Lane>): void {
    const parts = {
      lanes,
      events: this.#events,
      clock: this.#parts.clock,
      signal: this.#stop.signal,
      join: async (address: string) => (await this.#greet(this.#newest?.map.epoch ?? 0, address))[0],
      endLane: (lane: Lane, reason: CfsError) => this.endLane(lane, reason),
      endAll: (reason: CfsError) => this.end(reason),
    };
    this.routes = new ShardRoutes(parts, routes, open, Number.parseInt(this.#hello().clientId.slice(-6), 16));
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
    this.#onPong = () => ([...this.#lanes.keys()].every(({ answeredMs }) => (answeredMs ?? 0) >= sentMs) ? resolve() : undefined);
    for (const { frames } of this.#lanes.keys()) frames.send({ head: encodeClientMessage({ type: "ping", sentMs }), payload: [] });
    // A node without a licence drops the ping.
    return waitAtMost(this.#parts.clock, leaseMs, promise).then(() => void (this.#onPong = null));
  }

  async #greet(epoch: number, address?: string): Promise<readonly [Lane, Welcome]> {
    const { signal } = this.#stop;
    signal.throwIfAborted();
    const isJoining = this.routes !== null;
    const connection = await this.#parts.connect(AbortSignal.any([signal]), address);
    const lane = new Lane(this.#parts, connection);
    const { promise, resolve } = Promise.withResolvers<Welcome | CfsError>();
    const helloMs = this.#parts.machineClock.monotonicMs();
    const welcomed = (welcome: Welcome): void => {
      lane.durableSeq = welcome.seq;
      lane.applied = welcome.applied;
      const nowMs = this.#parts.machineClock.monotonicMs();
      lane.answeredMs = isJoining ? nowMs : helloMs;
      if (epoch === 0) lane.leasedMs = helloMs;
      // The server needs one ping before the writes can delay the others (server/pongs.ts).
      if (isJoining) lane.frames.send({ head: encodeClientMessage({ type: "ping", sentMs: Math.floor(nowMs) }), payload: [] });
      resolve(welcome);
    };
    this.#lanes.set(lane, resolve);
    connection.onClosed = (reason) => {
      this.mayHaveSession ||= reason === null && !signal.aborted;
      this.endLane(lane, reason ?? new CfsError("UNREACHABLE", "the server closed the connection"));
    };
    connection.onFrames = (frames) => {
      try {
        for (const frame of frames) this.#receive(lane, frame, welcomed);
      } catch (reason) {
        this.#parts.logger.error("the server sent an unknown message", { reason: CfsError.from(reason).message });
        this.end(CfsError.from(reason));
      }
    };
    if (signal.aborted) this.#closeLane(lane, CfsError.from(signal.reason));
    const kind = { isSupervised: this.#parts.handOver !== undefined, tellsVersion: this.#parts.programVersion !== undefined };
    const abilities = { knowsRoutes: true, sharesWork: true };
    lane.frames.send({ head: encodeClientMessage({ ...this.#hello(), ...kind, ...abilities, isJoining, epoch }), payload: [] });
    const giveUp = (): void => this.endLane(lane, new CfsError("TIMED_OUT", `${connection.peer} does not answer the hello`));
    const cancel = epoch === 0 && this.#hello().isReturning ? this.#parts.clock.after(welcomeMs, giveUp) : null;
    const answer = await promise;
    cancel?.();
    if (answer instanceof CfsError) throw answer;
    return [lane, answer];
  }

  #receive(lane: Lane, { head, payload }: ReceivedFrame, welcomed: (welcome: Welcome) => void): void {
    if (this.#stop.signal.aborted || lane.isEnded) return payload.length > 0 ? this.#parts.give(payload) : undefined;
    const message = decodeServerMessage(head);
    if (message.type === "welcome") return welcomed(message);
    if (message.type === "routes") return this.#takeRoutes(lane, message);
    if (message.type === "summon") return message.shards.forEach((shard) => this.routes?.need(shard));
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
      lane.leasedMs = Math.max(lane.leasedMs, message.sentMs);
      this.#onPong?.();
    }
    this.#events.onMessage(lane, message, payload);
  }

  #takeRoutes(lane: Lane, routes: Routes): void {
    lane.told = { epoch: routes.map.epoch, served: new Set(routes.served) };
    if (routes.map.epoch > (this.#newest?.map.epoch ?? 0)) this.#newest = routes;
    this.routes?.follow(routes);
  }

  /** NOT_FOUND: a server has said that the session is suspended or has ended. */
  endLane(lane: Lane, reason: CfsError): void {
    if (lane.isEnded) return;
    // The mount may know a single server by another address than the routes have.
    if (this.routes?.isSpread !== true || this.#events.isFixed() || reason.code === "NOT_FOUND") return this.end(reason);
    if (reason.code === "TIMED_OUT") this.#parts.logger.info("closing the connection to a silent server", { reason: reason.text });
    this.#closeLane(lane, reason);
    this.routes.ended(lane);
  }

  #closeLane(lane: Lane, reason: CfsError): void {
    lane.end();
    this.#lanes.get(lane)?.(reason);
    this.#lanes.delete(lane);
    this.#closing = Promise.allSettled([this.#closing, lane.connection.close()]).then(() => undefined);
  }

  end(reason: CfsError): void {
    if (this.#stop.signal.aborted) return;
    for (const lane of this.#lanes.keys()) lane.end();
    this.#stop.abort(reason);
    for (const lane of this.#lanes.keys()) this.#closeLane(lane, reason);
    this.#ended.resolve(reason);
    this.#events.onEnded(reason);
  }

  async close(): Promise<void> {
    this.end(new CfsError("INTERRUPTED", "the mount is closing"));
    await this.#closing;
  }
}
