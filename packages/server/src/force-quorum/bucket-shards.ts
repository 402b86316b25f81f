/** The newest recovery point of the cluster's bucket, as one more replica of each shard. */
import { CfsError } from "@cfs/core";
import { KvState, payloadKey } from "@cfs/namespace";
import type { TierSettings } from "@cfs/tier";
import { Knock, knockWaitMs, readOwner } from "@cfs/tier/bucket";
import type { Bucket, Head } from "@cfs/tier/bucket";
import { openBucket, SetLoader, smallCaches } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import type { ReplicaFacts } from "../remains/node-remains.ts";
import type { OwnSurvivor } from "./own-survivor.ts";
import { base64, recordsFrom } from "./survivor-calls.ts";
import type { ShardSource } from "./survivor-calls.ts";

export interface BucketShards extends ShardSource {
  readonly bucket: Bucket;
  /** Null, with no replicas, if the cluster has written none or does not own the bucket. */
  readonly head: Head | null;
  readonly replicas: readonly ReplicaFacts[];
  readonly states: readonly KvState[];
}

async function load(own: OwnSurvivor, settings: TierSettings, job: Job, stack: AsyncDisposableStack): Promise<BucketShards> {
  const { clusterId } = own.drives;
  const bucket = stack.use(await openBucket(own.parts, settings, settings.dataKeys));
  job.signal.addEventListener("abort", () => bucket.close(), { once: true });
  await bucket.greet();
  const head = (await readOwner(bucket))?.clusterId === clusterId ? await bucket.readHead(clusterId) : null;
  // This finds a majority that only the network keeps from this node.
  const knock = head && new Knock(bucket, clusterId);
  await knock?.send();
  const set = head?.sets.at(-1);
  const loader =
    head &&
    set &&
    (await SetLoader.open(
      { bucket, job, kv: await own.openStore("bucket", stack), keepsPlaces: true },
      { set, shardCount: head.shardCount, loadedCount: 0 },
    ));
  await loader?.loadAll();
  if (await knock?.isAnswered(knockWaitMs))
    throw new CfsError("BUSY", `a majority of this cluster still runs, and uses ${settings.url}`, {
      details: { next: "repair the network, and start this server" },
    });
  const { chains = [], spaces = [] } = loader ?? {};
  return {
    bucket,
    head,
    // The head of a restore names the terms of the cluster before.
    replicas: chains.map(({ shard, index, term }) => ({ shard, index, term: head?.epoch === 0 ? 0 : term, termMax: term, voters: [] })),
    states: spaces.map((space) => new KvState(space, smallCaches)),
    records: ({ shard, begin }) => recordsFrom(spaces[shard], begin),
    soundRecords: async ({ shard, begin }) => ({ records: await recordsFrom(spaces[shard], begin), gaps: [] }),
    payload: async ({ shard, index }) => {
      const bytes = spaces[shard]?.get(payloadKey(index));
      return bytes ? base64(bytes) : null;
    },
  };
}

export function loadBucketShards(own: OwnSurvivor, settings: TierSettings, job: Job, stack: AsyncDisposableStack): Promise<BucketShards> {
  return load(own, settings, job, stack).catch((cause: unknown) => {
    if (!(cause instanceof CfsError) || cause.code === "BUSY" || job.signal.aborted) throw cause;
    const next = "give this command the AWS credentials of the server, or go on without the bucket: --no-bucket";
    throw new CfsError(cause.code, `the bucket ${settings.url} cannot be used: ${cause.text}`, { cause, details: { next } });
  });
}
