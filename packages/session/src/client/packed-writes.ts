/**
 * Collects the commands of one lane into groups, whose writes the mount stores as segments itself.
 *
 * The commands of a group leave without payloads: with the request to store its segment, or as one
 * frame after it. If the group stays small or the store fails, they leave as they are.
 * Invariant: the server takes all frames and commands in the order in which they came. So each one
 * has its place here before a store starts, because a request can bring the next command.
 */
import { CfsError, Fifo, withinSpan } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Frame } from "@cfs/rpc";
import { allottedBytesMax, groupCommandBytesMax, hasPayload } from "../format/allotment-format.ts";
import { lazyMs, streamMs } from "./outgoing-frames.ts";
import type { OutgoingFrames, OutgoingFramesParts } from "./outgoing-frames.ts";
import { PackedGroup } from "./packed-group.ts";
import type { Packable } from "./packed-group.ts";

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

type Queued = Pick<PackedGroup, "frames" | "hasWaited">;

export class PackedWrites {
  readonly #parts: OutgoingFramesParts;
  readonly #out: OutgoingFrames;
  readonly #stop = new AbortController();
  readonly #queue: Fifo<Queued> = new Fifo();
  /** Complete groups that wait for their start. */
  readonly #ready: PackedGroup[] = [];
  /** The last of the queue, while it can grow. */
  #open: PackedGroup | null = null;
  /** The last group and the last batch start as soon as they can, also if they are not full. */
  #isDue = false;
  #cancelWait: (() => void) | null = null;
  #runningCount = 0;

  constructor(parts: OutgoingFramesParts, out: OutgoingFrames) {
    this.#parts = parts;
    this.#out = out;
  }

  /** Any frame that cannot be in a group. */
  pass(frame: Frame, isLazy: boolean): void {
    const wasOpen = this.#open !== null;
    this.#endOpen();
    if (this.#queue.length > 0) this.#queue.push({ frames: [frame], hasWaited: false });
    else if (isLazy) this.#out.sendLazily(frame);
    else this.#out.send(frame);
    if (wasOpen) this.#advance(isLazy);
  }

  /** `afterSeq`: the command before this one on the lane. */
  add(seq: number, frame: Frame, packable: Packable, afterSeq: number): void {
    const { command, mayBegin } = packable;
    if (frame.head.length > groupCommandBytesMax || (hasPayload(command) && command.lengthBytes > allottedBytesMax))
      return this.pass(frame, true);
    if (this.#open?.hasPlaceFor(packable, frame) === false) this.#endOpen();
    if (this.#open === null) {
      // Behind a group it has to wait anyway, and as a frame it would part two groups.
      if (!mayBegin && this.#queue.length === 0) return this.pass(frame, true);
      this.#open = new PackedGroup(packable, afterSeq);
      this.#queue.push(this.#open);
      this.#cancelWait = this.#parts.clock.after("isShared" in command ? sharedLazyMs : lazyMs, () => this.#endWait());
    }
    this.#open.join(seq, frame, packable);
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
    const group = this.#open as PackedGroup;
    const { bytes, isStream, takesFiles, hasWaited } = group;
    group.hasWaited = true;
    if (isStream && bytes > seenBytes && streamWaitCount < streamWaitsMax)
      this.#cancelWait = clock.after(streamPauseMs, () => this.#endWait(bytes, streamWaitCount + 1));
    else if (takesFiles && !hasWaited) this.#cancelWait = clock.after(streamMs - lazyMs, () => this.#endWait(bytes, streamWaitCount));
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
    else group.leaveWith(null);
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
    this.#flush(isLazy);
  }

  /** It starts no store. */
  #endOpen(): void {
    this.#seal();
    this.#flush(true);
  }

  #flush(isLazy: boolean): void {
    if (!this.#queue.first?.frames) return;
    let isLate = !isLazy;
    while (this.#queue.first?.frames) {
      const { frames, hasWaited } = this.#queue.shift() as Queued;
      for (const frame of frames ?? []) this.#out.sendLazily(frame);
      isLate ||= hasWaited;
    }
    if (isLate) this.#out.pump();
  }

  async #store(batch: readonly PackedGroup[]): Promise<void> {
    this.#runningCount++;
    const parents = new Map([...this.#queue].flatMap((one) => (one instanceof PackedGroup ? [...one.parents] : [])));
    // A directory is made before what lies in it, so this ends.
    const knownAbove = (ino: InodeNumber): InodeNumber => {
      let at = ino;
      for (let parent = parents.get(at); parent !== undefined; parent = parents.get(at)) at = parent;
      return at;
    };
    const tokens = await withinSpan(batch.map(({ span }) => span).find(Boolean) ?? null, () =>
      (batch[0] as PackedGroup).sender.send(
        batch.map((group) => group.outgoing(this.#followsOnlyGroups(group), knownAbove)),
        this.#stop.signal,
      ),
    );
    for (const [at, group] of batch.entries()) group.leaveWith(tokens[at] ?? null);
    this.#runningCount--;
    this.#advance(false);
  }

  /** The server can tell whether a command is missing before a group, but no other frame. */
  #followsOnlyGroups(group: PackedGroup): boolean {
    for (const earlier of this.#queue) if (earlier === group || !(earlier instanceof PackedGroup)) return earlier === group;
    return false;
  }

  /** The connection has ended. The session sends the writes again, with their payloads. */
  end(): void {
    this.#cancelWait?.();
    this.#stop.abort();
  }
}
