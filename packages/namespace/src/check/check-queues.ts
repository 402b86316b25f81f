/**
 * Checks the records that only tell workers where to look: the queues of the mover and the tier,
 * the lists of the packer, and stored counts (docs/internals/fsck.md#queues).
 *
 * Invariant: a repair only makes a worker look again. So it does no harm when it comes late.
 */
import { addAmounts } from "../derived/sum-tally.ts";
import { figureKindOf, figuresRange } from "../figures/figure-state.ts";
import { figuresCodec } from "../figures/figure-format.ts";
import { keyAfter, logRunKey, number8 } from "../format/keys.ts";
import type { KvEntry, KvKey, KvReader } from "../kv/ordered-kv.ts";
import type { QueueMend } from "../operations/mend-queue.ts";
import { loggedParcelsRange } from "../references/logged-parcels.ts";
import { decodeOrNull, homesCodec } from "../references/reference-format.ts";
import { atRest, parcelCodec, queueOff, restHeadCodec } from "../rests/rest-format.ts";
import { listKeysOf, parcelOfKey, parcelRange, recordKey, restHeadKey, restSumNames } from "../rests/rest-state.ts";
import { taskCodec, taskRange, taskSumKey, weightOfTask } from "../tier/tier-tasks.ts";
import type { CheckRun } from "./check.ts";
import { pagesIn, prepareReads, shortPage } from "./stream.ts";

export interface QueueFinding {
  readonly message: string;
  readonly mend: QueueMend;
}

interface Queue {
  readonly range: { readonly begin: KvKey; readonly end: KvKey };
  /** One of its records, for people. */
  readonly what: string;
  readonly isSound: (kv: KvReader, entry: KvEntry) => boolean;
  /** The other records that `isSound` reads. */
  readonly needs?: (entry: KvEntry) => KvKey[];
  readonly amountsOf?: (entry: KvEntry) => number[];
  /** Missing sums are 0. */
  readonly checkSums?: (kv: KvReader, sums: readonly number[]) => QueueFinding[];
}

/** The next key, and the sums of its queue before it. */
interface Cursor {
  key: KvKey;
  sums: number[];
}

function findingOf(what: string, key: KvKey, deltas: readonly number[] = []): QueueFinding {
  return { message: `${what} is wrong (key ${Buffer.from(key, "latin1").toString("hex")})`, mend: { kind: "queue", key, deltas } };
}

/** The keys that must exist beside a record of a parcel, or beside its entry on a list. */
function partnersOf({ key, value }: KvEntry): KvKey[] {
  const parcel = parcelOfKey(key);
  if (parcel === null) return [];
  return key === recordKey(parcel) ? listKeysOf(parcel, parcelCodec.decode(value)) : [recordKey(parcel)];
}

function hasPartners(kv: KvReader, entry: KvEntry): boolean {
  const partners = partnersOf(entry);
  const isMutual = (key: KvKey): boolean => {
    const value = kv.get(key);
    return value !== null && partnersOf({ key, value }).includes(entry.key);
  };
  return partners.length > 0 && partners.every(isMutual);
}

/** Damaged records can add up to anything. */
function storable(delta: number): number {
  return Math.max(-(2 ** 51), Math.min(2 ** 51, delta));
}

const parcels: Queue = {
  range: parcelRange,
  what: "an entry in the queue of the mover",
  isSound: hasPartners,
  needs: partnersOf,
  amountsOf({ key, value }) {
    const parcel = parcelOfKey(key);
    const record = parcel !== null && key === recordKey(parcel) ? parcelCodec.decode(value) : atRest;
    return restSumNames.map((name) => record[name]);
  },
  checkSums(kv, sums) {
    const bytes = kv.get(restHeadKey);
    const head = bytes && restHeadCodec.decode(bytes);
    const deltas = restSumNames.map((name, at) => storable((sums[at] ?? 0) - (head?.[name] ?? 0)));
    // Only a damaged head decodes as this very object.
    return head === queueOff || deltas.some(Boolean) ? [findingOf("the sum of the mover's queue", restHeadKey, deltas)] : [];
  },
};

const tasks: Queue = {
  range: taskRange,
  what: "a task of the tier",
  isSound: (_kv, { value }) => decodeOrNull(taskCodec, value) !== null,
  amountsOf: ({ key, value }) => [weightOfTask(key, decodeOrNull(taskCodec, value)?.numbers ?? [])],
  checkSums(kv, [sum = 0]) {
    const bytes = kv.get(taskSumKey);
    const [stored] = decodeOrNull(taskCodec, bytes)?.numbers ?? [];
    if (bytes === null || stored === sum >>> 0) return [];
    return [findingOf("the checksum of the tier's tasks", taskSumKey, [(sum - (stored ?? 0)) >>> 0])];
  },
};

/** In the order of their keys. */
const queues: readonly Queue[] = [
  tasks,
  {
    range: loggedParcelsRange,
    what: "a list of the packer",
    isSound: (kv, { key, value }) => decodeOrNull(homesCodec, value) !== null && kv.get(logRunKey(number8(key, 2))) !== null,
  },
  parcels,
  {
    range: figuresRange,
    what: "a stored count",
    isSound: (_kv, { key, value }) => figureKindOf(key) === undefined || decodeOrNull(figuresCodec, value) !== null,
  },
];

/** `kv` must not change. It moves the cursor and yields after each page, mostly an empty list. */
export async function* checkQueues(kv: KvReader, cursor: Cursor = { key: "", sums: [] }): AsyncGenerator<readonly QueueFinding[]> {
  for (const { range, what, isSound, needs, amountsOf, checkSums } of queues) {
    if (cursor.key >= range.end) continue;
    for await (const page of pagesIn(kv, cursor.key > range.begin ? { ...range, begin: cursor.key } : range, 2 * shortPage)) {
      if (needs !== undefined) await prepareReads(kv, page.flatMap(needs));
      for (const entry of page) addAmounts(cursor.sums, amountsOf?.(entry) ?? [], 1);
      cursor.key = keyAfter((page.at(-1) as KvEntry).key);
      yield page.filter((entry) => !isSound(kv, entry)).map(({ key }) => findingOf(what, key));
    }
    const findings = checkSums?.(kv, cursor.sums) ?? [];
    [cursor.key, cursor.sums] = [range.end, []];
    if (findings.length > 0) yield findings;
  }
}

/** Its place in the pass is `SUM,… KEY`. */
export async function* queueStage({ kv, superblock, report }: CheckRun, from: KvKey): AsyncGenerator<KvKey> {
  const keyAt = from.indexOf(" ") + 1;
  const cursor = { key: from.slice(keyAt), sums: from.slice(0, keyAt).split(",").map(Number) };
  for await (const page of checkQueues(kv, cursor)) {
    for (const { message, mend } of page) report("lists", superblock.shard, message, mend);
    yield `${cursor.sums.join()} ${cursor.key}`;
  }
}
