/** A reader whose live tree lacks the drafts, as snapshots do. So the two can be compared. */
import { isDraftName } from "@cfs/core";
import type { ViewReader } from "../../shards/views/view-tree.ts";

export function withoutDrafts(views: ViewReader): ViewReader {
  return {
    async inode(cut, ino) {
      const inode = await views.inode(cut, ino);
      const isDraft = inode?.home !== undefined && isDraftName(inode.home.name) && (inode.kind === "directory" || inode.nlink === 1);
      return isDraft ? null : inode;
    },
    dirent: (cut, parent, name) => (isDraftName(name) ? Promise.resolve(null) : views.dirent(cut, parent, name)),
    nameInHome: (cut, inode) => (isDraftName(inode.home?.name ?? "") ? Promise.resolve(null) : views.nameInHome(cut, inode)),
    async list(cut, parent, cookie, limit) {
      // A caller goes on behind the last entry, so only the last page may be empty.
      for (let after = cookie; ;) {
        const page = await views.list(cut, parent, after, limit);
        const entries = page.entries.filter(({ name }) => !isDraftName(name));
        if (entries.length > 0 || page.isEnd) return { entries, isEnd: page.isEnd };
        after = page.entries.at(-1)?.cookie ?? after;
      }
    },
  };
}
