/**
 * The order of a session over several servers. A lane is the connection to one of them.
 *
 * Each server keeps the order of what it receives. Between servers the mount keeps it: a frame
 * waits here until the commands that it depends on are durable on the other lanes. Frames never
 * overtake each other, except those of the order "none", and requests that need no order. With one
 * lane nothing waits.
 */
import { currentSpan, Fifo, shardKeyCount, withTrace } from "@cfs/core";
import type { FileLock, GrantedLease, InodeNumber, ReleaseDetails } from "@cfs/core";
import type { Claim } from "@cfs/vfs";
import type { Connection, Frame } from "@cfs/rpc";
import type { LockMessage } from "../format/lease-format.ts";
import { splitLists } from "../format/long-lists.ts";
import type { ShardMap } from "../format/map-format.ts";
import { isUnordered } from "../format/quota-format.ts";
import { encodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage, Request } from "../format/session-format.ts";
import { DarkShards, isDispensable } from "./dark-shards.ts";
import { OutgoingFrames } from "./outgoing-frames.ts";
import type { OutgoingFramesParts } from "./outgoing-frames.ts";
import { PackedWrites } from "./packed-writes.ts";
import type { Packable } from "./packed-writes.ts";
import { PassingReleases } from "./passing-releases.ts";
import { tracedFrame } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/** Which earlier commands of other lanes a frame waits for. */
export type Order = "none" | "crossing" | "all";

export type ClaimFlags = Pick<ClientMessage & { readonly type: "claim" }, "isResuming" | "hasLate">;

/** So many leases or files fit into one frame, with space to spare. */
const listLengthMax = 32_768;

export class Lane {
  readonly connection: Connection;
  readonly frames: OutgoingFrames;
  /** Frames that keep their order pass it on their way to `frames`. */
  readonly writes: PackedWrites;
  /** The last command that was sent here. */
  sentSeq = 0;
  /** The commands of this lane up to this one are durable. */
  durableSeq = 0;
  /** From the welcome: the last command that each shard of this server had applied. */
  applied: readonly { readonly shard: number; readonly seq: number }[] = [];
  /** The server has answered what was sent at this time; null before its welcome. */
  answeredMs: number | null = null;
  /**
   * Claims that the server has not answered. It takes back all leases that a claim does not name,
   * so the leases in replies are void until then.
   */
  openClaims = 0;
  /** Messages `closed` that were sent here, and that the server has not confirmed. */
  openCloses = 0;
  /** Those that still wait in the mount. */
  heldCloses = 0;
  readonly releases: PassingReleases = new PassingReleases();

  constructor(parts: OutgoingFramesParts, connection: Connection) {
    this.connection = connection;
    this.frames = new OutgoingFrames(parts, connection);
    this.writes = new PackedWrites(parts, this.frames);
  }

  end(): void {
    this.writes.end();
    this.frames.end();
  }
}

interface Held {
  readonly lane: Lane;
  readonly frame: Frame;
  readonly order: Order;
  /** 0 for a frame that is no command. */
  readonly seq: number;
  readonly packable: Packable | null;
  readonly isClose?: true;
  /** Of the flush that it answers. */
  readonly flushId?: number;
}

export class Lanes {
  /** The lane of the coordinator is the first. */
  readonly list: readonly Lane[];
  readonly first: Lane;
  readonly dark: DarkShards;
  readonly #byShard: readonly Lane[];
  readonly #held: Fifo<Held> = new Fifo();
  /** The last command that may change shards of other lanes. */
  #crossing: { readonly lane: Lane; readonly seq: number };
  /** Nothing behind the answer to this flush leaves before `goOn`. */
  #holdId: number | null = null;
  #isHolding = false;

  constructor(first: Lane, others: readonly Lane[], map: Pick<ShardMap, "servers" | "dark">) {
    this.dark = new DarkShards(map);
    this.first = first;
    this.list = [first, ...others];
    this.#byShard = others.length === 0 ? [first] : map.servers.map((server) => this.list[server] as Lane);
    this.#crossing = { lane: first, seq: 0 };
  }

  /** `place`: an inode, a slot or a shard. */
  of(place: number): Lane {
    return this.#byShard[(place % shardKeyCount) % this.#byShard.length] as Lane;
  }

  /** The coordinator has all fcntl locks, because it must see every wait to find a deadlock. */
  ofLock({ kind, ino }: Pick<FileLock, "kind" | "ino">): Lane {
    return kind === "range" ? this.first : this.of(ino);
  }

  ofRequest(request: Request): Lane {
    return request.kind === "lock" ? this.ofLock(request.lock) : this.of(placeOf(request));
  }

  /** The request has to wait for a later epoch. */
  needsDark(request: Request): boolean {
    // One dark directory must not hold up the others. No server gives its page.
    if (request.kind === "firstPages") return false;
    return !this.dark.isEmpty && this.dark.has(request.kind === "snapshots" ? request.ino : placeOf(request));
  }

  /** The command is durable, or was given up. */
  isSettled(command: UnsettledCommand): boolean {
    return this.dark.has(command.slot) ? isDispensable(command) : command.seq <= this.of(command.slot).durableSeq;
  }

  request(id: number, request: Request): void {
    if (this.needsDark(request)) return;
    const [lane, message] = [this.ofRequest(request), { type: "request", id, request } as const];
    // The orders for a batch of segments leave together and behind its fragments. Then each node
    // stores its fragments with one write.
    if (request.kind === "allot" || request.kind === "store") lane.frames.send(frameOf(message), true);
    else this.send(lane, message, orderOf(request));
  }

  /** For a request that no earlier command can affect. */
  requestAhead(id: number, request: Request): void {
    this.ofRequest(request).frames.sendAhead(frameOf({ type: "request", id, request }));
  }

  /** Tells each server what the mount has there. Others get the rest, and must see all changes. */
  claim({ leases, openFiles }: Claim, locks: readonly LockMessage[], flags: ClaimFlags = {}): void {
    for (const lane of this.list) {
      lane.openClaims++;
      const own = {
        leases: leases.filter(({ key }) => this.of(key) === lane && !this.dark.has(key)),
        openFiles: openFiles.filter((ino) => this.of(ino) === lane && !this.dark.has(ino)),
        locks: locks.filter((lock) => this.ofLock(lock) === lane && !this.dark.has(lock.ino)),
      };
      this.send(lane, { type: "claim", ...own, ...flags }, "all");
    }
  }

  /**
   * The server reaps the file if it has no name. A program may open it again and unlink it through
   * another server, so frames of the order "all" wait until this server has confirmed the close.
   */
  closed(ino: InodeNumber): void {
    if (this.dark.has(ino)) return;
    const frame = { head: encodeClientMessage({ type: "closed", ino }), payload: [] };
    this.of(ino).heldCloses++;
    this.#held.push({ lane: this.of(ino), frame, order: "crossing", seq: 0, packable: null, isClose: true });
    this.advance();
  }

  /** The frame leaves with the command that makes the inode, or with the release that follows. */
  keep(leases: readonly GrantedLease[]): void {
    const frame = { head: encodeClientMessage({ type: "keep", leases }), payload: [] };
    const lane = this.of(leases[0]?.key ?? 0);
    if (this.#held.length === 0) lane.writes.pass(frame, true);
    else this.#hold({ lane, frame, order: "crossing", seq: 0, packable: null });
  }

  /** It passes no claim, and no close of a file that it names as open. */
  release(lease: GrantedLease, openFiles: readonly InodeNumber[], { kept, isAhead }: ReleaseDetails): void {
    const lane = this.of(lease.key);
    const passesClose = openFiles.length > 0 && lane.openCloses + lane.heldCloses > 0;
    const isShort = kept.length + openFiles.length <= listLengthMax;
    if (isAhead && isShort && !passesClose && lane.openClaims === 0 && lane.releases.mayPass(lease.key)) {
      const head = encodeClientMessage({ type: "release", lease, openFiles, details: { kept, isAhead } });
      return lane.frames.sendAhead({ head, payload: [] });
    }
    for (let at = 0; at < kept.length; at += listLengthMax) this.keep(kept.slice(at, at + listLengthMax));
    lane.releases.sentInOrder(lease.key);
    this.send(lane, { type: "release", lease, openFiles, details: { kept: [], isAhead: false } }, "all");
  }

  /** Answers a flush when `ready` has resolved and all commands up to then are durable. */
  async flush({ id, holds }: { readonly id: number; readonly holds: boolean }, ready: () => Promise<boolean>): Promise<void> {
    this.#holdId = holds ? id : null;
    if (!(await ready())) return;
    const frame = { head: encodeClientMessage({ type: "flushed", id }), payload: [] };
    this.#held.push({ lane: this.first, frame, order: "all", seq: 0, packable: null, flushId: id });
    this.advance();
  }

  goOn(): void {
    [this.#holdId, this.#isHolding] = [null, false];
    this.advance();
  }

  confirmClose(lane: Lane): void {
    lane.openCloses--;
    this.advance();
  }

  send(lane: Lane, message: ClientMessage, order: Order): void {
    if (message.type !== "claim" && message.type !== "release") return this.#send(lane, message, order);
    for (const part of splitLists(message)) this.#send(lane, part, order);
  }

  #send(lane: Lane, message: ClientMessage, order: Order): void {
    const frame = frameOf(message);
    if (order === "none") lane.frames.send(frame);
    else if (this.#held.length === 0 && this.#mayGo(lane, order)) lane.writes.pass(frame, false);
    else this.#hold({ lane, frame, order, seq: 0, packable: null });
  }

  command({ seq, frame: plain, slot, isCrossing, span }: UnsettledCommand, packable: Packable | null = null): void {
    const lane = this.of(slot);
    if (seq <= lane.durableSeq || this.dark.has(slot)) return;
    const frame = span === undefined ? plain : tracedFrame(plain, span);
    const order = isCrossing ? "all" : "crossing";
    if (this.#held.length === 0 && this.#mayGo(lane, order)) this.#sendCommand({ lane, frame, order, seq, packable });
    else this.#hold({ lane, frame, order, seq, packable });
  }

  #sendCommand({ lane, frame, order, seq, packable }: Held): void {
    lane.sentSeq = seq;
    if (order === "all") this.#crossing = { lane, seq };
    if (packable === null) lane.writes.pass(frame, true);
    else lane.writes.add(seq, frame, packable);
  }

  #mayGo(lane: Lane, order: Order): boolean {
    if (this.#isHolding) return false;
    if (order === "all") return this.list.every((other) => other === lane || (other.durableSeq >= other.sentSeq && other.openCloses === 0));
    return this.#crossing.lane === lane || this.#crossing.lane.durableSeq >= this.#crossing.seq;
  }

  #hold(held: Held): void {
    this.#held.push(held);
    if (this.#held.length === 1) this.hurry();
  }

  /** A lane has made progress: sends what has waited for that. */
  advance(): void {
    if (this.#held.length === 0) return;
    for (let next = this.#held.first; next !== undefined && this.#mayGo(next.lane, next.order); next = this.#held.first) {
      this.#held.shift();
      if (next.isClose === true) [next.lane.heldCloses, next.lane.openCloses] = [next.lane.heldCloses - 1, next.lane.openCloses + 1];
      this.#isHolding = next.flushId === this.#holdId;
      if (next.seq === 0) next.lane.writes.pass(next.frame, false);
      else this.#sendCommand(next);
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

/** An inode, a slot or a shard. */
function placeOf(request: Request): number {
  switch (request.kind) {
    case "view":
      return placeOf(request.request);
    case "snapshots":
    case "trash":
    case "watch":
    case "credit":
    case "quotas":
    case "statistics":
      return 0;
    case "lock":
      return request.lock.ino;
    case "firstPages":
      return request.parents[0] ?? 0;
    case "grant":
      return request.shard;
    case "lease":
      return request.leases[0]?.key ?? 0;
    default:
      return "parent" in request ? request.parent : request.ino;
  }
}

function frameOf(message: ClientMessage): Frame {
  return { head: withTrace(encodeClientMessage(message), message.type === "request" ? currentSpan()?.context : null), payload: [] };
}

/** The vfs knows that no command on its way has changed what it asks for. */
export function isHeld(request: Request): boolean {
  if (isUnordered(request) || request.kind === "firstPages") return true;
  return (
    request.kind === "view" || request.kind === "snapshots" || ("lease" in request && request.lease !== "read" && request.lease !== "write")
  );
}

function orderOf(request: Request): Order {
  if (request.kind === "lock" || request.kind === "statistics" || request.kind === "trash") return "all";
  return request.kind === "names" || request.kind === "watch" || request.kind === "grant" || isHeld(request) ? "none" : "crossing";
}
