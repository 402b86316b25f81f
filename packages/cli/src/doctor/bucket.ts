/** Whether a bucket answers: one that is named, to this process; that of a tier, to the servers. */
import type { TierStatus } from "@cfs/api";
import { type Finding, fine, problem, refusal } from "./finding.ts";

const checkAccess = "check the name, the endpoint, and the credentials in AWS_ACCESS_KEY_ID or ~/.aws/credentials";

export async function namedBucketFinding(url: string, endpoint: string): Promise<Finding> {
  try {
    await (await import("@cfs/server")).greetBucket({ url, endpoint });
    return fine("bucket", `${url} can be read with the credentials of this user`);
  } catch (reason) {
    return refusal("bucket", reason, "this machine cannot use the bucket", checkAccess);
  }
}

export function tierFinding({ url, isStoreUp }: Pick<TierStatus, "url" | "isStoreUp">): Finding {
  if (isStoreUp) return fine("bucket", `the cluster reaches ${url}`);
  const cost = "new data has no copy there, and reads of evicted data wait";
  return problem("bucket", `the cluster does not reach ${url}`, cost, "see: cfs admin tier status; the unit reads /var/lib/cfs/.aws");
}
