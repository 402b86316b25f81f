/** What a new leader reads to find the writes in the log, with sound and with damaged lists. */
import { applyCommand, entriesPerRun, KvState, MemoryKv, regionBytes } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { leftWrites } from "./left-writes.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const lists = { begin: "R\x04", end: "R\x05", limit: 10 };
const gibibyte = 2 ** 30;

/** A copy of a shard with one file of so many regions. No worker runs on it. */
async function shardWith(regionCount: number) {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const ino = await bed.create();
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 9_000 });
  const [{ machine }, kv] = [bed.engine.shards.first, new MemoryKv()];
  machine.store();
  kv.write(await machine.space.scan({ begin: "", end: "\xff", limit: 1_000 }));
  const state = new KvState(kv);
  for (let index = 1; index < regionCount; index++) state.setRegion(ino, index, state.region(ino, 0));
  const run = (command: Command, payloadIndex = 1): void => {
    expect(applyCommand(state, command, { clientId: null, payloadIndex }).errno).toBe(0);
    kv.write(state.encodeDirty());
  };
  const write = (gibibytes: number, entryIndex: number) => {
    const range = { ino, offsetBytes: gibibytes * gibibyte, lengthBytes: 9_000 };
    run({ type: "write", ...range, source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false, ...change }, entryIndex);
    return { ...range, entryIndex };
  };
  const takeOver = async () => {
    using scan = vi.spyOn(kv, "scan");
    const items = (await Array.fromAsync(leftWrites(new KvState(kv)))).flat();
    return { items, readCount: scan.mock.settledResults.flatMap(({ value }) => value as unknown[]).length };
  };
  return { kv, state, run, write, takeOver };
}

test.each([200, 2_000])("among %i regions it reads those with data in the log, also of a snapshot", async (regionCount) => {
  const { run, write, takeOver } = await shardWith(regionCount);
  const held = write(100, 5);
  run({ type: "changeSnapshots", change: { kind: "keep", cut: 1 } });
  const items = [write(100, 6), held, write(200, entriesPerRun)];
  expect(await takeOver()).toEqual({ items, readCount: 6 });
});

test.each(["missing", "unreadable", "that of another run"] as const)("a list that is %s loses no write", async (fault) => {
  const { kv, write, takeOver } = await shardWith(1);
  const items = [write(100, 5), write(200, entriesPerRun)];
  const [first, second] = await kv.scan(lists);
  const value = { missing: null, unreadable: Uint8Array.of(9), "that of another run": second?.value ?? null }[fault];
  kv.write([{ key: first?.key ?? expect.unreachable(), value }]);
  expect((await takeOver()).items).toEqual(items);
});

test("a run from before an upgrade gets no list, and a list goes with its run", async () => {
  const { kv, state, write, takeOver } = await shardWith(1);
  const superblock = state.superblock() ?? expect.unreachable();
  state.setSuperblock({ ...superblock, rulesVersion: 10 });
  const old = write(100, 5);
  state.setSuperblock(superblock);
  const items = [old, write(200, 6)];
  expect([await kv.scan(lists), (await takeOver()).items]).toEqual([[], items]);
  for (const run of [1, 2, 3]) write(300, run * entriesPerRun);
  expect(await kv.scan(lists)).toHaveLength(1);
});

test("scattered writes outgrow their list, and are all found", async () => {
  const { kv, write, takeOver } = await shardWith(1);
  const items = Array.from({ length: 2_100 }, (_, at) => write(((at + 1) * 1_024 * regionBytes) / gibibyte, 5));
  expect([await kv.scan(lists), (await takeOver()).items]).toEqual([[], items]);
});
