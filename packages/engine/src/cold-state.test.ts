/** Calls of mounts on a state that is not in memory. */
import { inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import { listDerived, noAttributeChange, placeRange } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import { ColdKv, root } from "@cfs/namespace/testing";
import { expect, test } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const change = { caller: root, time: { sec: 1, nsec: 0 } };
const quickly = { interval: 2 };

async function coldBed(recordScale = 0) {
  const store = new ColdKv();
  const bed = await EngineBed.start({ driveCount: 1, state: { store, recordScale: () => recordScale } });
  const inos: InodeNumber[] = [];
  for (let count = 0; count < 8; count++) inos.push(await bed.create());
  for (const ino of inos) await bed.write({ ino, offsetBytes: 0, lengthBytes: 8192 });
  // Their reads are not the subject here.
  for (const worker of bed.engine.workers.list) await worker.close();
  const client = await bed.connect();
  const { entries } = await client.fetchDirectory(rootInode, 0, 100, false);
  const names = inos.map((ino) => entries.find((entry) => entry.ino === ino)?.name as Name);
  const cool = () => {
    bed.replicas.machine(1).store();
    return store.evict(/^s...(?:[IDEMS]|R.{9}$)/s);
  };
  return { bed, store, client, inos, names, cool, [Symbol.asyncDispose]: () => bed[Symbol.asyncDispose]() };
}

test("no request and no command waits for the drive on the event loop", async () => {
  await using cold = await coldBed();
  const { store, client, inos, names } = cold;
  let seq = 0;
  const run = (command: ClientCommand) => {
    client.submit(++seq, command, [], null);
    client.hurry();
    return expect.poll(() => client.durableSeq, quickly).toBe(seq);
  };
  const parent = rootInode;
  await client.takeLeases([parent, ...inos].map((key) => ({ key, mode: "write" })));
  const calls = {
    inode: () => client.fetchInode(inos[0], true),
    dirent: () => client.fetchDirent(parent, names[1], true),
    directory: () => client.fetchDirectory(parent, 0, 100, true),
    read: () => client.read(inos[2], 0, 4096),
    truncate: () => run({ ...noAttributeChange, ...change, ino: inos[3], sizeBytes: 5000 }),
    rename: () => run({ type: "rename", ...change, parent, name: names[4], newParent: parent, newName: names[5], flags: 0, whiteout: 0 }),
    unlink: () => run({ type: "unlink", ...change, parent, name: names[6], directory: false }),
    reap: () => run({ type: "reap", ino: inos[6] }),
  };
  for (const [name, call] of Object.entries(calls)) {
    await cold.cool();
    await call();
    expect([name, store.blocked, store.loads.splice(0).length > 0]).toEqual([name, [], true]);
  }
  expect(cold.bed.rejections).toEqual([]);
});

/** It has 208 files, and their inodes have left the cache of records. */
async function coldDirectory() {
  const cold = await coldBed(1 / 16);
  for (let count = 0; count < 200; count++) await cold.bed.create();
  await cold.cool();
  const { state } = cold.bed.engine.shards.first;
  for (let count = 0; count < 5000; count++) state.inode(inodeNumber(1_000_000 + count, 0));
  state.inode(rootInode);
  for (const list of [cold.store.asked.reads, cold.store.asked.scans, cold.store.blocked]) list.length = 0;
  return cold;
}

test("a page takes one scan, and one read for each name", async () => {
  await using cold = await coldDirectory();
  const { entries } = await cold.client.fetchDirectory(rootInode, 0, 100, false);
  const { reads, scans } = cold.store.asked;
  const inodeReads = reads.filter((key) => /^s...I/s.test(key));
  expect([entries.length, inodeReads.length, scans.filter((key) => /^s...D/s.test(key)).length]).toEqual([100, 100, 1]);
});

test("a page is listed again if its directory changes while its inodes are read", async () => {
  await using cold = await coldDirectory();
  const { bed, store, client } = cold;
  let ino: InodeNumber | undefined;
  store.drive = async () => {
    store.drive = () => Promise.resolve();
    ino = await bed.create();
  };
  const { entries } = await client.fetchDirectory(rootInode, 0, 1000, false);
  expect([entries.length, entries.some((entry) => entry.ino === ino)]).toEqual([209, true]);
});

test("a call with cached records passes those that wait, and commands keep their order", async () => {
  await using cold = await coldBed();
  const { store, client, inos } = cold;
  await client.takeLeases(inos.map((key) => ({ key, mode: "write" })));
  await cold.cool();
  await client.fetchInode(inos[0], false);
  const drive = Promise.withResolvers<void>();
  store.drive = () => drive.promise;
  const waiting = client.fetchInode(inos[1], false);
  for (const [at, ino] of [inos[2], inos[0]].entries())
    client.submit(at + 1, { ...noAttributeChange, ...change, ino, mode: 0o600 }, [], null);
  expect(await Promise.race([waiting, client.fetchInode(inos[0], false, "held")])).toMatchObject({ ino: inos[0], mode: 0o755 });
  const behind = client.fetchInode(inos[0], false, "write");
  drive.resolve();
  expect(await Promise.all([waiting, behind])).toMatchObject([{ ino: inos[1] }, { mode: 0o600 }]);
  expect(store.blocked).toEqual([]);
});

test("a page of a derived list loads its segments together, and has a key that comes meanwhile", async () => {
  await using cold = await coldBed();
  const { bed, store } = cold;
  const ino = await bed.create();
  await cold.cool();
  bed.engine.shards.first.state.inode(ino);
  // It takes the place of the last segment in the cache of records.
  bed.engine.shards.first.state.segment(1 as SegmentId);
  store.blocked.length = 0;
  store.drive = async () => {
    store.drive = () => Promise.resolve();
    await bed.write({ ino, offsetBytes: 0, lengthBytes: 8192 });
  };
  const { entries } = await listDerived(bed.engine.shards.first.state, placeRange(0), null, 100);
  expect([entries.length, store.blocked]).toEqual([9, []]);
  expect(store.loads.length).toBeLessThanOrEqual(2);
});
