/** The connection of a session to one server, and what is under way on it. */
import { Fifo } from "@cfs/core";
import type { Connection, Frame } from "@cfs/rpc";
import { OutgoingFrames } from "./outgoing-frames.ts";
import type { OutgoingFramesParts } from "./outgoing-frames.ts";
import { PackedWrites } from "./packed-writes.ts";
import type { Packable } from "./packed-group.ts";
import { PassingReleases } from "./passing-releases.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/** Which earlier commands of other lanes a frame waits for. */
export type Order = "none" | "crossing" | "all";

/** A frame in the order of its session. */
export interface Ordered {
  readonly rank: number;
  /** A frame for a lane ends with that lane. One for a shard follows the shard. */
  readonly to: Lane | number;
  /** Null: nothing is sent, but the shard must have a lane before the order goes on. */
  readonly frame: Frame | null;
  readonly order: Order;
  readonly command?: UnsettledCommand;
  readonly packable?: Packable | null;
  readonly isClose?: boolean;
  /** Of the flush that it answers. */
  readonly flushId?: number;
}

export class Lane {
  readonly connection: Connection;
  readonly frames: OutgoingFrames;
  /** Frames that keep their order pass it on their way to `frames`. */
  readonly writes: PackedWrites;
  /** The last command that was sent here. */
  sentSeq = 0;
  /** The last one that needs several shards. */
  crossingSeq = 0;
  /** The commands of this lane up to this one are durable. */
  durableSeq = 0;
  /** From the welcome: the last command that each shard of this server had applied. */
  applied: readonly { readonly shard: number; readonly seq: number }[] = [];
  /** The server has answered what was sent at this time; null before its welcome. */
  answeredMs: number | null = null;
  /** Claims that the server has not answered. */
  openClaims = 0;
  /** Claims of shards in which the session had nothing before. */
  firstClaims = 0;
  /** The leases in replies are void until so many are answered. The last one takes them back. */
  voidingClaims = 0;
  /** Messages `closed` that were sent here, and that the server has not confirmed. */
  readonly openCloses: Fifo<Ordered> = new Fifo();
  /** The leases count from here. */
  leasedMs: number = Number.NEGATIVE_INFINITY;
  /** From the last `routes` of its server. */
  told: { readonly epoch: number; readonly served: ReadonlySet<number> } = { epoch: 0, served: new Set() };
  /** The shards that it has carried anything for. "first": the session had nothing there before. */
  readonly shards: Map<number, "unclaimed" | "first" | "again" | "claimed"> = new Map();
  /** Commands that another lane must take if this one ends. */
  readonly underWay: Fifo<Ordered> = new Fifo();
  /** Pings since it last carried anything else. */
  idleCount = 0;
  isEnded = false;
  readonly releases: PassingReleases = new PassingReleases();

  constructor(parts: OutgoingFramesParts, connection: Connection) {
    this.connection = connection;
    this.frames = new OutgoingFrames(parts, connection);
    this.writes = new PackedWrites(parts, this.frames);
  }

  noteDurable(seq: number): void {
    this.durableSeq = Math.max(this.durableSeq, seq);
    for (let next = this.underWay.first?.command; next !== undefined && next.seq <= seq; next = this.underWay.first?.command) {
      next.isDurable = true;
      this.underWay.shift();
    }
  }

  end(): void {
    this.isEnded = true;
    this.writes.end();
    this.frames.end();
  }
}
