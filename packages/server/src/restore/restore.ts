/**
 * The composition root of `cfs repair --from-s3`: makes the first node of a new cluster from a
 * bucket. File data stays in the bucket until somebody reads it.
 *
 * Invariants: a wrong address or key changes nothing. The bucket gets its new owner only when the
 * drives are complete. Each step can be repeated, so the same command goes on after a kill.
 */
import { CfsError, systemClock, systemRandom } from "@cfs/core";
import { sumOf } from "@cfs/engine";
import { KvState } from "@cfs/namespace";
import type { TargetOutline } from "@cfs/notices";
import type { BucketAddress } from "@cfs/tier";
import { Keyring, Knock, knockWaitMs, readOwner, setAt, unlock } from "@cfs/tier/bucket";
import type { Bucket, ConsistentSet, Head } from "@cfs/tier/bucket";
import type { Job, MissingFile } from "@cfs/tier/recovery";
import { becomeOwner, filesWithGaps, findGaps, openBucket, SetLoader } from "@cfs/tier/recovery";
import { checkMachine } from "../main.ts";
import type { ServerOptions } from "../main.ts";
import { writeBlankTargets } from "../notices/notice-files.ts";
import { serveReadOnly } from "./read-only-phase.ts";
import type { ReadOnlyPhase } from "./read-only-phase.ts";
import { checkDirectories, RestoredDrives } from "./restored-drives.ts";
import type { RestoreMark } from "./restored-drives.ts";
export { newProgress } from "@cfs/tier/recovery";

export interface RestoreSource extends BucketAddress {
  /** Is called when the bucket has a file system. One of the keys must fit. */
  readonly keys: () => Promise<readonly string[]>;
}

export interface RestoreOptions extends RestoreSource, Pick<ServerOptions, "driveKey" | "devices"> {
  readonly data: readonly string[];
  /** Since 1970; null for the newest set. */
  readonly atMs: number | null;
  /** The new cluster only reads the bucket, and its owner stays. */
  readonly isCopy: boolean;
  /** Throws unless the owner may lose the bucket. Nothing has changed by then. */
  readonly confirmTakeOver: () => Promise<void>;
  /** The owner counts as lost when it is silent for so long. Null: the restore does not ask. */
  readonly silenceMs: number | null;
  /** Fetches and verifies all file data. */
  readonly isThorough: boolean;
  /** The server that will follow. Mounts can read at its address during the restore. */
  readonly server: ServerOptions | null;
  readonly onReadable: (phase: Pick<ReadOnlyPhase, "address" | "tokens">) => void;
  /** The restore waits so long for an answer of the owner. */
  readonly onWaiting: (waitMs: number) => void;
}

export interface RestoreReport {
  readonly clusterId: string;
  /** Of the set, since 1970. */
  readonly timeMs: number;
  readonly inodeCount: number;
  readonly dataBytes: number;
  readonly isCopy: boolean;
  readonly isResumed: boolean;
  readonly missing: readonly MissingFile[];
  /** Those of the cluster that wrote the bucket. The new one sends to none of them. */
  readonly noticeTargets: readonly TargetOutline[];
}

interface Opened {
  readonly owner: string;
  readonly head: Head;
  readonly key: string;
  readonly dataKeys: readonly string[];
}

async function openSource(bucket: Bucket, source: RestoreSource): Promise<Opened> {
  const { location } = bucket.store;
  await bucket.greet();
  const owner = await readOwner(bucket);
  if (owner === null) throw new CfsError("NOT_FOUND", `${location} has no cfs file system`, { details: { next: "check the prefix" } });
  const { key, dataKeys } = unlock(bucket, owner, await source.keys());
  bucket.keyring = new Keyring(dataKeys, bucket.random);
  const head = await bucket.readHead(owner.clusterId);
  if (head === null || head.sets.length === 0)
    throw new CfsError("NO_DATA", `${location} has no complete set: its first upload has not ended`, {
      details: { next: "if the cluster still runs: cfs admin tier flush" },
    });
  return { owner: owner.clusterId, head, key, dataKeys };
}

/** The times of all sets, since 1970. */
export async function listSets(source: RestoreSource): Promise<number[]> {
  using bucket = await openBucket({ clock: systemClock(), random: systemRandom() }, source);
  return (await openSource(bucket, source)).head.sets.map(({ timeMs }) => timeMs);
}

export async function restore(options: RestoreOptions, job: Job): Promise<RestoreReport> {
  const { url, endpoint, data, atMs, isCopy, server } = options;
  const parts = { clock: systemClock(), random: systemRandom() };
  await checkDirectories(data);
  if (server !== null) await checkMachine(server);
  using bucket = await openBucket(parts, options);
  job.signal.addEventListener("abort", () => bucket.close(), { once: true });
  const source = await openSource(bucket, options);
  const wanted = setAt(source.head.sets, atMs ?? Number.POSITIVE_INFINITY);
  if (!isCopy) await options.confirmTakeOver();
  const mustStaySilent = await askOwner(bucket, source, options);
  await using target = await RestoredDrives.open(parts, data, options.driveKey, options.devices);
  const isResumed = target.mark !== null;
  const mark = markOf(target, source, wanted, options);
  const { set, head } = mark;
  target.setMark(mark);
  const withHint = (cause: unknown): never => {
    const { code, text } = CfsError.from(cause);
    throw code === "CORRUPT" ? new CfsError(code, text, { cause, details: { next: earlierSetHint(head, text) } }) : cause;
  };
  const loader = await SetLoader.open({ bucket, kv: target.kv, job }, { ...mark, shardCount: head.shardCount }).catch(withHint);
  await using phase = server && (await serveReadOnly({ bucket, target, loader }, server).catch(withHint));
  if (phase !== null) options.onReadable(phase);
  await loader.loadAll((loadedCount) => target.setMark({ ...mark, loadedCount })).catch(withHint);
  const shards = loader.spaces;
  const missing = await filesWithGaps(shards, await findGaps(bucket, shards, options.isThorough, job), job);
  const state = isCopy ? "reading" : "active";
  await target.adopt(loader, { url, endpoint, revision: 0, dataKeys: source.dataKeys, options: head.options, state });
  const { noticeTargets = [] } = head;
  // A warning would ask for the original's heartbeat, and the copy would then hide its death.
  if (!isCopy) await writeBlankTargets(target.drives.list, target.keys, noticeTargets);
  await mustStaySilent();
  if (!isCopy) await takeOver(bucket, { ...source, isForced: options.silenceMs === null }, target, mark);
  await target.complete((await phase?.end()) ?? []);
  const { inodes: inodeCount, allocatedBytes: dataBytes } = sumOf(shards.map((space) => new KvState(space).usage()));
  return { clusterId: target.drives.clusterId, timeMs: set.timeMs, inodeCount, dataBytes, isCopy, isResumed, missing, noticeTargets };
}

/**
 * An owner that runs answers before the restore touches a drive. The result waits for the rest of
 * the time, which an owner needs that is restarting or has trouble with the store.
 */
async function askOwner(bucket: Bucket, { owner }: Opened, { isCopy, silenceMs, onWaiting }: RestoreOptions): Promise<() => Promise<void>> {
  if (isCopy || silenceMs === null) return () => Promise.resolve();
  const knock = new Knock(bucket, owner);
  await knock.send();
  onWaiting(silenceMs);
  const mustStaySilent = async (waitMs = silenceMs): Promise<void> => {
    if (await knock.isAnswered(waitMs)) throw stillRuns(bucket);
  };
  await mustStaySilent(knockWaitMs);
  return mustStaySilent;
}

function markOf(target: RestoredDrives, source: Opened, wanted: ConsistentSet, { data, atMs, isCopy }: RestoreOptions): RestoreMark {
  const mark = target.mark ?? { source: source.owner, head: source.head, set: wanted, loadedCount: 0 };
  // The newest set of a cluster that runs is another one at each attempt.
  const isSame = mark.source === source.owner && (mark.set.number === wanted.number || (isCopy && atMs === null));
  if (isSame || source.owner === target.drives.clusterId) return mark;
  throw new CfsError("NOT_EMPTY", `${data[0]} holds a part of another restore, of ${new Date(mark.set.timeMs).toISOString()}`, {
    details: { next: "repeat that command, or empty the directories" },
  });
}

/** `failure` begins with the key of a damaged part. */
function earlierSetHint({ sets }: Head, failure: string): string {
  const [, stream, part] = failure.split(/[ /]/);
  const sound = sets.findLast(({ streams }) => !streams.some(({ id, partCount }) => id === stream && Number(part) < partCount));
  if (sound === undefined) return "all sets need this object; look for it in a version or a copy of the bucket";
  return `empty the directories, and restore the newest set without it: --at ${new Date(sound.timeMs).toISOString()} --take-over`;
}

function stillRuns({ store }: Bucket): CfsError {
  return new CfsError("BUSY", `the cluster that owns ${store.location} still runs`, {
    details: { next: "stop it first, or restore beside it: --copy" },
  });
}

async function takeOver(
  bucket: Bucket,
  { owner, key, dataKeys, isForced }: Opened & { readonly isForced: boolean },
  { drives: { clusterId }, stamp }: RestoredDrives,
  { source, head, set }: RestoreMark,
): Promise<void> {
  const newest = head.sets.at(-1)?.number ?? 0;
  if ((await readOwner(bucket))?.clusterId !== owner) throw stillRuns(bucket);
  if (!isForced && owner === source && (await bucket.readHead(source))?.sets.at(-1)?.number !== newest) throw stillRuns(bucket);
  // An earlier set becomes the newest one, and the sets between them stay for their time.
  const again = set.number === newest ? [] : [{ ...set, number: newest + 1, timeMs: bucket.clock.wallTime().sec * 1000 }];
  await bucket.writeHead(clusterId, { ...head, ...stamp, epoch: 0, foreignSet: 0, sets: [...head.sets, ...again] });
  await becomeOwner(bucket, { clusterId, key, dataKeys, isForced });
}
