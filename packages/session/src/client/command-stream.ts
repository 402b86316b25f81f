/** The commands of a mount from `submit` until they are durable, and the lanes that take them. */
import { assert, shardKeyCount } from "@cfs/core";
import { homeShardOf, mayJoinGroup } from "@cfs/namespace";
import { encodeBasis } from "./kept-basis.ts";
import type { ClientCommand, Placement } from "@cfs/namespace";
import type { Basis, Crossed, RemoteListener } from "@cfs/vfs";
import { hasPayload } from "../format/allotment-format.ts";
import { FreeSpace } from "./free-space.ts";
import { GrowingUnlink } from "./growing-unlink.ts";
import { GrowingWrite } from "./growing-write.ts";
import { fates } from "./kept-changes.ts";
import type { Lane } from "./lane.ts";
import type { Lanes } from "./lanes.ts";
import type { Packable, SegmentSender } from "./packed-group.ts";
import type { SessionClientParts } from "./session-parts.ts";
import { commandFrame, UnsettledCommands } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/** What the session has at present. */
export interface SessionNow {
  readonly listener: RemoteListener | null;
  readonly sender: SegmentSender | null;
  readonly placement: Placement;
  readonly joinsReaps: boolean;
}

export class CommandStream {
  readonly #parts: Pick<SessionClientParts, "clock" | "kept">;
  readonly #session: SessionNow;
  readonly #space: FreeSpace;
  readonly unsettled: UnsettledCommands;
  /** Null until all servers have welcomed this client. */
  lanes: Lanes | null = null;
  /** The last command, while it still grows. */
  open: GrowingWrite | GrowingUnlink | null = null;
  durableSeq: number;
  availableBytes = 0;

  constructor(parts: Pick<SessionClientParts, "clock" | "kept">, session: SessionNow, durableSeq: number) {
    this.#parts = parts;
    this.#session = session;
    this.#space = new FreeSpace(parts.clock);
    this.unsettled = new UnsettledCommands(parts.kept);
    this.durableSeq = durableSeq;
  }

  submit(
    seq: number,
    command: ClientCommand,
    payload: readonly Uint8Array[],
    release: (() => void) | null,
    crossing: Crossed,
    buffer: Uint8Array | undefined,
    basis: Basis | null,
    afterSeq: number,
  ): void {
    this.open?.end();
    const frame = commandFrame(seq, command, payload);
    // Whoever is answered after this keeps the change, also when this process is killed.
    const kept = this.#parts.kept?.add(seq, frame.head, payload, basis === null ? undefined : encodeBasis(basis)) ?? null;
    const spaceBytes = command.type === "write" || command.type === "allocate" ? command.lengthBytes : 0;
    const slot = homeShardOf(command, shardKeyCount);
    const [isCrossing, shards] = [crossing !== false, typeof crossing === "boolean" ? undefined : crossing];
    const unsettled = { seq, kept, frame, release, slot, isCrossing, shards, afterSeq, spaceBytes, basis, fate: fates.plain };
    this.unsettled.add(unsettled, command);
    this.open = this.#growing(unsettled, command, buffer);
    if (this.open === null) this.#send(unsettled, command);
  }

  /** Null if nothing can join the command. */
  #growing(unsettled: UnsettledCommand, command: ClientCommand, buffer?: Uint8Array): GrowingWrite | GrowingUnlink | null {
    const { clock, kept } = this.#parts;
    const onEnded = (grown: ClientCommand): void => {
      assert(this.open !== null, "a command ends once");
      this.open = null;
      this.#send(unsettled, grown);
    };
    if (command.type === "write" && buffer !== undefined && kept?.holds(buffer) !== false)
      return new GrowingWrite({ clock, kept, onEnded }, unsettled, command, buffer);
    if (command.type !== "unlink" || command.directory || unsettled.isCrossing || !this.#session.joinsReaps) return null;
    const ino = unsettled.basis?.named ?? 0;
    return ino === 0 ? null : new GrowingUnlink({ clock, onEnded }, unsettled, command, ino);
  }

  #send(unsettled: UnsettledCommand, command: ClientCommand): void {
    this.lanes?.command(unsettled, this.#packable(unsettled, command));
  }

  #packable({ slot, isCrossing }: UnsettledCommand, command: ClientCommand): Packable | null {
    const { sender, placement } = this.#session;
    if (sender === null) return null;
    const shard = slot % placement.shardCount;
    const mayBegin = hasPayload(command) && sender.takes(command);
    const mayJoin = mayBegin || (sender.takesFiles === true && !isCrossing && mayJoinGroup(command, shard, placement.shardCount));
    return mayJoin ? { sender, command, shard, mayBegin } : null;
  }

  /** The lanes, for something that must come behind all commands. */
  inOrder(): Lanes | null {
    this.open?.end();
    return this.lanes;
  }

  progress(lanes: Lanes, from: Lane | null = null, reportedBytes: number = this.availableBytes): void {
    const isSpread = lanes.list.length > 1;
    const settledSeq = this.unsettled.settle((command) => {
      if (!lanes.isSettled(command)) return false;
      if (isSpread && command.spaceBytes > 0) this.#space.spend(lanes.of(command.slot), command.spaceBytes);
      return true;
    }, lanes.dark);
    this.durableSeq = Math.max(this.durableSeq, settledSeq);
    this.availableBytes = isSpread && from !== null ? this.#space.left(from, reportedBytes) : reportedBytes;
    lanes.advance();
    const { passedSeq, parkedChanges: changes } = this.unsettled;
    const parked = changes.length === 0 ? undefined : { passedSeq, changes };
    this.#session.listener?.onProgress({ durableSeq: this.durableSeq, availableBytes: this.availableBytes, parked });
  }

  /** The session has ended, and the next one counts from the start. */
  drop(): void {
    assert(this.open === null, "no command grows into the next session");
    this.durableSeq = 0;
    this.unsettled.drop();
  }
}
