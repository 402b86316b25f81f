/** A directory as a long list. Only an order by size, owner or time reads the inodes. */
import { bucketFolder, discardsInode, isDraftName } from "@cfs/core";
import type { Name } from "@cfs/core";
import { matcherOf } from "@cfs/core/paging";
import type { ListRules, PageQuery } from "@cfs/core/paging";
import type { InodeFacts, Port } from "@cfs/engine";
import type { Inode, NamedDirent } from "@cfs/namespace";
import { directoryBatches } from "../lists/directory-batches.ts";
import type { LongList } from "../lists/long-lists.ts";
import { spelled } from "./reach.ts";

export interface ListedDirectory {
  readonly views: Pick<Port<"views">, "list" | "facts">;
  readonly cut: number;
  readonly directory: Inode;
  readonly tenantId: string | null;
  /** For a snapshot: whether nothing has this name now. */
  readonly isGone: ((name: Name) => Promise<boolean>) | null;
}

interface Row {
  readonly dirent: NamedDirent;
  readonly text: string;
  readonly isGone: boolean;
  readonly inode: InodeFacts | null;
}

/** Up to this size, a snapshot shows first what is gone. That takes a lookup for each name. */
const comparedNamesMax = 10_000;

const rules: ListRules<Row> = {
  textOf: ({ text }) => text,
  keyOf: ({ dirent, text, isGone }) => [(isGone ? 0 : 2) + Number(dirent.kind !== "directory"), text],
  orders: {
    name: ({ text }) => text,
    size: ({ inode }) => (inode?.kind === "file" ? inode.sizeBytes : -1),
    owner: ({ inode }) => inode?.uid ?? 0,
    modified: ({ inode }) => (inode === null ? 0 : inode.mtimeSec + inode.mtimeNsec / 1e9),
  },
};

export const isBrowsed = ({ ino, name }: Pick<NamedDirent, "ino" | "name">): boolean => ino !== discardsInode && !isDraftName(name);

/** The dashboard shows a bucket as an S3 client sees it. Its own folder opens only by its path. */
const isListed = (dirent: NamedDirent): boolean => isBrowsed(dirent) && !(dirent.name === bucketFolder && dirent.kind === "directory");

/** Printable ASCII without a backslash is its own spelling, and most names are that. */
const textOf = (name: Name): string => (/^[ -[\]-~]*$/.test(name) ? name : spelled(name));

export function directoryList({ views, cut, directory, tenantId, isGone }: ListedDirectory, { search, order }: PageQuery): LongList<Row> {
  const fits = matcherOf(search);
  const needsInodes = order !== "" && !order.endsWith("name");
  const needsGone = order === "" && isGone !== null && directory.entryCount <= comparedNamesMax;
  const complete = async (rows: readonly Row[]): Promise<Row[]> => {
    if (needsGone) return Promise.all(rows.map(async (row) => ({ ...row, isGone: await isGone(row.dirent.name) })));
    const inos = rows.map(({ dirent }) => dirent.ino);
    const facts = await views.facts(cut, inos);
    return rows.map((row, at) => ({ ...row, inode: facts[at] ?? null }));
  };
  return {
    id: `directory ${cut} ${directory.ino}`,
    tenantId,
    rules,
    async *batches() {
      for await (const entries of directoryBatches(views, cut, directory.ino)) {
        const rows = entries.filter(isListed).map((dirent): Row => ({ dirent, text: textOf(dirent.name), isGone: false, inode: null }));
        const completed = needsInodes || needsGone ? await complete(rows.filter(({ text }) => fits(text))) : rows;
        yield { rows: completed, readCount: entries.length };
      }
    },
  };
}
