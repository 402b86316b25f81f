/**
 * Builds the whole state of the repaired cluster in a scratch store, from the newest replica of
 * each shard. So the list of losses describes exactly what a yes puts in place.
 */
import { CfsError } from "@cfs/core";
import { treeTableOf } from "@cfs/engine";
import { mustKnowRules, tierKey, tierStampsKey } from "@cfs/namespace";
import type { SnapshotKv } from "@cfs/namespace";
import { decodeSettings } from "@cfs/tier";
import { beginPhase, encodeStamps } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import type { TierSettings } from "@cfs/tier";
import type { Finding, FindingCounts } from "../remains/finding.ts";
import { newestFirst } from "../remains/node-remains.ts";
import type { ReplicaFacts } from "../remains/node-remains.ts";
import { endTransactions } from "../remains/open-transactions.ts";
import type { BucketShards } from "./bucket-shards.ts";
import { LostData } from "./lost-data.ts";
import { tablesOf } from "./members.ts";
import { mendTree } from "./mend-tree.ts";
import { NewShard } from "./new-shard.ts";
import type { Found } from "./others.ts";
import type { Order, ShardSource } from "./survivor-calls.ts";
import { UsedCounts } from "./used-counts.ts";

/** Plain data: the command prints these fields with `--json`. */
export interface RepairPlan {
  readonly clusterId: string;
  readonly survivors: readonly number[];
  readonly lostServers: readonly { readonly number: number; readonly address: string }[];
  /** Ids of drives that survivors lack. */
  readonly lostDrives: readonly string[];
  readonly shardCount: number;
  /** Their last changes may be missing without a trace. */
  readonly shardsWithoutMajority: readonly number[];
  readonly shardsFromBucket: readonly number[];
  /** They begin empty. */
  readonly lostShards: readonly number[];
  readonly bucketBytes: number;
  /** Of whole files. */
  readonly fileCount: number;
  readonly counts: FindingCounts;
  readonly hasNewAuthority: boolean;
}

/** Spare voters get small writes late (decision 0132), and a majority may have lost writes too. */
export function riskText({ shardsWithoutMajority: { length }, shardCount }: RepairPlan): string {
  const cause = length === 0 ? "if drives of the survivors have lost writes" : `${length} of ${shardCount} shards have no majority`;
  return `${cause}: synced writes may be missing, above all those of the last second before the loss, and no list can name them`;
}

export interface PlanParts {
  readonly store: SnapshotKv;
  readonly survivors: readonly Found[];
  readonly loadBucket: ((settings: TierSettings) => Promise<BucketShards>) | null;
  readonly isForced: boolean;
  readonly job: Job;
  readonly report: (finding: Finding) => void;
}

export interface Draft extends Pick<Order, "term" | "indexes"> {
  readonly plan: Omit<RepairPlan, "counts">;
  readonly first: NewShard;
}

interface Offer {
  readonly facts: ReplicaFacts;
  readonly source: ShardSource;
}

/** Lost servers never hold so many elections, so all drives refuse their epochs. */
const termStep = 2 ** 20;

/** A node that has lost a part of its journal cannot vote. */
function hasMajority(offer: Offer | undefined, survivors: readonly Found[]): boolean {
  const sound = survivors.flatMap(({ greeting }) => (greeting.hasLoss ? [] : greeting.node));
  const lists = offer?.facts.voters ?? [];
  return lists.length > 0 && lists.every((voters) => 2 * voters.filter((node) => sound.includes(node)).length > voters.length);
}

function sourcesOfNewest(offers: readonly Offer[]): ShardSource[] {
  return offers.filter((offer) => newestFirst(offers[0] as Offer, offer) === 0).map(({ source }) => source);
}

/** The bucket has neither the members of the cluster nor its own address. */
async function takeFirstShard(first: NewShard, bucket: BucketShards, job: Job): Promise<void> {
  const [trust, settings] = [first.state.trust(), first.state.tierSettings()];
  await first.fill([bucket], job);
  first.state.setTrust({ ...trust, audited: new Map() });
  first.state.setTierRecord(tierKey, settings);
}

export async function draftRepair(parts: PlanParts): Promise<Draft> {
  const { store, survivors, loadBucket, job } = parts;
  const offers: Offer[] = survivors.flatMap((source) => source.greeting.replicas.map((facts) => ({ facts, source })));
  const offersFor = (shard: number): Offer[] => offers.filter(({ facts }) => facts.shard === shard).sort(newestFirst);
  const [[top], first] = [offersFor(0), new NewShard(store, 0)];
  if (top === undefined)
    throw new CfsError("NO_DATA", "no survivor has the first shard, which lists the servers and drives", {
      details: { next: "with a bucket: cfs repair --from-s3; else: cfs salvage --help" },
    });
  await first.fill(sourcesOfNewest(offersFor(0)), job);
  const { clusterId, shardCount } = first.superblock;
  const shards = Array.from({ length: shardCount }, (_, shard) => (shard === 0 ? first : new NewShard(store, shard)));
  const shardsWith = (isIt: (best: Offer | undefined) => boolean): number[] =>
    [...shards.keys()].filter((shard) => isIt(offersFor(shard)[0]));
  const shardsWithoutMajority = shardsWith((best) => !hasMajority(best, survivors));
  if (shardsWithoutMajority.length === 0 && !parts.isForced)
    throw new CfsError("INVALID", "the servers that are left have a majority in every shard, so there is nothing to force", {
      details: { next: "start them, then give up lost servers: cfs admin node remove; only if they cannot start, add --force" },
    });
  const settings = decodeSettings(first.state.tierSettings());
  const bucket = settings && loadBucket && (await loadBucket(settings));
  if (bucket !== null) offers.push(...bucket.replicas.map((facts) => ({ facts, source: bucket })));
  const [shardsFromBucket, lostShards] = [shardsWith((best) => best?.source === bucket), shardsWith((best) => best === undefined)];
  beginPhase(job, "shards", 0);
  if (bucket !== null && shardsFromBucket.includes(0)) await takeFirstShard(first, bucket, job);
  const [before, tables] = [first.superblock, tablesOf(first.superblock, survivors)];
  first.state.setSuperblock({ ...before, ...tables });
  // The next head gets a stamp that lost servers do not know, which ends their use of the bucket.
  if (bucket?.head)
    first.state.setTierRecord(
      tierStampsKey,
      encodeStamps({ known: [{ writer: bucket.head.writer, revision: bucket.head.revision }], timeMs: null }),
    );
  for (const shard of shards) {
    const sources = offersFor(shard.number).map(({ source }) => source);
    if (sources[0] === undefined) shard.create(before);
    else if (shard !== first) await shard.fill(sourcesOfNewest(offersFor(shard.number)), job);
    if (shard.lost.gaps.length > 0) parts.report({ kind: "lost", path: `shard ${shard.number}`, reason: shard.lost.text });
    mustKnowRules(shard.superblock.rulesVersion);
    shard.state.setSuperblock({ ...shard.superblock, clusterId });
    await shard.gatherPayloads(sources);
  }
  endTransactions(shards.map(({ state }) => state));
  const data = new LostData(new Set(tables.drives.flatMap(({ index, state }) => (state === "ok" ? index : []))));
  if (bucket !== null) await data.useBucket(bucket, shards, shardsFromBucket, job);
  const used = new UsedCounts(shards.map(({ superblock }) => superblock));
  // A new directory must never get the number of a lost one that a tenant or a quota still names.
  for (const root of (await treeTableOf(first.state)).keys()) used.note(root);
  const { fileCount } = await mendTree({ ...parts, shards, data, used });
  const indexes: number[] = [];
  for (const shard of shards)
    indexes.push(await shard.seal(Math.max(0, ...offersFor(shard.number).map(({ facts }) => facts.index)), used.highestOf(shard.number)));
  const numbers = survivors.map(({ greeting }) => greeting.node);
  const lostServers = before.nodes.flatMap(({ number, address, state }) =>
    state === "removed" || numbers.includes(number) ? [] : { number, address },
  );
  const lostDrives = before.drives.flatMap(({ index, id, node, state }) =>
    numbers.includes(node) && state !== "removed" && tables.drives[index]?.state === "removed" ? id : [],
  );
  const members = {
    clusterId,
    survivors: numbers,
    lostServers,
    lostDrives,
    hasNewAuthority: survivors.every(({ greeting }) => !greeting.canIssue),
  };
  const plan = { ...members, shardCount, shardsWithoutMajority, shardsFromBucket, lostShards, bucketBytes: data.bucketBytes, fileCount };
  return { plan, first, indexes, term: offers.reduce((max, { facts }) => Math.max(max, facts.termMax), 0) + termStep };
}
