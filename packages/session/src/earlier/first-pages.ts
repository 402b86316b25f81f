/**
 * Answers a mount before 0.5.0 that lists many small directories ahead of a walk. It waits for no
 * lease and no lock.
 *
 * Invariant: all inodes are read, and their leases granted, in the one step before the reply.
 */
import type { InodeNumber } from "@cfs/core";
import { listDirectory } from "@cfs/namespace";
import type { KvState, NamedDirent } from "@cfs/namespace";
import { encodeFirstPages, firstPagesEntriesMax } from "../format/first-pages-format.ts";
import { encodeDirectoryReply } from "../format/reply-format.ts";
import type { ListedInode } from "../format/reply-format.ts";

export interface FirstPagesParts {
  /** Null unless the session can list the directory here and now. */
  readonly stateOf: (parent: InodeNumber) => KvState | null;
  readonly withInodes: (page: readonly NamedDirent[]) => ListedInode[];
  /** Null when the inodes of the page are in memory. */
  readonly load: (page: readonly NamedDirent[]) => Promise<unknown> | null;
}

/** With the leases, a reply still fits the head of a frame. */
const replyBytesMax = 768 << 10;

export async function firstPagesOf({ stateOf, withInodes, load }: FirstPagesParts, parents: readonly InodeNumber[]): Promise<Uint8Array> {
  let entriesLeft = firstPagesEntriesMax;
  const wanted = parents.flatMap((parent) => {
    const state = stateOf(parent);
    const entryCount = state?.inode(parent)?.entryCount ?? Infinity;
    if (state === null || entryCount > entriesLeft) return [];
    entriesLeft -= entryCount;
    // One more shows that the page is the last.
    return [{ parent, state, limit: entryCount + 1, changeCount: state.listed.dirents.changeCountOf(parent) }];
  });
  const list = () => Promise.all(wanted.map(async (one) => ({ ...one, page: await listDirectory(one.state, one.parent, 0, one.limit) })));
  let listed = await list();
  const loading = listed.flatMap(({ page }) => load(page) ?? []);
  if (loading.length > 0) {
    await Promise.all(loading);
    if (wanted.some(({ parent, state, changeCount }) => state.listed.dirents.changeCountOf(parent) !== changeCount)) listed = await list();
  }
  const pages = new Map<InodeNumber, Uint8Array>();
  let bytesLeft = replyBytesMax;
  for (const { parent, limit, page } of listed) {
    if (stateOf(parent) === null) continue;
    const bytes = encodeDirectoryReply(withInodes(page), page.length < limit, false);
    bytesLeft -= bytes.length;
    if (bytesLeft < 0) break;
    pages.set(parent, bytes);
  }
  return encodeFirstPages(pages);
}
