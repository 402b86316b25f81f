/**
 * Collects the large writes of one lane into groups, which the mount stores as segments itself.
 *
 * The writes of a group leave without payload: with the request to store its segment, or as one
 * frame after it. If the store fails, they leave as they are.
 * Invariant: the server takes all frames and writes in the order in which they came.
 */
import { CfsError, Fifo, withinSpan } from "@cfs/core";
import type { InodeNumber, Span } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Write } from "@cfs/namespace";
import type { Frame } from "@cfs/rpc";
import { allottedBytesMax } from "../format/allotment-format.ts";
import type { JoinedWrites, NumberedWrite } from "../format/allotment-format.ts";
import { encodeClientMessage } from "../format/session-format.ts";
import { WriteGroup } from "../writes/write-group.ts";
import type { SegmentPiece } from "../writes/write-group.ts";
import { lazyMs } from "./outgoing-frames.ts";
import type { OutgoingFrames, OutgoingFramesParts } from "./outgoing-frames.ts";
import { tracedFrame } from "./unsettled-commands.ts";
import type { TracedFrame } from "./unsettled-commands.ts";

export interface OutgoingSegment {
  readonly pieces: readonly SegmentPiece[];
  /** Missing: its writes have to wait for other frames. */
  readonly joined?: JoinedWrites;
}

/** The token of a stored segment. True: the server has its writes too. Null: it has neither. */
export type SentSegment = string | true | null;

/** Packs segments and brings their fragments to the nodes. */
export interface SegmentSender {
  /** Smaller groups go through the serving node. */
  readonly groupBytesMin: number;
  /** Whether the write should join a group now. */
  takes(write: Pick<Write, "lengthBytes" | "isShared">): boolean;
  /** How large the segments of a stream into the file may be. 0: as large as others. */
  streamBytesOf?(ino: InodeNumber): number;
  /** Stores segments of one serving node. `signal`: the connection has ended. */
  send(segments: readonly OutgoingSegment[], signal: AbortSignal): Promise<readonly SentSegment[]>;
}

class Group extends WriteGroup<NumberedWrite & { readonly frame: TracedFrame }> {
  readonly sender: SegmentSender;
  readonly afterSeq: number;
  /** What leaves for the group; null until that is known. */
  frames: readonly Frame[] | null = null;

  constructor(shard: number, sender: SegmentSender, afterSeq: number) {
    super(shard, sender.groupBytesMin, allottedBytesMax, (ino) => sender.streamBytesOf?.(ino) ?? 0);
    this.sender = sender;
    this.afterSeq = afterSeq;
  }
}

/** A write that may join a group. */
export interface Packable {
  readonly sender: SegmentSender;
  readonly command: Write;
  readonly shardCount: number;
}

/** The groups of a batch share their messages, the syncs of the drives and a round of Raft. */
const batchGroups = 8;
/** A segment of a stream in 4+2. */
const batchBytes = 14 << 20;
const batchesMax = 4;
/** A stream that has added nothing for so long has paused. */
const streamPauseMs = 50;
/** The group of a slow stream waits no longer than so many such periods. */
const streamWaitsMax = 20;
/** Each of many writers fills its group slowly, and together they would flood the log. */
const sharedLazyMs = 1_000;

export class PackedWrites {
  readonly #parts: OutgoingFramesParts;
  readonly #out: OutgoingFrames;
  readonly #stop = new AbortController();
  readonly #queue: Fifo<Pick<Group, "frames">> = new Fifo();
  /** Complete groups that wait for their start. */
  readonly #ready: Group[] = [];
  /** The last of the queue, while it can grow. */
  #open: Group | null = null;
  /** The last group and the last batch start as soon as they can, also if they are not full. */
  #isDue = false;
  #cancelWait: (() => void) | null = null;
  #runningCount = 0;

  constructor(parts: OutgoingFramesParts, out: OutgoingFrames) {
    this.#parts = parts;
    this.#out = out;
  }

  /** Any frame but a write that may join a group. */
  pass(frame: Frame, isLazy: boolean): void {
    if (this.#open !== null) {
      this.#seal();
      this.#advance(isLazy);
    }
    if (this.#queue.length > 0) this.#queue.push({ frames: [frame] });
    else if (isLazy) this.#out.sendLazily(frame);
    else this.#out.send(frame);
  }

  /** `afterSeq`: the command before this one on the lane. */
  add(seq: number, frame: Frame, { sender, command, shardCount }: Packable, afterSeq: number): void {
    if (command.lengthBytes > allottedBytesMax) return this.pass(frame, true);
    const shard = shardOf(command.ino, shardCount);
    if (this.#open?.takes(shard, command.lengthBytes, command) === false) this.#seal();
    if (this.#open === null) {
      this.#open = new Group(shard, sender, afterSeq);
      this.#queue.push(this.#open);
      this.#cancelWait = this.#parts.clock.after(command.isShared === true ? sharedLazyMs : lazyMs, () => this.#endWait());
    }
    this.#open.add({ seq, command, frame }, command.lengthBytes);
    if (this.#open.isFull) this.#seal();
    this.#advance(true);
  }

  /** Nothing waits for further writes. */
  hurry(): void {
    if (this.#queue.length === 0) return;
    this.#isDue = true;
    this.#advance(false);
  }

  /** While batches are under way, the group loses no time by waiting. */
  #endWait(seenBytes = 0, streamWaitCount = 0): void {
    const { clock } = this.#parts;
    const { bytes = 0, isStream = false } = this.#open ?? {};
    if (isStream && bytes > seenBytes && streamWaitCount < streamWaitsMax)
      this.#cancelWait = clock.after(streamPauseMs, () => this.#endWait(bytes, streamWaitCount + 1));
    else if (this.#runningCount === 0) this.hurry();
    else this.#cancelWait = clock.after(lazyMs, () => this.#endWait(bytes, streamWaitCount));
  }

  #seal(): void {
    const group = this.#open;
    if (group === null) return;
    this.#cancelWait?.();
    this.#open = null;
    group.seal();
    if (group.skipsLog) this.#ready.push(group);
    else group.frames = group.writes.map(({ frame }) => frame);
  }

  /** How many of the ready groups fill a batch; 0 if all of them do not. */
  get #fullBatchCount(): number {
    let sumBytes = 0;
    return 1 + this.#ready.findIndex(({ bytes }, at) => (sumBytes += bytes) >= batchBytes || at + 1 === batchGroups);
  }

  #advance(isLazy: boolean): void {
    if (this.#stop.signal.aborted) return;
    while (this.#runningCount < batchesMax) {
      if (this.#fullBatchCount === 0) {
        if (!this.#isDue && this.#runningCount > 0) break;
        if (this.#isDue) this.#seal();
        this.#isDue = false;
        if (this.#ready.length === 0) break;
      }
      this.#store(this.#ready.splice(0, this.#fullBatchCount || batchGroups)).catch((reason: unknown) =>
        this.#parts.logger.error("sending stopped", { reason: CfsError.from(reason).message }),
      );
    }
    if (!this.#queue.first?.frames) return;
    while (this.#queue.first?.frames) for (const frame of this.#queue.shift()?.frames ?? []) this.#out.sendLazily(frame);
    if (!isLazy) this.#out.pump();
  }

  async #store(batch: readonly Group[]): Promise<void> {
    this.#runningCount++;
    const tokens = await withinSpan(batch.map(spanOf).find(Boolean) ?? null, () =>
      (batch[0] as Group).sender.send(
        batch.map((group) => this.#outgoing(group)),
        this.#stop.signal,
      ),
    );
    for (const [at, group] of batch.entries()) {
      const token = tokens[at] ?? null;
      if (token === true) group.frames = [];
      else group.frames = token === null ? group.writes.map(({ frame }) => frame) : [packedFrame(group, token)];
    }
    this.#runningCount--;
    this.#advance(false);
  }

  /** The server can tell whether a command is missing before the writes, but no other frame. */
  #outgoing(group: Group): OutgoingSegment {
    const pieces = piecesOf(group);
    for (const earlier of this.#queue) {
      if (earlier === group) break;
      if (!(earlier instanceof Group)) return { pieces };
    }
    // A trace needs a frame of its own.
    return spanOf(group) === undefined ? { pieces, joined: { afterSeq: group.afterSeq, writes: group.writes } } : { pieces };
  }

  /** The connection has ended. The session sends the writes again, with their payloads. */
  end(): void {
    this.#cancelWait?.();
    this.#stop.abort();
  }
}

/** A batch and a group are traced for the first of their sampled writes. */
function spanOf({ writes }: Group): Span | undefined {
  return writes.find(({ frame }) => frame.span !== undefined)?.frame.span;
}

function packedFrame(group: Group, token: string): Frame {
  const [frame, span] = [{ head: encodeClientMessage({ type: "packed", token, writes: group.writes }), payload: [] }, spanOf(group)];
  return span === undefined ? frame : tracedFrame(frame, span);
}

function piecesOf({ writes }: Group): SegmentPiece[] {
  return writes.map(({ command: { ino, offsetBytes, lengthBytes }, frame }) => ({ views: frame.payload, ino, offsetBytes, lengthBytes }));
}
