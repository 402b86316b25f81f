/**
 * The tier on one node. It uploads, evicts and fetches for the shards that this node
 * leads, and answers the calls of the coordinator.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import { noteProgress } from "@cfs/engine";
import type { Called, CallsOf, Team, Worker } from "@cfs/engine";
import { parseNumberKey, shardOfSegment, skipDamaged, tierListKey, tierListRange } from "@cfs/namespace";
import type { BlobEntry, KvState, TierPolicy } from "@cfs/namespace";
import type { Shard, StateWatcher } from "@cfs/replication";
import { blobKey } from "./bucket/blob.ts";
import type { Bucket } from "./bucket/bucket.ts";
import { Keyring } from "./bucket/keyring.ts";
import type { Chain } from "./bucket/stream.ts";
import { Admission } from "./data/admission.ts";
import { ColdReader } from "./data/cold-reader.ts";
import { Evictor } from "./data/evictor.ts";
import { Inventory, segmentsIn, segmentsPerAnswer } from "./data/inventory.ts";
import type { Holdings, SegmentSize } from "./data/inventory.ts";
import type { BucketShare } from "./data/snapshot-data.ts";
import { segmentsPerUpload, Uploader } from "./data/uploader.ts";
import { PolicyRoots } from "./earlier/policy-walk.ts";
import { blobUses, compact, entryUses, leftBlobs } from "./garbage/blob-uses.ts";
import type { BlobUse, EntryUse, LeftBlob, UseQuestion } from "./garbage/blob-uses.ts";
import { PolicyQueues } from "./policies/policy-queues.ts";
import { visit } from "./policies/tree-walk.ts";
import type { Visit } from "./policies/tree-walk.ts";
import { digestOf } from "./recovery/drill.ts";
import type { Sample } from "./recovery/drill.ts";
import { recordPages } from "./recovery/record-pages.ts";
import { Shipper } from "./recovery/shipper.ts";
import type { Basis, Shipped } from "./recovery/shipper.ts";
import type { TierSettings } from "./settings.ts";
import { fullness, TierContext } from "./tier-context.ts";
import type { TierHostParts } from "./tier-host.ts";

export interface NodeFigures extends Holdings {
  readonly changeCount: number;
  /** By mounts, since the tier of the node has opened. */
  readonly writtenBytes: number;
  readonly uploadedBytes: number;
  readonly downloadedBytes: number;
  readonly failedRequests: number;
  readonly unreadableCount: number;
  /** 1 while a shard of the node lacks its lists. Earlier releases do not send it. */
  readonly unlistedCount: number;
}

export type CutMark = Pick<NodeFigures, "changeCount" | "writtenBytes">;

/** Earlier releases neither send nor read the optional arguments. */
export interface TierNodeCalls extends CollectorCalls {
  tierSync(): Promise<void>;
  tierFigures(news: { readonly isStoreUp: boolean; readonly isUrgent: boolean; readonly isWanted: boolean }): Promise<NodeFigures>;
  /** Nodes of earlier releases never answer it. */
  tierSnapshotShare(): BucketShare;
  tierMark(): CutMark;
  tierHold(isHeld: boolean): void;
  tierCut(basis?: Basis): Promise<CutMark>;
  tierShip(): Promise<Shipped>;
  /** Begins a stream. Shards without a chain get a snapshot. */
  tierBegin(chains: readonly Chain[], basis?: Basis): Promise<void>;
  /** Gives up the cut and its stream. */
  tierDrop(): void;
  tierPolicyRoots(): Promise<[InodeNumber, TierPolicy][]>;
  tierPolicies(pinned: readonly SegmentId[], forced: readonly SegmentId[]): void;
  tierLookUp(parent: InodeNumber, name: Name): InodeNumber | null;
  tierVisit(ino: InodeNumber, cookie: number, policyRoot: InodeNumber | null): Promise<Visit>;
  tierRecall(id: SegmentId, fullnessMax: number): Promise<boolean>;
  tierUploadAll(): Promise<void>;
  /** The next page; without `after`, all. */
  tierEvicted(after?: SegmentId | 0): Promise<readonly SegmentSize[]>;
  tierDigest(sample: Sample): Promise<string | null>;
}

interface CollectorCalls {
  /** `open` has the blobs and streams that are being written. */
  tierUses(
    question?: UseQuestion,
  ): Promise<{ readonly blobs: readonly BlobUse[]; readonly open: readonly string[]; readonly isListed?: boolean }>;
  /** These two need `hasQueues`. */
  tierEntryUses(entries: readonly BlobEntry[]): Promise<EntryUse[]>;
  tierLeftBlobs(done: readonly LeftBlob[], countMax: number): Promise<LeftBlob[]>;
  tierCompact(thinBlobs: readonly string[], liveIds?: readonly SegmentId[] | null): Promise<void>;
  /** Forgets the copies in these blobs, or in all. Returns segments that have nothing else. */
  tierForget(blobs: readonly string[] | null): Promise<readonly SegmentSize[]>;
}

const figuresWaitMs = 1_000;

export class TierNode {
  readonly tier: TierContext;
  readonly cold: ColdReader;
  readonly policies: PolicyQueues;
  readonly callsOf: CallsOf<TierNodeCalls>;
  readonly #uploader: Uploader;
  readonly #shipper: Shipper;
  readonly #evictor: Evictor;
  readonly #admission: Admission;
  readonly #inventory: Inventory;
  readonly #roots: PolicyRoots;
  readonly #rounds: readonly Worker[];
  #watchers = new DisposableStack();
  readonly #writtenBefore: number;
  #firstNew = new Map<Shard, number>();
  #isUrgent = false;
  #isHolding = false;

  private constructor(tier: TierContext, sync: () => Promise<void>) {
    const { shards, figures, workers } = tier.engine;
    this.tier = tier;
    this.#writtenBefore = figures.bytesWritten;
    this.#uploader = new Uploader(tier);
    this.#shipper = new Shipper(tier, this.#uploader);
    this.#evictor = new Evictor(tier, this.#uploader);
    this.#inventory = new Inventory(tier);
    this.#roots = new PolicyRoots(tier);
    this.cold = new ColdReader(tier, this.#evictor);
    this.policies = new PolicyQueues(tier, this.cold);
    this.#admission = new Admission({ tier, evictor: this.#evictor, sync: () => this.callsOf(shards.team.coordinator).tierSync() });
    this.callsOf = shards.offer(this.#calls(sync), ["tierBegin", "tierCut", "tierShip", "tierSync"]);
    this.#rounds = [
      workers.add({
        name: "tier-evictor",
        task: "frees drives of data that the bucket has",
        // It evicts nothing before it has the policies, and those need all shards.
        needsAllShards: false,
        intervalMs: 250,
        step: async () => {
          this.cold.trim();
          if (this.#admission.isStoreUp) await this.#evictor.round();
        },
      }),
      workers.add({
        name: "tier-snapshots",
        task: "finds the data that only old snapshots use",
        intervalMs: 1_000,
        step: () => this.#evictor.snapshots.pass(),
      }),
      workers.add({
        name: "tier-restore",
        task: "frees what a restore left in the state",
        intervalMs: 5_000,
        step: () => dropRestoredPayloads(tier),
      }),
    ];
  }

  /** `sync` is for the coordinator: it resolves when the bucket has a new set. */
  static open(parts: TierHostParts, bucket: Bucket, settings: TierSettings, sync: () => Promise<void>): TierNode {
    const node = new TierNode(new TierContext(parts, bucket, settings), sync);
    node.#attach();
    node.beginRoster();
    return node;
  }

  #attach(): void {
    const { engine, bucket } = this.tier;
    bucket.onAnswer = noteProgress;
    engine.tier = {
      read: (ino, offsetBytes, lengthBytes, cut) => this.cold.read(ino, offsetBytes, lengthBytes, cut),
      needs: (segment) => this.#shipper.needs(segment),
      creditBytes: () => this.#admission.creditBytes(),
      windowBytes: () => this.#admission.windowBytes(),
      whenAcknowledgeable: () => this.#admission.whenAcknowledgeable(),
    };
  }

  /** The counts and the fetched data of the shards that stay go on. A cut ends with its roster. */
  beginRoster(): void {
    const { list, team } = this.tier.engine.shards;
    this.#evictor.beginRoster();
    this.#inventory.beginRoster();
    this.#uploader.unreadable.clear();
    this.#admission.isStoreUp = true;
    this.#watchers.dispose();
    this.#watchers = new DisposableStack();
    const end = (): void => {
      this.#shipper.endRoster();
      this.#isHolding = false;
      this.#admission.release();
    };
    team.over.then(end, end);
    for (const shard of list) {
      const watcher: StateWatcher = {
        stored: (batch) => this.#roots.stored(batch),
        needsPayload: (index) => this.#shipper.needsPayload(shard, index),
      };
      shard.machine.watcher = watcher;
      this.#watchers.defer(() => {
        if (shard.machine.watcher === watcher) shard.machine.watcher = null;
      });
    }
    for (const rounds of this.#rounds) rounds.resume();
  }

  #calls(tierSync: () => Promise<void>): TierNodeCalls {
    const { tier } = this;
    const { shards, reads } = tier.engine;
    const { guard } = tier.engine.workers;
    return {
      tierSync,
      tierFigures: (news) => this.#figures(news),
      tierSnapshotShare: () => this.#evictor.snapshots.share,
      tierMark: () => {
        // Each set begins here, and so waits until all nodes have the settings.
        tier.mustBeOpen();
        return this.#mark;
      },
      tierHold: (isHeld) => this.#hold(isHeld),
      tierCut: (basis) => this.#cut(basis),
      tierShip: () => {
        const withSegments = tier.settings.options.mode === "cache" || this.#admission.isWritingThrough || this.#isUrgent;
        const isUrgent = (): boolean => this.#isUrgent || tier.fullness > fullness.evictionBegins;
        return guard.run("tier-uploader", () => this.#shipper.ship(withSegments, isUrgent));
      },
      tierBegin: (chains, basis) => this.#shipper.begin(chains, basis),
      tierDrop: () => this.#shipper.drop(),
      tierPolicyRoots: () => {
        this.#firstNew = new Map(shards.list.map((shard) => [shard, shard.state.superblock()?.nextSegment ?? 0]));
        return this.#roots.list();
      },
      tierPolicies: (pinned, forced) =>
        this.#evictor.follow({
          pinned: new Set(pinned),
          forced: new Set(forced),
          firstNew: this.#firstNew,
          atMs: tier.clock.monotonicMs(),
        }),
      tierLookUp: (parent, name) => shards.ofInode(parent).state.dirent(parent, name)?.ino ?? null,
      tierVisit: async (ino, cookie, policyRoot) => {
        const found = await visit(tier, ino, cookie, policyRoot);
        // A warmup must not push out the part of its tree that is on the drives already.
        if (policyRoot === null) for (const [id] of found.segments) this.#evictor.noteUse(id);
        return found;
      },
      tierRecall: (id, fullnessMax) => guard.run("tier-fetcher", () => this.cold.recall(id, fullnessMax)),
      ...this.#collectorCalls(),
      tierUploadAll: () => this.#uploadAll(),
      tierEvicted: (after) => this.#inventory.evicted(after ?? 0, after === undefined ? Infinity : segmentsPerAnswer),
      tierDigest: (sample) => digestOf(shards.ofInode(sample.ino).state, reads, sample),
    };
  }

  #collectorCalls(): CollectorCalls {
    const { tier, cold } = this;
    const run = <Result>(work: () => Promise<Result>): Promise<Result> => tier.engine.workers.guard.run("tier-collector", work);
    return {
      tierUses: async (question = { prefixes: [""], isThorough: true, blobsMax: Infinity }) => {
        // These first: a blob leaves this list only when the records name it.
        const open = [...[...this.#uploader.unnamed].map(blobKey), ...this.#shipper.streamIds.map((id) => `meta/${id}`)];
        return { open, isListed: tier.isListed, blobs: await run(() => blobUses(tier, question)) };
      },
      tierEntryUses: (entries) => run(() => entryUses(tier, entries)),
      tierLeftBlobs: (done, countMax) => run(() => leftBlobs(tier, done, countMax)),
      tierCompact: (blobs, ids = null) => run(() => compact({ tier, cold, uploader: this.#uploader }, blobs, ids)),
      tierForget: (blobs) => this.#inventory.forget(blobs),
    };
  }

  /**
   * A node of an earlier release holds only its acknowledgements. Without the same here, it could
   * capture a change that follows from a proposal that was under way on this node.
   */
  #hold(isHeld: boolean): void {
    const { barrier, team } = this.tier.engine.shards;
    this.#isHolding = isHeld;
    if (isHeld) {
      barrier.hold();
      this.#admission.hold();
    } else {
      // The end of the roster has opened it, and the next one may hold it by now.
      if (!team.isOver) barrier.open();
      this.#admission.release();
    }
  }

  async #cut(basis?: Basis): Promise<CutMark> {
    const mark = { ...this.#mark, changeCount: await this.#shipper.cut(basis) };
    // A late call that ends an earlier hold opens the barrier too.
    if (!this.tier.engine.shards.barrier.isHolding) throw new CfsError("INTERRUPTED", "the upload of a set was given up");
    return mark;
  }

  get #mark(): CutMark {
    return { changeCount: this.tier.changeCount, writtenBytes: this.tier.engine.figures.bytesWritten - this.#writtenBefore };
  }

  async #figures({ isStoreUp, isUrgent, isWanted }: Parameters<TierNodeCalls["tierFigures"]>[0]): Promise<NodeFigures> {
    this.#admission.isStoreUp = isStoreUp;
    this.#isUrgent = isUrgent;
    this.#admission.mountCount = Math.max(1, this.tier.engine.sessions.sessions.filter(({ isSuspended }) => !isSuspended).length);
    await waitAtMost(this.tier.clock, figuresWaitMs, Promise.allSettled([this.#inventory.refresh(isWanted)]));
    const { uploadedBytes, downloadedBytes, reads, writes } = this.tier.bucket;
    const traffic = { uploadedBytes, downloadedBytes, failedRequests: reads.failureCount + writes.failureCount };
    return {
      ...this.#inventory.holdings,
      ...this.#mark,
      ...traffic,
      unreadableCount: this.#uploader.unreadable.size,
      unlistedCount: Number(!this.tier.isListed),
    };
  }

  async #uploadAll(): Promise<void> {
    const { tier } = this;
    const ids: SegmentId[] = [];
    const upload = (): Promise<void> => this.#uploader.upload(ids.splice(0), { check: () => tier.mustBeActive() });
    // Writers can be faster than the upload, so it ends at the segments of now.
    const rangeOf = (state: KvState) => [
      { ...tierListRange("drivesOnly"), end: tierListKey("drivesOnly", state.superblock()?.nextSegment ?? 0) },
    ];
    for await (const page of segmentsIn(tier, rangeOf, skipDamaged))
      if (ids.push(...page.map(({ id }) => id)) >= segmentsPerUpload) await upload();
    await upload();
  }

  follow(settings: TierSettings, team: Team): void {
    const { tier } = this;
    tier.team = team;
    if (settings.revision < tier.settings.revision) return;
    if (settings.options.mode !== tier.settings.options.mode) this.#shipper.isSearchDue = true;
    tier.settings = settings;
    tier.bucket.keyring = new Keyring(settings.dataKeys, tier.bucket.random);
  }

  /** Only for figures, which may lack the dark shards. */
  wherePresent<Result>(call: (calls: Called<TierNodeCalls>) => Promise<Result>): Promise<Result[]> {
    return Promise.all(this.tier.engine.shards.team.present.map((node) => call(this.callsOf(node))));
  }

  /** On the node that serves it. False when the drives are too full. */
  recall(id: SegmentId, fullnessMax: number): Promise<boolean> {
    return this.callsOf(this.ownerOf(id)).tierRecall(id, fullnessMax);
  }

  ownerOf(id: SegmentId): number {
    return this.tier.engine.shards.team.ownerOf(shardOfSegment(id));
  }

  async close(): Promise<void> {
    this.tier.isClosed = true;
    this.tier.engine.tier = null;
    this.tier.bucket.close();
    this.#watchers.dispose();
    // A snapshot may hold the barrier.
    if (this.#isHolding) this.#hold(false);
    await Promise.all([this.#shipper.close(), this.cold.close(), ...this.#rounds.map((rounds) => rounds.close())]);
  }
}

/** A restore puts payloads into the state. They go when the packer has stored them in segments. */
async function dropRestoredPayloads(tier: TierContext): Promise<"done" | undefined> {
  let count = 0;
  for (const shard of tier.engine.shards.list) {
    if (tier.isClosed) break;
    for await (const page of recordPages(shard.machine.space, "L", 64)) {
      count += page.length;
      const unused = page.map(({ key }) => parseNumberKey(key)).filter((index) => !shard.machine.isPayloadInUse(index));
      if (unused.length > 0)
        await shard.run({ type: "changeTier", changes: unused.map((entryIndex) => ({ kind: "dropPayload", entryIndex })) });
    }
  }
  return count === 0 ? "done" : undefined;
}
