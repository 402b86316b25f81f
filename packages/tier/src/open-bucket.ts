/** The bucket at an address, and the checks of who owns it. */
import { CfsError, pause } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import { S3Store } from "@cfs/object-store";
import { Bucket } from "./bucket/bucket.ts";
import { mustBeFree, readOwner, writeLeaseMs, writeOwner } from "./bucket/owner.ts";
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
  const back = owner === null ? "" : "if that was a mistake, run cfs admin tier take-back; else ";
  throw new CfsError("NOT_PERMITTED", `${bucket.store.location} ${what}`, {
    details: { next: `${back}run cfs admin tier remove, then set a tier with a new prefix` },
  });
}

export interface NewOwner {
  readonly clusterId: string;
  readonly key: string;
  readonly dataKeys: readonly string[];
  /** The operator knows that no other cluster writes. */
  readonly isForced: boolean;
}

/** Resolves when the old owner begins no more writes. Of two that do this at once, one fails. */
export async function becomeOwner(bucket: Bucket, { clusterId, key, dataKeys, isForced }: NewOwner): Promise<void> {
  await writeOwner(bucket, clusterId, key, dataKeys);
  if (!isForced) await pause(bucket.clock, writeLeaseMs);
  if ((await readOwner(bucket))?.clusterId === clusterId) return;
  throw new CfsError("BUSY", `another cluster has taken ${bucket.store.location} at the same time`, {
    details: { next: "use that cluster, or stop it and begin again" },
  });
}
