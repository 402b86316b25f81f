/**
 * The order of a session over several servers.
 *
 * Each server keeps the order of what it receives. Between servers the mount keeps it: a frame
 * waits here until the commands that it depends on are durable on the other lanes. Frames never
 * overtake each other, except those of the order "none", and requests that need no order. A shard
 * without a lane counts as a slow server: only the frames that depend on it wait.
 */
import { currentSpan, Fifo, shardKeyCount, withTrace } from "@cfs/core";
import type { FileLock, GrantedLease, InodeNumber, ReleaseDetails } from "@cfs/core";
import type { Frame } from "@cfs/rpc";
import { splitLists } from "../format/long-lists.ts";
import type { ShardMap } from "../format/map-format.ts";
import { isUnordered } from "../format/quota-format.ts";
import { placeOf } from "../format/request-place.ts";
import { encodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage, Request } from "../format/session-format.ts";
import { DarkShards, isDispensable } from "./dark-shards.ts";
import type { Lane, Order, Ordered } from "./lane.ts";
import type { Packable } from "./packed-group.ts";
import { tracedFrame } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

export type ClaimFlags = Pick<ClientMessage & { readonly type: "claim" }, "isResuming" | "hasLate">;

/** Opens and ends lanes. */
export interface Router {
  /** The shard needs a lane and a claim. Neither comes inside this call. */
  need(shard: number): void;
}

interface SentAt {
  readonly lane: Lane;
  readonly seq: number;
}

/** So many leases or files fit into one frame, with space to spare. */
const listLengthMax = 32_768;

export class Lanes {
  list: readonly Lane[] = [];
  readonly dark: DarkShards;
  router: Router = { need: () => undefined };
  #byShard: readonly (Lane | null)[] = [];
  /** By rank. */
  readonly #held: Fifo<Ordered> = new Fifo();
  /** Their turn has come, and their shards have no lane. None has the order "all". */
  #aside: Ordered[] = [];
  #rank = 0;
  /** Messages `closed` that still wait here. */
  #heldCloses = 0;
  /** By shard: the last command that uses it. That one has waited for those of other lanes. */
  readonly #lastUses: Map<number, SentAt> = new Map();
  /** The last command that may change any shard. */
  #crossing: SentAt | null = null;
  /** Nothing behind the answer to this flush leaves before `goOn`. */
  #holdId: number | null = null;
  #isHolding = false;

  /** It has no lane before `route`. */
  constructor(map: Pick<ShardMap, "servers" | "dark">) {
    this.dark = new DarkShards(map);
  }

  /** The leases count from the newest answer, because a suspension waits for those of all nodes. */
  get leasedMs(): number {
    return Math.max(...this.list.map(({ leasedMs }) => leasedMs));
  }

  /** That of the coordinator. */
  get first(): Lane | null {
    return this.of(0);
  }

  /** `place`: an inode, a slot or a shard. */
  shardOf(place: number): number {
    return (place % shardKeyCount) % this.#byShard.length;
  }

  of(place: number): Lane | null {
    return this.#byShard[this.shardOf(place)] ?? null;
  }

  /** The coordinator answers for dark shards. */
  ofLock({ ino }: Pick<FileLock, "kind" | "ino">): Lane | null {
    return this.dark.has(ino) ? this.first : this.of(ino);
  }

  ofRequest(request: Request): Lane | null {
    return request.kind === "lock" ? this.ofLock(request.lock) : this.of(placeOf(request));
  }

  /** Null until the claim of the shard is on its way. That claim will say all that has changed. */
  #claiming(place: number): Lane | null {
    const lane = this.of(place);
    if (lane !== null) lane.idleCount = 0;
    if ((lane?.shards.get(this.shardOf(place)) ?? "unclaimed") !== "unclaimed") return lane;
    this.router.need(this.shardOf(place));
    return null;
  }

  /** False while the request has to wait in the mount. */
  takes(request: Request): boolean {
    // It would pass the claim, which then ends the new range lease.
    if (request.kind === "range" && (this.of(request.ino)?.openClaims ?? 0) > 0) return false;
    const place = request.kind === "snapshots" && this.dark.has(request.ino) ? request.ino : placeOf(request);
    return this.#claiming(place)?.shards.get(this.shardOf(place)) === "claimed" && !this.dark.has(place);
  }

  /** The command is durable, or was given up. */
  isSettled(command: UnsettledCommand): boolean {
    return command.isDurable === true || (this.dark.has(command.slot) && isDispensable(command));
  }

  request(id: number, request: Request): void {
    if (request.kind === "lock" && (this.#claiming(request.lock.ino) === null || this.dark.has(request.lock.ino))) return;
    const [lane, message] = [this.ofRequest(request), { type: "request", id, request } as const];
    // The orders for a batch of segments leave together and behind its fragments. Then each node
    // stores its fragments with one write.
    if (request.kind === "allot" || request.kind === "store") lane?.frames.send(frameOf(message), true);
    else this.send(lane, message, orderOf(request));
  }

  /** For a request that no earlier command can affect. */
  requestAhead(id: number, request: Request): void {
    this.ofRequest(request)?.frames.sendAhead(frameOf({ type: "request", id, request }));
  }

  /**
   * The server reaps the file if it has no name. A program may open it again and unlink it through
   * another server, so frames of the order "all" wait until this server has confirmed the close.
   */
  closed(ino: InodeNumber): void {
    this.#claiming(ino);
    if (this.dark.has(ino)) return;
    this.#heldCloses++;
    this.#held.push({
      rank: ++this.#rank,
      to: this.shardOf(ino),
      frame: frameOf({ type: "closed", ino }),
      order: "crossing",
      isClose: true,
    });
    this.advance();
  }

  /** The frame leaves with the command that makes the inode, or with the release that follows. */
  keep(leases: readonly GrantedLease[]): void {
    const [lane, frame] = [this.#claiming(leases[0]?.key ?? 0), frameOf({ type: "keep", leases })];
    if (lane === null) return;
    if (this.#held.length === 0) lane.writes.pass(frame, true);
    else this.#held.push({ rank: ++this.#rank, to: lane, frame, order: "crossing" });
  }

  /** It passes no claim, and no close of a file that it names as open. */
  release(lease: GrantedLease, openFiles: readonly InodeNumber[], details: ReleaseDetails): void {
    const lane = this.#claiming(lease.key);
    if (lane === null) return;
    const { kept, isAhead, along = [] } = details;
    const keys = [lease, ...along].map(({ key }) => key);
    const passesClose = openFiles.length > 0 && lane.openCloses.length + this.#heldCloses > 0;
    const isShort = kept.length + openFiles.length <= listLengthMax;
    if (isAhead && isShort && !passesClose && lane.openClaims === 0 && keys.every((key) => lane.releases.mayPass(key)))
      return lane.frames.sendAhead(frameOf({ type: "release", lease, openFiles, details }));
    for (let at = 0; at < kept.length; at += listLengthMax) this.keep(kept.slice(at, at + listLengthMax));
    lane.releases.sentInOrder(keys);
    this.send(lane, { type: "release", lease, openFiles, details: { ...details, kept: [], isAhead: false } }, "all");
  }

  /** Answers a flush when `ready` has resolved and all commands up to then are durable. */
  async flush({ id, holds }: { readonly id: number; readonly holds: boolean }, ready: () => Promise<boolean>): Promise<void> {
    const { first } = this;
    this.#holdId = holds ? id : null;
    if (!(await ready()) || first === null || first.isEnded) return;
    this.#held.push({ rank: ++this.#rank, to: first, frame: frameOf({ type: "flushed", id }), order: "all", flushId: id });
    this.advance();
  }

  goOn(): void {
    [this.#holdId, this.#isHolding] = [null, false];
    this.advance();
  }

  confirmClose(lane: Lane): void {
    lane.openCloses.shift();
    this.advance();
  }

  /** `to`: a lane, or a shard. */
  send(to: Lane | number | null, message: ClientMessage, order: Order): void {
    if (to === null || (typeof to !== "number" && to.isEnded)) return;
    for (const part of message.type === "claim" || message.type === "release" ? splitLists(message) : [message]) {
      if (order === "none" && typeof to !== "number") to.frames.send(frameOf(part));
      else this.#add({ rank: ++this.#rank, to, frame: frameOf(part), order });
    }
  }

  command(command: UnsettledCommand, packable: Packable | null = null): void {
    const { frame: plain, slot, isCrossing, span } = command;
    this.#claiming(slot);
    if (this.dark.has(slot) || this.isSettled(command)) return;
    const frame = span === undefined ? plain : tracedFrame(plain, span);
    this.#add({ rank: ++this.#rank, to: this.shardOf(slot), frame, order: isCrossing ? "all" : "crossing", command, packable });
  }

  #add(item: Ordered): void {
    if (this.#held.length === 0 && this.#mayGo(item)) return this.#go(item);
    this.#held.push(item);
    if (this.#held.length === 1) this.hurry();
  }

  #laneOf({ to }: Ordered): Lane | null {
    return typeof to === "number" ? (this.#byShard[to] ?? null) : to;
  }

  #mayGo(item: Ordered): boolean {
    if (this.#isHolding) return false;
    const [lane, crossing] = [this.#laneOf(item), this.#crossing];
    const { order, command } = item;
    if (!isBehind(lane, crossing) || this.#isAnyOpenUpTo(command?.afterSeq ?? 0)) return false;
    if (order !== "all" && command !== undefined) return isBehind(lane, this.#lastUses.get(this.shardOf(command.slot)));
    if (order !== "all") return this.list.every((other) => other === lane || other.durableSeq >= other.crossingSeq);
    if (lane === null || this.#aside.length > 0 || this.list.some((other) => other !== lane && other.openCloses.length > 0)) return false;
    if (command?.shards !== undefined) return command.shards.every((shard) => isBehind(lane, this.#lastUses.get(shard)));
    return this.list.every((other) => other === lane || other.durableSeq >= other.sentSeq);
  }

  /** The own lane counts too: two shards of one server lose their last entries independently. */
  #isAnyOpenUpTo(seq: number): boolean {
    if (seq === 0) return false;
    const isEarlier = (item?: Ordered): boolean => (item?.command?.seq ?? Infinity) <= seq;
    return this.#aside.some(isEarlier) || this.list.some(({ durableSeq, underWay }) => durableSeq < seq && isEarlier(underWay.first));
  }

  #noteUses(lane: Lane, { seq, slot, isCrossing, shards }: UnsettledCommand): void {
    const use = { lane, seq };
    if (isCrossing) lane.crossingSeq = seq;
    if (shards !== undefined) for (const shard of shards) this.#lastUses.set(shard, use);
    else if (isCrossing) this.#crossing = use;
    else this.#lastUses.set(this.shardOf(slot), use);
  }

  #go(item: Ordered): void {
    const [lane, { to, frame, command, packable = null }] = [this.#laneOf(item), item];
    if (lane === null) return void this.#aside.push(item);
    if (frame === null) return;
    const state = typeof to !== "number" ? "claimed" : lane.shards.get(to);
    if (state === undefined) lane.shards.set(to as number, "unclaimed");
    if (item.isClose === true) {
      this.#heldCloses--;
      lane.openCloses.push(item);
    }
    this.#isHolding = item.flushId === this.#holdId;
    if (command === undefined) return lane.writes.pass(frame, false);
    const afterSeq = lane.sentSeq;
    lane.sentSeq = command.seq;
    lane.underWay.push(item);
    this.#noteUses(lane, command);
    // Packing needs requests, which wait for the claim, which waits for this command.
    if (packable === null || state !== "claimed") lane.writes.pass(frame, true);
    else lane.writes.add(command.seq, frame, packable, afterSeq);
  }

  /** Takes back what the lane had under way. Its shards have no lane until `route`. */
  remove(lane: Lane): void {
    if (this.#crossing?.lane === lane) this.#crossing = null;
    for (const [shard, use] of this.#lastUses) if (use.lane === lane) this.#lastUses.delete(shard);
    this.list = this.list.filter((other) => other !== lane);
    this.#byShard = this.#byShard.map((other) => (other === lane ? null : other));
    // A close must not come twice. The next hello stops it, if it is still on its way.
    const closes = lane.openCloses.takeAll().map((item) => ({ ...item, frame: null, isClose: false }));
    this.#putBack([...lane.underWay.takeAll().map((item) => ({ ...item, packable: null })), ...closes]);
  }

  #putBack(items: readonly Ordered[]): void {
    const all = [...items, ...this.#aside, ...this.#held.takeAll()].filter(({ to }) => typeof to === "number" || !to.isEnded);
    this.#aside = [];
    this.#held.unshift(all.sort((one, other) => one.rank - other.rank));
  }

  /** A server takes rising numbers only. These lanes are beyond a command that they would get. */
  overtaking(byShard: readonly (Lane | null)[]): Set<Lane> {
    const found = new Set<Lane>();
    for (const { to, command } of [...this.#aside, ...this.#held]) {
      const lane = typeof to === "number" ? byShard[to] : null;
      if (lane && command !== undefined && command.seq <= lane.sentSeq) found.add(lane);
    }
    return found;
  }

  route(list: readonly Lane[], byShard: readonly (Lane | null)[]): void {
    // Only the next hello tells the coordinator that the mount holds nothing back any more.
    if (this.first === null && byShard[0] !== null) [this.#holdId, this.#isHolding] = [null, false];
    [this.list, this.#byShard] = [list, byShard];
    if (this.#aside.length > 0) this.#putBack([]);
    this.advance();
  }

  get isWaiting(): boolean {
    return this.#held.length + this.#aside.length > 0;
  }

  /** The order cannot go on before some shard has a lane. */
  get lacksLane(): boolean {
    const { first } = this.#held;
    return this.#aside.length > 0 || (first !== undefined && this.#laneOf(first) === null);
  }

  /** Of the oldest frame here that other mounts may wait for, such as a release. 0: none. */
  get owedRank(): number {
    for (const { to, order, rank } of this.#held) if (typeof to !== "number" && order === "all") return rank;
    return 0;
  }

  /** A lane has made progress: sends what has waited for that. */
  advance(): void {
    if (this.#held.length === 0) return;
    for (let next = this.#held.first; next !== undefined && this.#mayGo(next); next = this.#held.first) {
      this.#held.shift();
      this.#go(next);
    }
    this.hurry();
  }

  hurry(): void {
    for (const { writes, frames } of this.list) {
      writes.hurry();
      frames.hurry();
    }
  }
}

/** Whether a frame that leaves on this lane now takes effect after that command. */
function isBehind(lane: Lane | null, earlier: SentAt | null | undefined): boolean {
  return !earlier || earlier.lane === lane || earlier.lane.durableSeq >= earlier.seq;
}

function frameOf(message: ClientMessage): Frame {
  return { head: withTrace(encodeClientMessage(message), message.type === "request" ? currentSpan()?.context : null), payload: [] };
}

/** The vfs knows that no command on its way has changed what it asks for. */
export function isHeld(request: Request): boolean {
  if (request.kind === "range" || request.kind === "collect") return true;
  if (isUnordered(request) || request.kind === "firstPages" || request.kind === "blockNames") return true;
  return (
    request.kind === "view" || request.kind === "snapshots" || ("lease" in request && request.lease !== "read" && request.lease !== "write")
  );
}

function orderOf(request: Request): Order {
  if (request.kind === "lock" || request.kind === "statistics" || request.kind === "trash" || request.kind === "releaseRange") return "all";
  return request.kind === "names" || request.kind === "watch" || request.kind === "grant" || isHeld(request) ? "none" : "crossing";
}
