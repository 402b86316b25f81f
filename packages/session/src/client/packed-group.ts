/**
 * The commands that a mount holds back while it fills one segment: writes of one shard,
 * and what lies between them (docs/internals/direct-writes.md).
 *
 * Invariant: the members follow each other on their lane, without any other frame between them.
 */
import type { InodeNumber, Span } from "@cfs/core";
import type { ClientCommand, GroupMember, Write } from "@cfs/namespace";
import type { Frame } from "@cfs/rpc";
import { allottedBytesMax, groupCommandBytesMax, groupMembersMax, hasPayload, streamWritesMax } from "../format/allotment-format.ts";
import type { JoinedWrites, NumberedWrite } from "../format/allotment-format.ts";
import { encodeClientMessage } from "../format/session-format.ts";
import { WriteGroup } from "../writes/write-group.ts";
import type { SegmentPiece } from "../writes/write-group.ts";
import { commandIn, tracedFrame } from "./unsettled-commands.ts";
import type { TracedFrame } from "./unsettled-commands.ts";

export interface OutgoingSegment {
  readonly pieces: readonly SegmentPiece[];
  /** As in `AllotRequest`. */
  readonly kin?: readonly InodeNumber[] | undefined;
  /** Missing: its commands have to wait for other frames. */
  readonly joined?: JoinedWrites;
}

/** The token of a stored segment. True: the server has its commands too. Null: it has neither. */
export type SentSegment = string | true | null;

/** Packs segments and brings their fragments to the nodes. */
export interface SegmentSender {
  /** Smaller groups go through the serving node. */
  readonly groupBytesMin: number;
  /** At present a group may have small writes, and other commands. */
  readonly takesFiles?: boolean;
  /** Whether the write should begin a group now. */
  takes(write: Pick<Write, "offsetBytes" | "lengthBytes" | "isShared">): boolean;
  /** How large the segments of a stream into the file may be. 0: as large as others. */
  streamBytesOf?(ino: InodeNumber): number;
  /** Stores segments of one serving node. `signal`: the connection has ended. */
  send(segments: readonly OutgoingSegment[], signal: AbortSignal): Promise<readonly SentSegment[]>;
}

/** A command that may be in a group. */
export interface Packable {
  readonly sender: SegmentSender;
  readonly command: ClientCommand;
  readonly shard: number;
  /** False: it only keeps a group from ending. */
  readonly mayBegin: boolean;
}

export class PackedGroup extends WriteGroup<NumberedWrite & { readonly frame: TracedFrame }> {
  readonly sender: SegmentSender;
  readonly afterSeq: number;
  readonly takesFiles: boolean;
  readonly #members: (GroupMember & { readonly frame: TracedFrame })[] = [];
  #commandBytes = 0;
  /** The directories of the inodes that its members make. */
  readonly parents: Map<InodeNumber, InodeNumber> = new Map();
  /** What leaves for the group; null until that is known. */
  frames: readonly Frame[] | null = null;
  /** Its frames wait for no further company. */
  hasWaited = false;

  /** `afterSeq`: the command before the group on its lane. */
  constructor({ shard, sender }: Packable, afterSeq: number) {
    super(shard, sender.groupBytesMin, allottedBytesMax, (ino) => sender.streamBytesOf?.(ino) ?? 0);
    this.sender = sender;
    this.afterSeq = afterSeq;
    this.takesFiles = sender.takesFiles === true;
    if (this.takesFiles) this.writesMax = streamWritesMax;
  }

  /** False: the command has to begin another group. */
  hasPlaceFor({ command, shard }: Packable, { head }: Frame): boolean {
    if (this.#members.length === groupMembersMax || this.#commandBytes + head.length > groupCommandBytesMax) return false;
    return hasPayload(command) ? this.takes(shard, command.lengthBytes, command) : shard === this.shard;
  }

  join(seq: number, frame: Frame, { command }: Packable): void {
    // The bytes of a command were only lent to `submit`. Its frame has a copy.
    this.#members.push({ seq, command: hasPayload(command) ? command : commandIn(frame), frame });
    this.#commandBytes += frame.head.length;
    if (command.type === "makeNode") this.parents.set(command.ino, command.parent);
    else if (hasPayload(command)) this.add({ seq, command, frame }, command.lengthBytes);
  }

  /** A batch and a group are traced for the first of their sampled commands. */
  get span(): Span | undefined {
    return this.#members.find(({ frame }) => frame.span !== undefined)?.frame.span;
  }

  /** `knownAbove`: the inode, or a directory above it whose create has left the mount. */
  outgoing(isJoined: boolean, knownAbove: (ino: InodeNumber) => InodeNumber): OutgoingSegment {
    const pieces = this.writes.map(({ command: { ino, offsetBytes, lengthBytes }, frame }) => ({
      views: frame.payload,
      ino,
      offsetBytes,
      lengthBytes,
    }));
    const segment = { pieces, kin: this.takesFiles ? [...new Set(pieces.map(({ ino }) => knownAbove(ino)))] : undefined };
    // A trace needs a frame of its own.
    return isJoined && this.span === undefined ? { ...segment, joined: { afterSeq: this.afterSeq, members: this.#members } } : segment;
  }

  /** Null: each command leaves as it is, with its payload. */
  leaveWith(sent: SentSegment): void {
    if (sent === true) this.frames = [];
    else if (sent === null) this.frames = this.#members.map(({ frame }) => frame);
    else {
      const [frame, { span }] = [{ head: encodeClientMessage({ type: "packed", token: sent, members: this.#members }), payload: [] }, this];
      this.frames = [span === undefined ? frame : tracedFrame(frame, span)];
    }
  }
}
