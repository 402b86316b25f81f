/** Calls of mounts on a state that is not in memory. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import { listDerived, noAttributeChange, placeRange } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import { ColdKv, root } from "@cfs/namespace/testing";
import { expect, test } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const change = { caller: root, time: { sec: 1, nsec: 0 } };
const quickly = { interval: 2 };

async function coldBed() {
  const store = new ColdKv();
  const bed = await EngineBed.start({ driveCount: 1, state: { store, recordScale: () => 0 } });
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
