/**
 * Recounts the states of all shards, and lists what does not add up: the heart of fsck, and the
 * oracle of the tests (docs/internals/fsck.md).
 *
 * It reads through the key-value store alone, and changes nothing. The stores must not change, and
 * must be of one moment without transactions. Time is linear in the records, and memory is flat.
 */
import type { InodeNumber } from "@cfs/core";
import { superblockKey } from "../format/keys.ts";
import { decodeSuperblock } from "../format/system-format.ts";
import type { KvKey, KvReader } from "../kv/ordered-kv.ts";
import type { MendItem } from "../operations/mend.ts";
import type { Homes } from "../references/homes.ts";
import { regionBytes } from "../state/records.ts";
import type { Superblock, Usage } from "../state/records.ts";
import type { Terms } from "./balance.ts";
import { lookAtLinks, onEachNode } from "./check-links.ts";
import { checkSnapshots } from "./check-versions.ts";
import { checkedShard } from "./checked-shard.ts";
import type { CheckedShard } from "./checked-shard.ts";
import { FindingList } from "./finding-list.ts";
import type { Peers } from "./peers.ts";
import { unevenLinks } from "./shard-pass.ts";
import type { BalanceName, CountName } from "./shard-pass.ts";
import { watched } from "./stream.ts";

export interface Problem {
  /** Where it was found, and where `mends` belong. */
  readonly shard: number;
  /** The kind of thing that is wrong: inode, directory, region, segment, logRun, orphan, zombie, session, usage, superblock, record, version, snapshot, trash, quota. */
  readonly what: string;
  /** Which one: a number as text, or empty. */
  readonly id: string;
  readonly message: string;
  /** What puts it right, as far as that can be proved; empty where only a person can know. */
  readonly mends: readonly ProblemMend[];
}

/** An item for the `mend` command, or `reap`, which is a command of its own. */
export type ProblemMend = MendItem | { readonly kind: "reap"; readonly ino: InodeNumber };

export interface CheckLimits {
  /** Suspects whose links a second look counts at once, about 100 bytes each. */
  readonly inodesPerPass: number;
  /** The same for the chunks of suspect segments, up to 1 KiB each with their records. */
  readonly chunksPerPass: number;
  /** Of files or extents, between two points from which a pass can go on. */
  readonly recordsPerStep: number;
  /** So many are listed with a repair, and so many without. One last line counts the others. */
  readonly problemsMax: number;
}

export const checkDefaults: CheckLimits = { inodesPerPass: 250_000, chunksPerPass: 100_000, recordsPerStep: 16_384, problemsMax: 1000 };

/** What the stages of the pass over one shard share. */
export interface CheckRun {
  readonly kv: KvReader;
  readonly peers: Peers;
  readonly limits: CheckLimits;
  readonly superblock: Superblock;
  /** Sums as recounted. */
  readonly counts: Record<CountName, number>;
  readonly terms: Readonly<Record<BalanceName, Terms>>;
  readonly links: Terms;
  /** The lists that were read last, by run of the log. Null: there is none, or it was reported. */
  readonly loggedParcels: Map<number, Homes | null>;
  readonly report: (what: string, id: string | number, message: string, ...mends: readonly ProblemMend[]) => void;
  /** A problem was not listed, so a second look need not go on. */
  readonly isFull: () => boolean;
}

/** The records of a shard, which may be on another node. */
export interface ShardReader extends Pick<KvReader, "scan"> {
  get(key: KvKey): Uint8Array | null | Promise<Uint8Array | null>;
}

/** What the steps over all shards know of one. */
export interface LinkRun extends Pick<CheckRun, "report"> {
  readonly shard: number;
  readonly kv: CheckedShard;
}

export interface Findings {
  readonly problems: readonly Problem[];
  readonly unlistedCount: number;
}

/** What an earlier look has not cleared, by the number of the shard. */
export interface CheckScope {
  readonly records: readonly boolean[];
  readonly links: readonly boolean[];
}

export interface CheckOptions extends Partial<CheckLimits> {
  readonly signal?: AbortSignal;
  /** Hears how many more records were read in order. `expectedRecords` estimates their sum. */
  readonly onRead?: (count: number) => void;
}

/** Inode, name, and data or list of each file; each region twice; each segment with its keys. */
export function expectedRecords({ inodes, allocatedBytes, segments }: Usage): number {
  return 3 * inodes + Math.ceil((2 * allocatedBytes) / regionBytes) + Math.min(inodes, 64 * segments) + 13 * segments;
}

/** `stores`: of all shards, by number. */
export function checkState(stores: readonly KvReader[], { signal, onRead, ...limits }: CheckOptions = {}): Promise<Problem[]> {
  const hear = (count: number): void => {
    signal?.throwIfAborted();
    onRead?.(count);
  };
  const shards = stores.map((kv, shard) => checkedShard({ kv: watched(kv, hear), shard, shards: () => stores }));
  return checkShards(shards, limits);
}

/** As `checkState`, for shards on several nodes. */
export async function checkShards(
  shards: readonly CheckedShard[],
  limits: Partial<CheckLimits> = {},
  scope?: CheckScope,
): Promise<Problem[]> {
  const list = new FindingList({ ...checkDefaults, ...limits });
  const runs = shards.map((kv, shard) => ({ kv, shard, report: list.reporter(shard) }));
  await onEachNode(runs, (run) => checkSuperblock(run, shards.length));
  if (list.problems.length > 0) return list.problems;
  const snapshotCuts = await checkSnapshots(runs);
  const links: (readonly number[])[] = [];
  await onEachNode(runs, async ({ kv, shard }) => {
    if (scope?.records[shard] === false) return;
    const found = await kv.check(list.limits, snapshotCuts);
    list.add(found);
    if (found.links !== null) links.push(found.links);
  });
  const doomed = list.problems.filter(dropsContent);
  const isOpen = (shard: number): boolean => scope?.links[shard] !== false || doomed.some((problem) => problem.shard === shard);
  const targets = links.length === shards.length ? unevenLinks(links) : runs.map(({ shard }) => isOpen(shard));
  const nameless = new Set(doomed.map(({ id }) => Number(id)));
  if (targets.includes(true)) await lookAtLinks(runs, targets, nameless, list);
  const problems = keepNamed(keepUncounted(list.problems), (ino) => !nameless.has(ino));
  if (list.isFull)
    problems.push({ shard: 0, what: "check", id: "", message: `${list.unlistedCount} more problems are not listed`, mends: [] });
  return problems;
}

/** Its repair deletes an inode without links, or what is left of one that does not exist. */
function dropsContent({ what, mends }: Problem): boolean {
  return mends.some(({ kind }) => kind === "reap" || (kind === "marks" && (what === "region" || what === "orphan")));
}

/** Nothing is taken for garbage while a name may lead to it. */
export function keepNamed(problems: readonly Problem[], mayHaveName: (ino: number) => boolean): Problem[] {
  return problems.map((problem) => (dropsContent(problem) && mayHaveName(Number(problem.id)) ? { ...problem, mends: [] } : problem));
}

function releasesData(mend: ProblemMend): boolean {
  if (mend.kind === "segment") return mend.refs.some(({ delta }) => delta < 0);
  if (mend.kind === "extentBytes") return mend.bytes.some(({ delta }) => delta < 0);
  if (mend.kind === "logRun") return mend.extentsDelta < 0 || mend.bytesDelta < 0;
  return mend.kind === "usage" && mend.name === "journalLiveBytes" && mend.delta < 0;
}

/** A recount lacks the extents of an unreadable region or version. A replica may have them. */
function keepUncounted(problems: readonly Problem[]): Problem[] {
  const unread = problems.filter(({ what, id }) => what === "record" && /^(H.{4})?E/s.test(Buffer.from(id, "hex").toString("latin1")));
  const shards = new Set(unread.map(({ shard }) => shard));
  return problems.map((problem) => (shards.has(problem.shard) && problem.mends.some(releasesData) ? { ...problem, mends: [] } : problem));
}

async function checkSuperblock({ kv, shard, report }: LinkRun, shardCount: number): Promise<void> {
  const bytes = await kv.get(superblockKey);
  if (bytes === null) return report("superblock", "", "it does not exist: the file system was never created");
  const stored = decodeSuperblock(bytes);
  if (stored.shard !== shard || stored.shardCount !== shardCount)
    report("superblock", "", `shard ${shard} of ${shardCount} says that it is shard ${stored.shard} of ${stored.shardCount}`);
}
