/** The rows of `cfs trash list`: one for each deleted tree. */
import { dirname } from "node:path";
import type { TrashItem } from "@cfs/mount";

type Deleted = Pick<TrashItem, "path" | "kind" | "sizeBytes" | "deletedMs">;

export interface TrashRow<Item> {
  readonly item: Item;
  /** The entries that were deleted together with a directory. */
  insideCount: number;
  /** Of all files in the row. */
  sizeBytes: number;
  firstMs: number;
}

/** As in a restore: deletes belong together unless there was a longer pause between them. */
const pauseMsMax = 5_000;

/** Of one moment, a directory comes before its entries. */
export function newestFirst(one: Omit<Deleted, "kind">, other: Omit<Deleted, "kind">): number {
  const [path, otherPath] = [one.path ?? "", other.path ?? ""];
  return other.deletedMs - one.deletedMs || Number(path > otherPath) - Number(path < otherPath);
}

export function rowOf<Item extends Deleted>(item: Item): TrashRow<Item> {
  return { item, insideCount: 0, sizeBytes: item.kind === "file" ? item.sizeBytes : 0, firstMs: item.deletedMs };
}

/** Items and rows have the newest first. */
export function treeRows<Item extends Deleted>(items: readonly Item[]): TrashRow<Item>[] {
  const rows: TrashRow<Item>[] = [];
  const byDirectory = new Map<string, TrashRow<Item>>();
  for (const item of items) {
    let row = rowOf(item);
    const tree = item.path === null ? undefined : byDirectory.get(dirname(item.path));
    if (tree === undefined || tree.firstMs - item.deletedMs > pauseMsMax) rows.push(row);
    else row = Object.assign(tree, { insideCount: tree.insideCount + 1, sizeBytes: tree.sizeBytes + row.sizeBytes, firstMs: row.firstMs });
    if (item.kind === "directory" && item.path !== null) byDirectory.set(item.path, row);
  }
  return rows;
}

export function removerText({ removerUid }: { readonly removerUid: number }): string {
  return removerUid === 2 ** 32 - 1 ? "unknown" : String(removerUid);
}
