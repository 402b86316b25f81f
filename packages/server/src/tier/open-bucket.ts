/** The bucket at an address, and the checks of who owns it. */
import { CfsError } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import { S3Store } from "@cfs/object-store";
import { Bucket, mustBeFree, readOwner } from "@cfs/tier";
import type { BucketAddress } from "./settings.ts";

export interface MachineParts {
  readonly clock: Clock;
  readonly random: Random;
}

export async function openBucket(
  { clock, random }: MachineParts,
  { url, endpoint }: BucketAddress,
  dataKeys: readonly string[] = [],
): Promise<Bucket> {
  const store = await S3Store.open({ url, endpoint: endpoint === "" ? undefined : endpoint });
  return new Bucket({ store, clock, random }, dataKeys);
}

/** Throws unless the cluster may take this prefix. Changes nothing. */
export async function checkBucket(parts: MachineParts, address: BucketAddress, clusterId: string | null): Promise<void> {
  using bucket = await openBucket(parts, address);
  await bucket.greet();
  await mustBeFree(bucket, clusterId);
}

export async function mustOwn(bucket: Bucket, clusterId: string): Promise<void> {
  const owner = await readOwner(bucket);
  if (owner?.clusterId === clusterId) return;
  const what = owner === null ? "has lost its objects" : `was taken over by cluster ${owner.clusterId}`;
  throw new CfsError("NOT_PERMITTED", `${bucket.store.location} ${what}`, {
    details: { next: "run cfs admin tier remove, then set a tier with a new prefix" },
  });
}
