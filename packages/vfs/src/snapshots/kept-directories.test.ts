/** Directories of snapshots in a budget of bytes. */
import type { InodeNumber, Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { nameCookie } from "@cfs/namespace";
import { expect, test } from "vitest";
import { inode } from "../testing/inode.ts";
import { idleMs, KeptDirectories } from "./kept-directories.ts";

const inoOf = (count: number): InodeNumber => (count * 2 ** 16 + 7) as InodeNumber;

function pageOf(directory: number) {
  const entries = Array.from({ length: 500 }, (_, at) => {
    const [name, ino] = [`${at}.jpg` as Name, inoOf(1_000 * directory + at)];
    return { name, ino, kind: "file" as const, cookie: nameCookie(name), inode: { ...inode(ino), sizeBytes: 100_000 } };
  });
  return { after: 0, isEnd: true, entries: entries.sort((one, other) => one.cookie - other.cookie) };
}

test("a file takes under 125 bytes, and only idle directories make room", () => {
  const clock = new ManualClock();
  const budgetBytes = 5_000 * 125;
  const kept = new KeptDirectories(clock, budgetBytes);
  for (let cut = 1; cut <= 4; cut++) {
    for (let directory = 1; directory <= 15; directory++) kept.add(cut, inoOf(directory), pageOf(directory));
    expect(kept.sizeBytes).toBeLessThanOrEqual(budgetBytes);
    expect(kept.named(cut, inoOf(15), "1.jpg" as Name)).toBeUndefined();
    expect(kept.named(cut, inoOf(1), "missing" as Name)).toBeNull();
    expect(kept.numbered(cut + 1, inoOf(1_000))).toBeUndefined();
    for (let directory = 1; directory <= 10; directory++) {
      const lost = pageOf(directory).entries.filter(
        ({ name, ino }) => kept.named(cut, inoOf(directory), name)?.inode?.ino !== ino || kept.numbered(cut, ino)?.inode?.ino !== ino,
      );
      expect(lost).toEqual([]);
    }
    clock.advance(idleMs);
  }
});

test("an inode of another node joins its page, and a page behind a gap is left out", () => {
  const kept = new KeptDirectories(new ManualClock(), 1 << 20);
  const page = pageOf(1);
  const { name, inode } = page.entries[7] ?? expect.unreachable();
  kept.add(1, inoOf(1), { ...page, after: 5 });
  expect(kept.through(1, inoOf(1))).toBe(0);
  kept.add(1, inoOf(1), { ...page, entries: page.entries.map((entry) => ({ ...entry, inode: null })) });
  expect(kept.named(1, inoOf(1), name)?.inode).toBeNull();
  kept.complete(1, inode);
  expect(kept.named(1, inoOf(1), name)?.inode).toEqual(inode);
});
