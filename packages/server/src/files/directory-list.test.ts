import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { firstPage } from "@cfs/core/paging";
import { ManualClock } from "@cfs/core/testing";
import { live } from "@cfs/namespace";
import type { Inode, NamedDirent } from "@cfs/namespace";
import { expect, test } from "vitest";
import { LongLists } from "../lists/long-lists.ts";
import { directoryList } from "./directory-list.ts";
import type { ListedDirectory } from "./directory-list.ts";

test.each([
  [{ order: "-modified" }, ["f-299", "f-599"], [256, 256, 88]],
  [{ order: "-modified", search: "f-1" }, ["f-199", "f-198"], [111, 0, 0]],
  [{ order: "-name" }, ["f-599", "f-598"], []],
])("%j reads the inodes that it needs, once for each batch", async (fields, names, askedCounts) => {
  const all = Array.from({ length: 600 }, (_, at): NamedDirent => ({
    name: `f-${at}` as Name,
    ino: (1e6 + at) as InodeNumber,
    kind: "file",
    cookie: at + 1,
  }));
  const counts: number[] = [];
  const views: ListedDirectory["views"] = {
    list: async (_cut, _parent, cookie, limit) => ({ entries: all.slice(cookie, cookie + limit), isEnd: cookie + limit >= all.length }),
    async facts(_cut, inos) {
      counts.push(inos.length);
      return inos.map((ino) => ({ kind: "file", sizeBytes: 0, uid: 0, mtimeSec: (ino - 1e6) % 300, mtimeNsec: 0 }));
    },
  };
  const query = { ...firstPage, limit: 2, ...fields };
  const list = directoryList({ views, cut: live, directory: { ino: rootInode } as Inode, tenantId: null, isGone: null }, query);
  const { rows } = await new LongLists(new ManualClock()).page(list, query);
  expect([rows.map(({ text }) => text), counts]).toEqual([names, askedCounts]);
});
