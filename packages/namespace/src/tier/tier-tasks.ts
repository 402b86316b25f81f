/**
 * The durable queues of the S3 tier. The command that causes a task writes it.
 *
 *     Q|queue1|name  →  | version 1 | round v | count v | number v … |               v = varint
 *
 * Invariant: a task only says where to look. Its worker judges by the records, so a wrong task does
 * no harm, and a damaged one reads as a new one. No recovery point has them.
 */
import { CfsError } from "@cfs/core";
import type { ByteReader, InodeNumber, SegmentId } from "@cfs/core";
import { big8, tierKey } from "../format/keys.ts";
import { recordCodec } from "../format/record-codec.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { rulesWithTierQueues } from "../rules-version.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Dirent, Inode, Segment } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";

/**
 * The numbers on disk follow this order.
 *
 *     marks     how far a worker has come; `rootsMark` and `watchMark`
 *     blobs     a segment has left the blob, so it may be dead or thin
 *     inodes    the policy of the file or tree may have changed
 *     leaving   the segment has come to the drives, and may have the policy `s3`
 *     coming    the segment is only in the bucket, and may have the policy `flash`
 */
export const tierQueues = ["marks", "blobs", "inodes", "leaving", "coming"] as const;
export type TierQueue = (typeof tierQueues)[number];

/** While a shard has it, each change of `user.cfs.tier` is queued. */
export const rootsMark = "roots";
/** Some inode of the file system has had a policy, so moves and segments are queued too. */
export const watchMark = "watch";

export interface TaskId {
  readonly queue: TierQueue;
  /** A word, a blob, or what `taskName` gives. */
  readonly name: string;
}

interface TaskValue {
  /** Rises when the task is added again, so that work on the earlier one does not end it. */
  readonly round: number;
  readonly numbers: readonly number[];
}

export type TierTask = TaskId & TaskValue;

export type TaskChange =
  | ({ readonly kind: "addTask"; readonly numbers: readonly number[] } & TaskId)
  /** With numbers the task stays, and they say where it goes on. */
  | ({ readonly kind: "endTask" } & TierTask);

export interface TierTasksParts extends StoreParts {
  readonly state: Pick<ContentState, "superblock">;
}

const codec = recordCodec<TaskValue>(
  "a task of the tier",
  (writer, { round, numbers }) => writer.varint(round).varints(numbers),
  (reader: ByteReader) => ({ round: reader.varint(), numbers: reader.varints() }),
);
const roundsMax = 2 ** 32;

function decode(bytes: Uint8Array): TaskValue {
  try {
    return codec.decode(bytes);
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    return { round: 0, numbers: [] };
  }
}

function taskKey({ queue, name }: TaskId): KvKey {
  return `${tierKey}${String.fromCharCode(tierQueues.indexOf(queue))}${name}`;
}

export function taskName(number: InodeNumber | SegmentId): string {
  return big8(number);
}

/** 0 for a damaged name. */
export function taskNumber({ name }: TaskId): number {
  const number = Buffer.from(name, "latin1").reduce((sum, byte) => 256 * sum + byte, 0);
  return Number.isSafeInteger(number) ? number : 0;
}

export class TierTasks {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #parts: TierTasksParts;
  readonly #tasks: RecordCache<KvKey, TaskValue>;
  /** Queues that were empty, and have not grown since. They cost no scan. */
  readonly #empty = new Set<TierQueue>();
  #isWatching: boolean | null = null;

  constructor(parts: TierTasksParts) {
    this.#parts = parts;
    this.#tasks = new RecordCache(parts.kv, { keyOf: (key: KvKey) => key, encode: codec.encode, decode }, 32);
    this.caches = [this.#tasks];
  }

  get areKept(): boolean {
    return (this.#parts.state.superblock()?.rulesVersion ?? 1) >= rulesWithTierQueues;
  }

  get isWatching(): boolean {
    return (this.#isWatching ??= this.numbersOf("marks", watchMark) !== null);
  }

  numbersOf(queue: TierQueue, name: string): readonly number[] | null {
    return this.#tasks.get(taskKey({ queue, name }))?.numbers ?? null;
  }

  /** The first ones, by name, up to and with `last`. */
  async list(queue: TierQueue, limit: number, last?: string): Promise<TierTask[]> {
    if (this.#empty.has(queue)) return [];
    const { setCount } = this.#tasks.emptiness;
    const begin = taskKey({ queue, name: "" });
    const page = await scanCache(this.#parts, this.#tasks, { begin, end: `${begin}${last ?? "\xff"}\0`, limit });
    if (page.length === 0 && last === undefined && setCount === this.#tasks.emptiness.setCount) this.#empty.add(queue);
    return page.map(({ key, value }) => ({ queue, name: key.slice(begin.length), ...decode(value) }));
  }

  change(change: TaskChange): void {
    if (!this.areKept) return;
    const { queue, name, numbers } = change;
    if (change.kind === "addTask") this.#add(queue, name, numbers);
    else if (this.#tasks.get(taskKey(change))?.round === change.round)
      this.#tasks.set(taskKey(change), numbers.length === 0 ? null : { round: change.round, numbers });
    if (queue === "marks") this.#isWatching = null;
  }

  #add(queue: TierQueue, name: string, numbers: readonly number[] = []): void {
    const key = taskKey({ queue, name });
    this.#tasks.set(key, { round: ((this.#tasks.get(key)?.round ?? 0) + 1) % roundsMax, numbers });
    this.#empty.delete(queue);
  }

  /** The segment is about to get a new record, or to lose it. */
  noteSegment(before: Segment | null, after: Segment | null): void {
    if (before?.copy !== undefined && before.copy.blob !== after?.copy?.blob && this.areKept) this.#add("blobs", before.copy.blob);
    if (after === null || !this.isWatching) return;
    const [wasHere, isHere] = [(before?.places.length ?? 0) > 0, after.places.length > 0];
    if (wasHere !== isHere) this.#add(isHere ? "leaving" : "coming", taskName(after.id));
  }

  notePolicy(ino: InodeNumber): void {
    if (this.numbersOf("marks", rootsMark) !== null) this.#add("inodes", taskName(ino));
  }

  /** The file has got segments that exist already. */
  noteClone(ino: InodeNumber): void {
    if (this.isWatching) this.#add("inodes", taskName(ino));
  }

  /** A watching shard has a new name. An inode that was just made needs no task. */
  noteName({ ino, kind }: Dirent, inode: Inode | null | "elsewhere"): void {
    const mayHaveData =
      inode === "elsewhere" ? kind === "file" || kind === "directory" : inode !== null && (inode.hasExtents || inode.entryCount > 0);
    if (mayHaveData) this.#add("inodes", taskName(ino));
  }
}
