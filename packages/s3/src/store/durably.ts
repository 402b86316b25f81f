/** The one way from a change to its acknowledgement. */
import type { Awaitable, CachedVfs, DurableScope } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { hasCode } from "./walk.ts";

/**
 * Returns or throws only when the server has stored all that `change` has done or seen. A refusal
 * waits too, because its reason may be a change of another request that is not durable yet.
 *
 * The server does not name the request whose command it rejects. So every change fails that was
 * under way then, and its client sends it again. A caller that has looked before gives the `scope`
 * of that time.
 */
export async function durably<T>(vfs: CachedVfs, change: () => Awaitable<T>, scope: DurableScope = vfs.swaps.fromNow): Promise<T> {
  const before = vfs.swaps.newestError;
  const [outcome] = await Promise.allSettled([(async () => change())()]);
  await vfs.whenDurable(scope);
  const cause = vfs.swaps.newestError;
  // A request that has run out of space itself must say so.
  if (cause !== before && !(outcome.status === "rejected" && hasCode(outcome.reason, "NO_SPACE", "QUOTA")))
    throw new S3Error("ServiceUnavailable", "The change may not have been stored. Send it again.", { cause });
  if (outcome.status === "rejected") throw outcome.reason;
  return outcome.value;
}
