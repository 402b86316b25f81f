/** The one way from a change to its acknowledgement. */
import type { Awaitable, CachedVfs } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";

/**
 * Returns or throws only when the server has stored all that `change` has done or seen. A refusal
 * waits too, because its reason may be a change of another request that is not durable yet.
 *
 * The server does not name the request whose command it rejects. So every change fails that was
 * under way then, and its client sends it again.
 */
export async function durably<T>(vfs: CachedVfs, change: () => Awaitable<T>): Promise<T> {
  const before = vfs.swaps.newestError;
  const settle = async (): Promise<void> => {
    await vfs.whenDurable();
    const cause = vfs.swaps.newestError;
    if (cause !== before) throw new S3Error("ServiceUnavailable", "The change may not have been stored. Send it again.", { cause });
  };
  try {
    return await change();
  } finally {
    await settle();
  }
}
