/**
 * A new worker has no leases, so the kernel must forget what the worker before has let it cache.
 *
 * This needs no server. Without attributes, each path walk sends a GETATTR, which waits until the
 * worker serves. The session expires the names before that.
 */
import { rootInode, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { keptOpenInodes } from "@cfs/vfs";
import { Invalidator } from "./invalidate.ts";
import type { KeptRequests } from "./kept-requests.ts";

/** Dirty and locked pages go only when requests are answered again. */
const pagesMs = 50;

export async function forgetInheritedCaches(kept: KeptRequests, clock: Clock): Promise<void> {
  const [invalidator, { handOver }] = [new Invalidator(kept), kept];
  const open = [rootInode, ...keptOpenInodes(handOver)];
  await invalidator.invalidateInodes([...open, ...(handOver.lookups.keys() as InodeNumber[])], "attributes");
  // The pages of a closed file go when it is opened again.
  await waitAtMost(clock, pagesMs, Promise.all(open.map((ino) => invalidator.invalidate({ kind: "inode", ino }))));
}
