/** A store with many packs. */
import { setImmediate } from "node:timers/promises";
import { rootInode, silentLogger as logger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { KvState, MemoryKv, runOf } from "@cfs/namespace";
import { MemoryStore } from "@cfs/object-store";
import { CachedVfs } from "@cfs/vfs";
import { expect, test } from "vitest";
import { BufferPool } from "../rpc/buffer-pool.ts";
import { superuser } from "../shares/file-tree.ts";
import { VfsTree } from "../shares/vfs-tree.ts";
import { PackReader } from "./pack-reader.ts";
import { foldersIn, packsInMemory } from "./pack-store.ts";
import { Packs } from "./packs.ts";
import { StoreRemote } from "./store-remote.ts";
import { StoredNamespace } from "./stored-namespace.ts";

async function withPacks(count: number): Promise<{ kv: MemoryKv; state: KvState; packs: Packs; runs: number[] }> {
  const kv = new MemoryKv();
  const state = new KvState(kv);
  const packs = new Packs({ kv, state, store: packsInMemory() }, "pack");
  const runs: number[] = [];
  while (runs.length < count) {
    runs.push(runOf(packs.hold({ ino: rootInode, offsetBytes: 0, bytes: new Uint8Array(10) })));
    await packs.store();
    kv.write(packs.takeChanges());
  }
  return { kv, state, packs, runs };
}

test("keeps the tables of hundreds of packs, which one read of an overwritten file can need", async () => {
  const { packs, runs } = await withPacks(500);
  const tables = runs.map((run) => packs.table(run));
  expect(runs.filter((run, index) => packs.table(run) !== tables[index])).toEqual([]);
});

test("frees a dead pack while overwrites mark many others again and again", async () => {
  const { kv, state, packs, runs } = await withPacks(60);
  const dead = 9;
  for (const run of runs) if (run !== dead) state.setLogRun(run, { run, liveBytes: 10, liveExtents: 1 });
  for (let step = 0; step < 5; step++) {
    for (const run of runs) packs.thinned(run);
    kv.write(packs.takeChanges());
    await packs.collect();
  }
  kv.write(packs.takeChanges());
  expect(runs.filter((run) => packs.table(run) === null)).toEqual([dead]);
});

test("a store in memory answers calls while it frees the space of many files", async () => {
  const [clock, store] = [new ManualClock(), packsInMemory()];
  const parts = { kv: new MemoryKv(), folders: foldersIn(new MemoryStore()), store, clock, logger, logPlace: null, temporaryName: null };
  const namespace = await StoredNamespace.open(parts);
  const reader = new PackReader({ state: namespace.state, packs: namespace.packs, pool: new BufferPool(), gapBytesMax: 0 });
  const rules = { mayLogData: false, isInMemory: true, freeBytes: () => 2 ** 40, onFailure: () => expect.unreachable() };
  const remote = new StoreRemote({ namespace, reader, clock, logger, ...rules });
  const tree = new VfsTree(new CachedVfs({ remote, reader: remote.reader, clock, logger }));
  const names = Array.from({ length: 300 }, (_, index) => `file${index}` as Name);
  for (const name of names) {
    const { id } = await tree.make(tree.root, name, { kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null }, superuser);
    // A file with few regions would be freed at once.
    for (let region = 1; region <= 9; region++) await tree.write(id, region << 20, new Uint8Array(1), superuser);
  }
  for (const name of names) await tree.remove(tree.root, name, false, superuser);
  await tree.syncWrites();
  const seen = new Set<number>();
  for (let turn = 0; turn < 20; turn++) {
    clock.advance(500);
    await setImmediate();
    seen.add(namespace.state.usage().journalLiveBytes);
  }
  expect(seen).toContain(0);
  expect(seen.size).toBeGreaterThan(3);
});

test("leaves the table of a pack when the pack is replaced, and not only when its object is gone", async () => {
  const { kv, packs, runs } = await withPacks(1);
  const [run = 0] = runs;
  expect(packs.table(run)).not.toBeNull();
  packs.thinned(run);
  kv.write(packs.takeChanges());
  await packs.collect();
  kv.write(packs.takeChanges());
  expect(packs.table(run)).toBeNull();
});
