/** Reads the table of trees, which holds the settings of directories. Each shard has a copy. */
import type { InodeNumber } from "@cfs/core";
import type { KvState, Tree } from "@cfs/namespace";
import { pagesOf } from "../walk/pages.ts";

/** With the longest paths, a page stays far below 1 MiB. */
export const pageTrees = 64;

export async function wholeTable(page: (after: InodeNumber | 0) => Promise<Tree[]>): Promise<Map<InodeNumber, Tree>> {
  const table = new Map<InodeNumber, Tree>();
  for await (const { items } of pagesOf<Tree>(pageTrees, (last) => page(last?.root ?? 0)))
    for (const tree of items) table.set(tree.root, tree);
  return table;
}

export function tableOf(state: KvState): Promise<Map<InodeNumber, Tree>> {
  return wholeTable((after) => state.trees.list(after, pageTrees));
}
