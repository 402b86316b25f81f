/** Needs root, for a tmpfs. The content files of a full pool stay current. */
import { execSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { type InodeNumber, type Name, rootInode, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, onTestFinished, test } from "vitest";
import { readConfig } from "../config.ts";
import { Names } from "../files/names.ts";
import { TreeCalls } from "../files/tree-calls.ts";
import { closePool, openPool, type Pool } from "../pool.ts";
import type { Item } from "./tree.ts";

const caller = { uid: 0, gid: 0, pid: 1, groups: null };
const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;

async function smallPool(config = "data d d\nparity p/parity\ncontent d/content"): Promise<Pool> {
  const base = mkdtempSync(`${tmpdir()}/cfs-content-`);
  execSync("for name in d e p; do mkdir $name; mount -t tmpfs -o size=40M tmpfs $name; done", { cwd: base });
  onTestFinished(() => {
    execSync("umount -l d e p", { cwd: base });
    rmSync(base, { recursive: true });
  });
  writeFileSync(`${base}/conf`, config);
  const pool = await openPool(readConfig(`${base}/conf`), new ManualClock(), silentLogger, false);
  onTestFinished(() => closePool(pool).catch(() => undefined));
  return pool;
}

async function fill({ files }: Pool, item: Item): Promise<void> {
  for (;;) await files.write(item, "end", new Uint8Array(1 << 18));
}

// Only root can mount a tmpfs.
test.skipIf(process.geteuid?.() !== 0)("changes of metadata do not fill the drives of a full pool", async () => {
  const pool = await smallPool();
  const { catalog, commits, content, files } = pool;
  const names = new Names(pool, commits, files.bodies);
  const items: Item[] = [];
  for (let count = 0; count < 64; count++) {
    const item = await names.make(rootInode, `${count}` as Name, node, caller, (made) => made);
    // This makes a catalog of 4 MiB with few files.
    catalog.tree.setXattr(item.inode.ino, "user.a", new Uint8Array(1 << 16));
    items.push(item);
  }
  content.rewriteAll();
  await commits.commit();
  await expect(fill(pool, items[0] as Item)).rejects.toThrow("NO_SPACE");
  for (let round = 0; round < 64; round++) {
    for (const { inode } of items.slice(0, 4)) catalog.tree.changeInode(inode);
    await commits.commit();
    expect(content.files.map(({ problem }) => problem)).toEqual([null, null]);
  }
});

// Only root can mount a tmpfs.
test.skipIf(process.geteuid?.() !== 0)("a full pool refuses new attributes and links, and accepts other changes", async () => {
  const pool = await smallPool();
  const calls = new TreeCalls(pool);
  const [large, small, link] = ["large", "small", "link"] as [Name, Name, Name];
  const { ino } = (await calls.makeNode(rootInode, small, node, caller)).attributes;
  const set = async (name: string, sizeBytes: number): Promise<void> =>
    calls.setXattr(ino, name, new Uint8Array(sizeBytes), 0, false, caller);
  await set("user.old", 100);
  const largeIno = (await calls.makeNode(rootInode, large, node, caller)).attributes.ino;
  await expect(fill(pool, pool.catalog.tree.item(largeIno))).rejects.toThrow("NO_SPACE");
  const setMany = async (): Promise<void> => {
    for (let count = 0; ; count++) await set(`user.${count}`, 1 << 16);
  };
  await expect(setMany()).rejects.toThrow("NO_SPACE");
  await expect(async () => calls.link(ino, rootInode, link, caller)).rejects.toThrow("NO_SPACE");
  await set("user.old", 100);
  await calls.removeXattr(ino, "user.old", caller);
  await calls.rename(rootInode, large, rootInode, link, 0, caller);
  await calls.unlink(rootInode, link, caller);
  calls.forget(largeIno, 1);
  // It waits for the space of the deleted file.
  await calls.link(ino, rootInode, link, caller);
  expect(pool.content.files.map(({ problem }) => problem)).toEqual([null, null]);
});

// Only root can mount a tmpfs.
test.skipIf(process.geteuid?.() !== 0)("a pool that attributes have filled gets their space back", async () => {
  const calls = new TreeCalls(await smallPool());
  const make = async (name: string): Promise<InodeNumber> => (await calls.makeNode(rootInode, name as Name, node, caller)).attributes.ino;
  const inos: InodeNumber[] = [];
  const makeMany = async (): Promise<void> => {
    for (;;) {
      inos.push(await make(`${inos.length}`));
      await calls.setXattr(inos.at(-1) as InodeNumber, "user.a", new Uint8Array(1 << 16), 0, false, caller);
    }
  };
  await expect(makeMany()).rejects.toThrow("NO_SPACE");
  for (const [number, ino] of inos.entries()) {
    await calls.unlink(rootInode, `${number}` as Name, caller);
    calls.forget(ino, 1);
  }
  await make("again");
});

// Only root can mount a tmpfs.
test.skipIf(process.geteuid?.() !== 0)("metadata gets ENOSPC if only the drives of the content files are full", async () => {
  const pool = await smallPool("data d d\ndata e e\nparity p/parity\ncontent d/content");
  const calls = new TreeCalls(pool);
  const { ino } = (await calls.makeNode(rootInode, "file" as Name, node, caller)).attributes;
  const [first, , parity] = [...pool.drives.data, ...pool.drives.parity];
  // The parity file has grown for files that are deleted now.
  execSync(`fallocate -l 36M ${parity.path} && fallocate -l 36M ${first.path}/other`);
  await pool.space.measure();
  const setMany = async (): Promise<void> => {
    for (let count = 0; ; count++) {
      await calls.setXattr(ino, `user.${count}`, new Uint8Array(1 << 16), 0, false, caller);
      await pool.commits.commit();
    }
  };
  await expect(setMany()).rejects.toThrow("NO_SPACE");
  await expect(async () => calls.makeNode(rootInode, "more" as Name, node, caller)).rejects.toThrow("NO_SPACE");
  await calls.unlink(rootInode, "file" as Name, caller);
  await pool.commits.commit();
  expect(pool.content.files.map(({ problem }) => problem)).toEqual([null, null]);
});
