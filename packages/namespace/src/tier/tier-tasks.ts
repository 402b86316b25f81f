/**
 * The durable queues of the S3 tier. The command that causes a task writes it.
 *
 *     Q|queue1|name  →  | version 1 | round v | count v | number v … |               v = varint
 *     Qc             →  the same, with one number: the checksum of the tasks for policies
 *
 * Invariant: a task only says where to look. Its worker judges by the records, so a wrong task does
 * no harm, and a damaged one reads as a new one. No recovery point has them.
 */
import { CfsError } from "@cfs/core";
import type { ByteReader, InodeNumber, SegmentId } from "@cfs/core";
import { hashOfKey, mix } from "../check/balance.ts";
import { big8, tierKey } from "../format/keys.ts";
import { recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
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
/** A check has missed a task. Its policy can lie in any shard, so all must search again. */
export const lostMark = "lost";

export const taskRange: { readonly begin: KvKey; readonly end: KvKey } = {
  begin: `${tierKey}\0`,
  end: tierKey + String.fromCharCode(tierQueues.length),
};
export const taskSumKey: KvKey = `${tierKey}c`;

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

export const taskCodec: RecordCodec<TaskValue> = recordCodec<TaskValue>(
  "a task of the tier",
  (writer, { round, numbers }) => writer.varint(round).varints(numbers),
  (reader: ByteReader) => ({ round: reader.varint(), numbers: reader.varints() }),
);
const roundsMax = 2 ** 32;

function decode(bytes: Uint8Array): TaskValue {
  try {
    return taskCodec.decode(bytes);
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    return { round: 0, numbers: [] };
  }
}

function taskKey({ queue, name }: TaskId): KvKey {
  return `${tierKey}${String.fromCharCode(tierQueues.indexOf(queue))}${name}`;
}

const policyMarks = [rootsMark, watchMark].map((name) => taskKey({ queue: "marks", name }));

/**
 * Its share of the checksum. No other record tells that a task for a policy is lost. Blobs have
 * their patrol, and bookmarks go round.
 */
export function weightOfTask(key: KvKey, numbers: readonly number[]): number {
  const isForPolicy = key.charCodeAt(1) >= tierQueues.indexOf("inodes") || policyMarks.includes(key);
  return isForPolicy ? 1 + (numbers.reduce(mix, mix(1, hashOfKey(key))) >>> 8) : 0;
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
    this.#tasks = new RecordCache(parts.kv, { keyOf: (key: KvKey) => key, encode: taskCodec.encode, decode }, 32);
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
      this.#set(taskKey(change), numbers.length === 0 ? null : { round: change.round, numbers });
    if (queue === "marks") this.#isWatching = null;
  }

  #add(queue: TierQueue, name: string, numbers: readonly number[] = []): void {
    const key = taskKey({ queue, name });
    this.#set(key, { round: ((this.#tasks.get(key)?.round ?? 0) + 1) % roundsMax, numbers });
    this.#empty.delete(queue);
  }

  /** The checksum begins with the first mark, before which there are no tasks for policies. */
  #set(key: KvKey, value: TaskValue | null): void {
    const old = this.#tasks.get(key);
    const delta = (value === null ? 0 : weightOfTask(key, value.numbers)) - (old === null ? 0 : weightOfTask(key, old.numbers));
    const isFirst = policyMarks.includes(key) && policyMarks.every((mark) => this.#tasks.get(mark) === null);
    if (delta !== 0 && (isFirst || this.#tasks.get(taskSumKey) !== null)) this.#addToSum(delta);
    this.#tasks.set(key, value);
  }

  #addToSum(delta: number): void {
    this.#tasks.set(taskSumKey, { round: 0, numbers: [((this.#tasks.get(taskSumKey)?.numbers[0] ?? 0) + delta) >>> 0] });
  }

  mendSum(delta: number): void {
    this.#addToSum(delta);
    this.#add("marks", lostMark);
  }

  /** A damaged task is stored as it reads: as a new one. */
  mendTask(key: KvKey): void {
    this.#tasks.set(key, this.#tasks.get(key));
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
