/** What a walk can read, page by page: a list of records, or the names below a directory. */
import type { InodeNumber } from "@cfs/core";
import { listInodeNumbers, listRegions, listSegments } from "@cfs/namespace";
import type { KvState, ListedRegion, NamedDirent, OnDamaged, Segment } from "@cfs/namespace";
import type { Views } from "../views/views.ts";

export type Pages<Item, More = unknown> = AsyncGenerator<{ readonly items: readonly Item[] } & More, void, void>;
/** The last page can be empty. */
type ListPages<Item> = Pages<Item, { readonly isLast: boolean }>;

const namesPerPage = 256;

/** `list` gives fewer than `limit` only at its end. A queue that the steps empty ignores `last`. */
export async function* pagesOf<Item>(limit: number, list: (last: Item | null) => Promise<readonly Item[]>): ListPages<Item> {
  let items: readonly Item[] = [];
  do {
    items = await list(items.at(-1) ?? null);
    yield { items, isLast: items.length < limit };
  } while (items.length >= limit);
}

export function inodePages(state: KvState, after: InodeNumber | 0, limit: number): ListPages<InodeNumber> {
  return pagesOf(limit, (last) => listInodeNumbers(state, last ?? after, limit));
}

export function regionPages(state: KvState, limit: number, onDamaged?: OnDamaged): ListPages<ListedRegion> {
  return pagesOf(limit, (last) => listRegions(state, last, limit, onDamaged));
}

export function segmentPages(state: KvState, limit: number, onDamaged?: OnDamaged): ListPages<Segment> {
  return pagesOf(limit, (last) => listSegments(state, last?.id ?? 0, limit, onDamaged));
}

/**
 * The names in `top`, and in each directory that the reader adds to `enter`. Depth first, so it
 * keeps one page for each level.
 */
export async function* namePages<Directory extends { readonly ino: InodeNumber }>(
  views: Pick<Views, "list">,
  cut: number,
  top: Directory,
): Pages<NamedDirent, { readonly directory: Directory; readonly enter: Directory[] }> {
  const open = [{ directory: top, cookie: 0 }];
  for (let at = open.pop(); at !== undefined; at = open.pop()) {
    const { directory, cookie } = at;
    const { entries, isEnd } = await views.list(cut, directory.ino, cookie, namesPerPage);
    const enter: Directory[] = [];
    yield { items: entries, directory, enter };
    if (!isEnd) open.push({ directory, cookie: entries.at(-1)?.cookie ?? cookie });
    for (const below of enter) open.push({ directory: below, cookie: 0 });
  }
}
