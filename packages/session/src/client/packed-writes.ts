/**
 * Collects the large writes of one lane into groups, which the mount stores as segments itself.
 *
 * A group leaves as one frame without payload when its segment is stored. If that fails, its writes
 * leave as they are. Invariant: all frames leave in the order in which they came.
 */
import { CfsError, Fifo } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Write } from "@cfs/namespace";
import type { Frame } from "@cfs/rpc";
import { allottedBytesMax, allottedWritesMax } from "../format/allotment-format.ts";
import { encodeClientMessage } from "../format/session-format.ts";
import type { NumberedWrite } from "../format/allotment-format.ts";
import type { SegmentPiece } from "../server/ports.ts";
import { lazyMs } from "./outgoing-frames.ts";
import type { OutgoingFrames, OutgoingFramesParts } from "./outgoing-frames.ts";

/** Packs segments and brings their fragments to the nodes. */
export interface SegmentSender {
  /** Smaller groups go through the serving node. */
  readonly groupBytesMin: number;
  /** Whether a write of this size should join a group now. */
  takes(lengthBytes: number): boolean;
  /** Resolves with the token of the stored segment. `signal`: the connection has ended. */
  send(pieces: readonly SegmentPiece[], signal: AbortSignal): Promise<string>;
}

interface Group {
  readonly sender: SegmentSender;
  readonly shard: number;
  readonly writes: (NumberedWrite & { readonly frame: Frame })[];
  bytes: number;
  /** What leaves for the group; null until that is known. */
  frames: readonly Frame[] | null;
}

/** A write that may join a group. */
export interface Packable {
  readonly sender: SegmentSender;
  readonly command: Write;
  readonly shardCount: number;
}

/** Groups that are being stored at once. */
const runningMax = 8;

export class PackedWrites {
  readonly #parts: OutgoingFramesParts;
  readonly #out: Pick<OutgoingFrames, "send" | "sendLazily">;
  readonly #stop = new AbortController();
  readonly #queue: Fifo<Pick<Group, "frames">> = new Fifo();
  /** Complete groups that wait for their start. */
  readonly #ready: Fifo<Group> = new Fifo();
  /** The last of the queue, while it can grow. */
  #open: Group | null = null;
  /** The open group ends as soon as it can start. */
  #isDue = false;
  #cancelWait: (() => void) | null = null;
  #runningCount = 0;

  constructor(parts: OutgoingFramesParts, out: Pick<OutgoingFrames, "send" | "sendLazily">) {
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

  add(seq: number, frame: Frame, { sender, command, shardCount }: Packable): void {
    if (command.lengthBytes > allottedBytesMax) return this.pass(frame, true);
    const shard = shardOf(command.ino, shardCount);
    if (this.#open?.shard !== shard || this.#open.bytes + command.lengthBytes > allottedBytesMax) this.#seal();
    if (this.#open === null) {
      this.#open = { sender, shard, writes: [], bytes: 0, frames: null };
      this.#queue.push(this.#open);
      this.#cancelWait = this.#parts.clock.after(lazyMs, () => this.hurry());
    }
    this.#open.writes.push({ seq, command, frame });
    this.#open.bytes += command.lengthBytes;
    if (this.#open.bytes === allottedBytesMax || this.#open.writes.length === allottedWritesMax) this.#seal();
    this.#advance(true);
  }

  /** The open group waits for no further writes. */
  hurry(): void {
    if (this.#open === null) return;
    this.#isDue = true;
    this.#advance(false);
  }

  #seal(): void {
    const group = this.#open;
    if (group === null) return;
    this.#cancelWait?.();
    this.#open = null;
    this.#isDue = false;
    if (group.bytes >= group.sender.groupBytesMin) this.#ready.push(group);
    else group.frames = group.writes.map(({ frame }) => frame);
  }

  #advance(isLazy: boolean): void {
    if (this.#stop.signal.aborted) return;
    if (this.#isDue && this.#runningCount + this.#ready.length < runningMax) this.#seal();
    while (this.#runningCount < runningMax && this.#ready.length > 0) {
      this.#store(this.#ready.shift() as Group).catch((reason: unknown) =>
        this.#parts.logger.error("sending stopped", { reason: CfsError.from(reason).message }),
      );
    }
    for (let frames = this.#queue.first?.frames; frames; frames = this.#queue.first?.frames) {
      this.#queue.shift();
      for (const frame of frames) {
        if (isLazy) this.#out.sendLazily(frame);
        else this.#out.send(frame);
      }
    }
  }

  async #store(group: Group): Promise<void> {
    const { sender, writes } = group;
    const pieces = writes.map(({ command: { ino, offsetBytes, lengthBytes }, frame }) => ({
      views: frame.payload,
      ino,
      offsetBytes,
      lengthBytes,
    }));
    this.#runningCount++;
    group.frames = await sender.send(pieces, this.#stop.signal).then(
      (token) => [{ head: encodeClientMessage({ type: "packed", token, writes }), payload: [] }],
      () => writes.map(({ frame }) => frame),
    );
    this.#runningCount--;
    this.#advance(false);
  }

  /** The connection has ended. The session sends the writes again, with their payloads. */
  end(): void {
    this.#cancelWait?.();
    this.#stop.abort();
  }
}
