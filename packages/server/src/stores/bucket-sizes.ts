/**
 * The sizes of buckets, from the index of all files. The administrator of a tenant cannot ask the
 * index, and gets only the sums of buckets that the tenant has now.
 */
import type { BucketSizesReply, BucketSizesRequest } from "@cfs/api";
import { indexCalls } from "@cfs/catalog";
import type { Catalog } from "@cfs/catalog";
import { rootInode, unless } from "@cfs/core";
import type { Name } from "@cfs/core";
import { ViewTree } from "@cfs/engine";
import type { Port } from "@cfs/engine";
import { live } from "@cfs/namespace";
import type { CallContext } from "@cfs/rpc";
import { spelled } from "../files/reach.ts";
import type { Owner } from "../fleet/owners.ts";
import { directoryOf, namesOfRoot } from "./bucket-list.ts";

/** The limit of the index. It lists the largest first. */
const bucketsMax = 10_000;

export async function bucketSizes(
  { views, catalog, owner }: { readonly views: Port<"views">; readonly catalog: Catalog; readonly owner: Owner },
  { root, names }: BucketSizesRequest,
  context: CallContext,
): Promise<BucketSizesReply> {
  const [top, directory] = [await new ViewTree(views, live, rootInode).pathOfDirectory(owner.root), await directoryOf(views, owner, root)];
  if (top === null || directory === null) return { indexState: catalog.state.state, sizes: [] };
  const request = { path: spelled([top, ...namesOfRoot(root)].join("/")), depth: 1, limit: bucketsMax, fresh: false, caller: null };
  // The index can be older than the directory.
  const usage = await unless(["NOT_FOUND"], () => indexCalls(catalog).indexUsage(request, context));
  const wanted = new Set(names);
  const sizes: BucketSizesReply["sizes"][number][] = [];
  for (const { path, sums } of usage?.directories ?? []) {
    const name = path.slice(path.lastIndexOf("/") + 1);
    if (wanted.has(name) && (await views.dirent(live, directory, name as Name)) !== null) sizes.push({ name, sizeBytes: sums.sizeBytes });
  }
  return { indexState: (usage?.index ?? catalog.state).state, sizes };
}
