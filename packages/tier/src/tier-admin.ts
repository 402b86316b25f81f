/** What operators ask of the tier: `cfs admin tier`, `cfs admin drill` and `cfs warmup`. */
import type { TierSetRequest } from "@cfs/api";
import { CfsError, formatBytes, inParallel, pause, rootInode, shownText, wallMs } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import { filesIn, heldFiles } from "@cfs/engine";
import type { TierOptions } from "./bucket/catalog.ts";
import { rotatedKeys } from "./bucket/keyring.ts";
import { claim, writeOwner } from "./bucket/owner.ts";
import type { SegmentSize } from "./data/inventory.ts";
import { takeBack } from "./data/take-back.ts";
import { beginPhase, newProgress } from "./job.ts";
import type { Job } from "./job.ts";
import { mustOwn, openBucket } from "./open-bucket.ts";
import { visitsBelow } from "./policies/tree-walk.ts";
import type { BucketAddress, TierSettings } from "./settings.ts";
import { fullness } from "./tier-context.ts";
import type { TierHost } from "./tier-host.ts";
import type { TierLead } from "./tier-lead.ts";
import type { TierNode } from "./tier-node.ts";

const dayMs = 86_400_000;
const defaults: TierOptions = {
  mode: "cache",
  ageMs: 7 * dayMs,
  intervalMs: 5_000,
  retentionMs: 7 * dayMs,
  uploadBytesPerSecond: 0,
  downloadBytesPerSecond: 0,
  drillEveryMs: 0,
};
const recallsAtOnce = 16;
const failuresMax = 100;
/** A walk remembers so many segments, because neighbours share them. */
const recentMax = 100_000;

type Pages = AsyncIterable<readonly SegmentSize[]>;

export class TierAdmin {
  readonly #host: TierHost;

  constructor(host: TierHost) {
    this.#host = host;
  }

  get #lead(): TierLead {
    if (this.#host.lead !== null) return this.#host.lead;
    throw new CfsError("NOT_FOUND", "this file system has no S3 tier", { details: { next: "cfs admin tier set --s3 s3://BUCKET/PREFIX" } });
  }

  async set({ url, endpoint, key, isPaused, isNewKey, isTakeBack, isKeySaved, options: changed }: TierSetRequest): Promise<void> {
    const host = this.#host;
    const options = checked({ ...(host.settings?.options ?? defaults), ...changed });
    const saving = isKeySaved === undefined ? {} : { keyUnsavedSinceMs: isKeySaved ? undefined : wallMs(host.parts.clock) };
    if (host.settings === null && url !== undefined)
      return this.#create({ url, endpoint: endpoint ?? "" }, checkedKey(key), { options, ...saving });
    const { tier } = this.#lead.node;
    const { settings, bucket } = tier;
    if ((url ?? settings.url) !== settings.url)
      throw new CfsError("EXISTS", `this file system has its tier in ${settings.url}`, {
        details: { next: "to leave it first: cfs admin tier remove" },
      });
    if (settings.state === "reading" && (isPaused !== undefined || isNewKey === true || isTakeBack === true)) tier.mustBeActive();
    if (isTakeBack === true) return takeBack(host, this.#lead, checkedKey(key).split("\n"));
    const next = { ...settings, ...saving, options, endpoint: endpoint ?? settings.endpoint };
    if (next.endpoint !== settings.endpoint) {
      this.#mustMeetNoOrigin(next);
      using moved = await openBucket(host.parts, next);
      await moved.greet();
      await mustOwn(moved, host.parts.clusterId);
    }
    if (isPaused !== undefined) next.state = isPaused ? "paused" : "active";
    if (isNewKey === true) {
      next.dataKeys = rotatedKeys(settings.dataKeys, checkedKey(key));
      await tier.mustOwn();
      // The bucket must have a data key before anything is sealed with it.
      await writeOwner(bucket, host.parts.clusterId, checkedKey(key), next.dataKeys);
    }
    return host.change(next);
  }

  #mustMeetNoOrigin(address: BucketAddress): void {
    const other = this.#host.parts.originAt?.(address);
    if (other === undefined) return;
    throw new CfsError("INVALID", `${shownText(address.url)} overlaps ${shownText(other)}, which an origin shows`, {
      details: { next: "the tier owns its prefix, so give it another one" },
    });
  }

  async #create(address: BucketAddress, key: string, chosen: Pick<TierSettings, "options" | "keyUnsavedSinceMs">): Promise<void> {
    const host = this.#host;
    this.#mustMeetNoOrigin(address);
    await inParallel(host.parts.engine.shards.team.nodes, 8, (node) =>
      host
        .callsOf(node)
        .tierCheck(address)
        .catch((cause: unknown) => {
          const { code, text, details } = CfsError.from(cause);
          const next =
            "each server needs the credentials itself: in ~/.aws/credentials, or in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY at its start";
          throw new CfsError(code, `server ${node}: ${text}`, {
            cause,
            details: code === "ACCESS_DENIED" ? { next: `${details["next"] ?? "check the keys"}; ${next}` } : details,
          });
        }),
    );
    using bucket = await openBucket(host.parts, address);
    await host.change({ ...address, ...chosen, state: "active", dataKeys: await claim(bucket, host.parts.clusterId, key) });
  }

  async flush(job: Job): Promise<void> {
    const lead = this.#lead;
    lead.flushCount++;
    try {
      // "Everything" includes what the mounts and their kernels still hold.
      await this.#host.parts.engine.snapshots.flushMounts();
      const before = await lead.currentStatus();
      beginPhase(job, "upload", before.atRiskBytes);
      const synced = this.#uploadAll(lead).then(() => true);
      while ((await Promise.race([synced, pause(this.#host.parts.clock, 250)])) !== true) {
        job.signal.throwIfAborted();
        job.progress.doneBytes = Math.min(before.atRiskBytes, lead.status.uploadedBytes - before.uploadedBytes);
      }
      job.progress.doneBytes = (await lead.currentStatus()).uploadedBytes - before.uploadedBytes;
      if (lead.unreadableCount > 0)
        job.progress.findings.push(`${lead.unreadableCount} segments cannot be read; cfs admin scrub names the files`);
    } finally {
      lead.flushCount--;
    }
  }

  async #uploadAll(lead: TierLead): Promise<void> {
    const { node, sets } = lead;
    await lead.whenDeduplicated();
    sets.doubt();
    await sets.sync();
    if (node.tier.settings.options.mode === "cache") return;
    await node.callsOf.everywhere((calls) => calls.tierUploadAll());
    await sets.sync();
  }

  drill(job: Job, sampleCount: number): Promise<void> {
    return this.#lead.drill(job, sampleCount);
  }

  /** `path` begins at the root of the file system. */
  async warmup(job: Job, path: string): Promise<void> {
    const { node } = this.#lead;
    let ino = rootInode;
    for (const name of Buffer.from(path)
      .toString("latin1")
      .split("/")
      .filter((one) => one !== "")) {
      const child = await node.callsOf.ofInode(ino).tierLookUp(ino, name as Name);
      if (child === null) throw new CfsError("NOT_FOUND", `the file system has no ${path}`);
      ino = child;
    }
    let totalBytes = 0;
    for await (const page of evictedBelow(node, ino, job)) totalBytes += bytesOf(page);
    await this.#recall(job, totalBytes === 0 ? [] : evictedBelow(node, ino, { ...job, progress: newProgress() }), totalBytes, true);
  }

  /** Fetches everything, and forgets the bucket. The objects stay there. */
  async remove(job: Job): Promise<void> {
    // The command may be repeated after its answer was lost.
    if (this.#host.settings === null) return;
    const { node } = this.#lead;
    const { settings, engine } = node.tier;
    const { bucketOnlyBytes } = await this.#lead.currentStatus();
    if (bucketOnlyBytes > engine.capacity.availableBytes)
      throw new CfsError("NO_SPACE", `${formatBytes(bucketOnlyBytes)} are only in the bucket, and do not fit the drives`, {
        details: { next: "add drives or delete files" },
      });
    if (settings.state === "active") await this.#host.change({ ...settings, state: "paused" });
    if (!(await this.#recall(job, allEvicted(node), bucketOnlyBytes, false))) return;
    // An eviction that was under way can add some more.
    for (let left; (left = await node.callsOf.everywhere((calls) => calls.tierForget(null))).flat().length > 0;)
      if (!(await this.#recall(job, left, bytesOf(left.flat()), false))) return;
    await node.policies.clear();
    await this.#host.change(null);
  }

  /** False when some data could not be fetched. The findings name its files. */
  async #recall(job: Job, pages: Pages | (readonly SegmentSize[])[], totalBytes: number, mayEvict: boolean): Promise<boolean> {
    const lead = this.#lead;
    const { tier } = lead.node;
    const full = new CfsError("NO_SPACE", `${formatBytes(totalBytes)} from the bucket do not fit the drives`, {
      details: { next: "name fewer files, or add drives" },
    });
    const isEvicting = mayEvict && tier.isActive;
    if (isEvicting && totalBytes > fullness.evictionBegins * tier.capacityBytes) throw full;
    beginPhase(job, "fetch", totalBytes);
    const failures = new Map<SegmentId, string>();
    const recall = (id: SegmentId): Promise<boolean> =>
      lead.node.recall(id, isEvicting ? fullness.recallEnds : 1).catch((reason: unknown) => {
        if (CfsError.from(reason).code !== "IO" || tier.bucket.reads.problem !== null) throw reason;
        if (failures.size < failuresMax) failures.set(id, CfsError.from(reason).text);
        return true;
      });
    const fetch = async ({ id, segmentBytes }: SegmentSize): Promise<void> => {
      for (let waitCount = 0; !job.signal.aborted && !(await recall(id)); waitCount++) {
        if (waitCount === (isEvicting ? 60 : 4)) throw full;
        await pause(tier.clock, 500);
      }
      job.signal.throwIfAborted();
      if (!failures.has(id)) job.progress.doneBytes += segmentBytes;
      job.progress.totalBytes = Math.max(totalBytes, job.progress.doneBytes);
    };
    for await (const page of pages) await inParallel(page, recallsAtOnce, fetch);
    const files = await filesIn(tier.engine, [...failures.keys()], job.signal);
    job.progress.findings.push(...new Set([...failures].map(([id, reason]) => `${reason}${heldFiles(files.get(id))}`)));
    return failures.size === 0;
  }
}

function bytesOf(segments: readonly SegmentSize[]): number {
  return segments.reduce((sum, { segmentBytes }) => sum + segmentBytes, 0);
}

async function* evictedBelow(node: TierNode, root: InodeNumber, { signal, progress }: Job): Pages {
  const recent = new Set<SegmentId>();
  const page: SegmentSize[] = [];
  for await (const { segments, fileCount } of visitsBelow(node, root, false, signal)) {
    progress.fileCount += fileCount;
    if (recent.size > recentMax) recent.clear();
    for (const [id, segmentBytes] of segments) {
      if (segmentBytes > 0 && !recent.has(id)) page.push({ id, segmentBytes });
      recent.add(id);
    }
    if (page.length >= 64 * recallsAtOnce) yield page.splice(0);
  }
  yield page;
}

async function* allEvicted({ tier, callsOf }: TierNode): Pages {
  for (const node of tier.engine.shards.team.nodes) {
    for (let after: SegmentId | 0 | undefined = 0; after !== undefined;) {
      const last: number = after;
      // A node of an earlier release sends all each time.
      const page: SegmentSize[] = (await callsOf(node).tierEvicted(after)).filter(({ id }) => id > last);
      yield page;
      after = page.at(-1)?.id;
    }
  }
}

function checkedKey(key = ""): string {
  if (key.length < 32) throw new CfsError("INVALID", "the key of a tier has at least 32 characters");
  return key;
}

function checked(options: TierOptions): TierOptions {
  const { mode, intervalMs, retentionMs, drillEveryMs, snapshotAgeMs = 0, uploadBytesPerSecond, downloadBytesPerSecond } = options;
  const [wrong] = [
    !["cache", "tiered"].includes(mode) && "the mode is cache or tiered",
    (intervalMs < 100 || intervalMs > dayMs) && "the interval is from 100ms to 1d",
    retentionMs < 1_000 && "the retention is at least 1s",
    drillEveryMs > 0 && drillEveryMs < 1_000 && "the time between drills is at least 1s",
    snapshotAgeMs > 0 && snapshotAgeMs < 1_000 && "the age of snapshots is at least 1s, or 0 for never",
    [uploadBytesPerSecond, downloadBytesPerSecond].some((rate) => rate > 0 && rate < 64 << 10) &&
      "a rate is at least 64K, or 0 for no limit",
  ].filter((text) => text !== false);
  if (wrong !== undefined) throw new CfsError("INVALID", wrong, { details: { next: "see: cfs admin tier set --help" } });
  return options;
}
