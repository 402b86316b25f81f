/** The inodes of a listing come by one read, and never replace a newer record. */
import { inodeNumber } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { inodeKey } from "../format/keys.ts";
import { KeySpace } from "../kv/key-space.ts";
import { ColdKv } from "../testing/cold-kv.ts";
import { KvState } from "./kv-state.ts";
import { loadInodes } from "./needed-records.ts";
import { blankInode } from "./new-inode.ts";
import type { Inode } from "./records.ts";

const inos = [2, 3, 4, 5].map((count) => inodeNumber(count, 0));

function fileOf(ino: InodeNumber, mode: number): Inode {
  return { ...blankInode(ino, "file"), mode, sizeBytes: 1, inlineBytes: 1 };
}

async function coldState() {
  const store = new ColdKv();
  const space = new KeySpace(store, "s");
  const before = new KvState(space);
  for (const ino of inos) {
    before.addInode(fileOf(ino, 1));
    before.setInline(ino, Uint8Array.of(ino));
  }
  space.write([...before.encodeDirty(), { key: "~", value: Uint8Array.of(0) }]);
  const state = new KvState(space, { inodes: 16 });
  // The last key keeps the store cold.
  await store.evict(/^s/);
  const drive = Promise.withResolvers<void>();
  store.drive = () => drive.promise;
  const load = () => loadInodes(() => state, inos, { withInline: true });
  return { store, space, state, drive, load, modes: () => inos.map((ino) => state.inode(ino)?.mode) };
}

test("inodes and inline data take one load each, and then no read", async () => {
  const { store, state, drive, load } = await coldState();
  drive.resolve();
  await load();
  store.asked.reads.length = 0;
  expect(inos.map((ino) => state.inodeWithInline(ino)?.inline)).toEqual(inos.map((ino) => Uint8Array.of(ino)));
  expect([store.loads, store.asked.reads, load()]).toEqual([[4, 4], [], null]);
});

test.each(["dirty", "written", "evicted"])("a record that is %s wins over the stored bytes", async (fate) => {
  const { space, state, drive, load, modes } = await coldState();
  state.changeHint(fileOf(inos[0], 2));
  const loading = load();
  state.changeHint(fileOf(inos[1], 3));
  state.removeInode(fileOf(inos[2], 1));
  if (fate !== "dirty") space.write(state.encodeDirty());
  if (fate === "evicted") for (let count = 100; count < 140; count++) state.inode(inodeNumber(count, 0));
  drive.resolve();
  await loading;
  expect(modes()).toEqual([2, 3, undefined, 1]);
});

test("a record that a screening holds back wins too", async () => {
  const { state, drive, load, modes } = await coldState();
  state.changeHint(fileOf(inos[0], 2));
  state.frozen.change({ kind: "begin", id: 1, progress: new Uint8Array(0) });
  for (let count = 100; count < 140; count++) state.inode(inodeNumber(count, 0));
  drive.resolve();
  await load();
  expect(modes()).toEqual([2, 1, 1, 1]);
});

test("a drive that fails and a damaged record are left to the real read", async () => {
  const { store, space, state, drive, load } = await coldState();
  space.write([{ key: inodeKey(inos[0]), value: Uint8Array.of(0xee) }]);
  drive.reject(new Error("the drive is gone"));
  await load();
  store.drive = () => Promise.resolve();
  await load();
  expect(inos.map((ino) => state.listed.inodes.cached(ino)?.mode)).toEqual([undefined, 1, 1, 1]);
  expect(() => state.inode(inos[0])).toThrow("CORRUPT");
});
