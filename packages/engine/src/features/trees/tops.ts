/** Finds the directories in which services keep their folders (core: own-folders.ts). */
import type { Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Shards } from "../../shards/shards.ts";
import { directoryOrNull } from "../../shards/views/view-paths.ts";
import type { Views } from "../../shards/views/views.ts";

/** On the coordinator: whether the path is that of the root, or of the directory of a tenant. */
export async function isTopAt(
  { shards, views }: { readonly shards: Shards; readonly views: Views },
  path: readonly Name[],
): Promise<boolean> {
  if (path.length === 0) return true;
  const directory = await directoryOrNull(views, live, `/${path.join("/")}`);
  return [...shards.first.state.trust().tenants.values()].some(({ root }) => root === directory);
}
