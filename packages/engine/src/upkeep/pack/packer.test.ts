/** The packer, with writes that are hard to pack. */
import { randomBytes } from "node:crypto";
import { CfsError, invariants, jsonLogger } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { locate } from "@cfs/namespace";
import type { Inode, Piece } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const patience = { timeout: 20_000, interval: 50 };
// The memory of a round is poisoned when the round ends.
invariants.enabled = true;

function propose(bed: EngineBed, ino: InodeNumber, offsetBytes: number, payload: Uint8Array): Promise<unknown> {
  const range = { ino, offsetBytes, lengthBytes: payload.length };
  const flags = { setTimes: true, killSetId: false, spill: false };
  const command = { type: "write", ...range, source: { kind: "payload" }, ...flags, ...change } as const;
  return bed.engine.shards.first.propose({ clientId: null, seq: 0, seqCount: 0, command, payload });
}

async function writeToLog(bed: EngineBed): Promise<{ readonly ino: InodeNumber; readonly written: readonly Piece[] }> {
  const shard = bed.engine.shards.first;
  const [ino, bytes] = [await bed.create(), randomBytes(11_000)];
  await propose(bed, ino, 0, bytes);
  bed.files.set(ino, Buffer.from(bytes));
  return { ino, written: [...(shard.state.region(ino, 0)?.extents ?? [])] };
}

/** Writes the blocks in this order, and queues them. */
async function writeBlocks(bed: EngineBed, bytes: Buffer, blockBytes: number, order: readonly number[]): Promise<InodeNumber> {
  const ino = await bed.create();
  const { state } = bed.engine.shards.first;
  for (const at of order) await propose(bed, ino, at * blockBytes, bytes.subarray(at * blockBytes, (at + 1) * blockBytes));
  bed.files.set(ino, bytes);
  for (const at of order) bed.work.packQueue.addPlaced(ino, locate(state.content, state.inode(ino) as Inode, at * blockBytes, blockBytes));
  return ino;
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const loggedBytes = (bed: EngineBed): number => bed.engine.shards.first.state.usage().journalLiveBytes;

test("a write with more pieces than one segment holds is packed", async () => {
  await using bed = await EngineBed.start();
  const shard = bed.engine.shards.first;
  const { ino, written } = await writeToLog(bed);
  await Promise.all(Array.from({ length: 1_100 }, (_, at) => bed.punch(ino, 10 * at, 1)));
  bed.work.packQueue.addPlaced(ino, written);

  await vi.waitFor(() => expect(shard.state.usage().journalLiveBytes).toBe(0), patience);
  expect(await bed.segments()).toHaveLength(2);
  expect(await bed.check()).toEqual([]);
});

test("random writes are packed in the order of their file, so a read needs few requests", async () => {
  await using bed = await EngineBed.start();
  const { shards, segments, reads } = bed.engine;
  const { packQueue, packer } = bed.work;
  const [ino, bytes, blockBytes] = [await bed.create(), randomBytes(5 << 20), 16 << 10];
  const offsets = Array.from({ length: 320 }, (_, count) => ((count * 77) % 320) * blockBytes);
  await Promise.all(offsets.map((at) => propose(bed, ino, at, bytes.subarray(at, at + blockBytes))));
  bed.files.set(ino, bytes);
  expect(await bed.check()).toEqual([]);
  const { state } = shards.first;
  for (const at of offsets) packQueue.addPlaced(ino, locate(state.content, state.inode(ino) as Inode, at, blockBytes));
  packer.hurry();

  await expect.poll(() => state.usage().journalLiveBytes, patience).toBe(0);
  const read = vi.spyOn(segments, "read");
  (await reads.read(ino, 0, 1 << 20)).release();
  expect(read.mock.calls.map(([, , lengthBytes]) => lengthBytes)).toEqual([1 << 20]);
  expect(await bed.check()).toEqual([]);
}, 60_000);

test("a payload that no copy provides holds up no other, and is packed when it is back", async () => {
  const lines: string[] = [];
  await using bed = await EngineBed.start({ logger: jsonLogger((line) => lines.push(line), "warn") });
  const { log, shards } = bed.engine;
  const { packQueue } = bed.work;
  const [lost, good] = [await writeToLog(bed), await writeToLog(bed)];
  const isLost = (index: number): boolean => lost.written.some(({ source }) => source.kind === "log" && source.entryIndex === index);
  const damaged = (): Promise<never> => Promise.reject(new CfsError("CORRUPT", "every copy is damaged"));
  const whole = { readPayload: log.readPayload.bind(log), readPayloads: log.readPayloads.bind(log) };
  log.readPayload = (group, index) => (isLost(index) ? damaged() : whole.readPayload(group, index));
  log.readPayloads = (group, indexes, ...rest) => (indexes.some(isLost) ? damaged() : whole.readPayloads(group, indexes, ...rest));
  for (const { ino, written } of [lost, good]) packQueue.addPlaced(ino, written);
  bed.work.packer.hurry();

  await expect.poll(() => shards.first.state.usage().journalLiveBytes, patience).toBe(11_000);
  expect(lines.join()).toContain(`"ino":${lost.ino}`);
  Object.assign(log, whole);
  await expect.poll(() => shards.first.state.usage().journalLiveBytes, patience).toBe(0);
  expect(await bed.check()).toEqual([]);
});

test("neighbouring writes become one extent", async () => {
  await using bed = await EngineBed.start();
  const ino = await writeBlocks(bed, randomBytes(8 << 14), 1 << 14, [3, 0, 7, 1, 6, 2, 5, 4]);
  bed.work.packer.hurry();

  await expect.poll(() => loggedBytes(bed), patience).toBe(0);
  expect(bed.engine.shards.first.state.region(ino, 0)?.extents).toMatchObject([{ offsetBytes: 0, lengthBytes: 8 << 14 }]);
  expect(await bed.check()).toEqual([]);
});

test("neighbours that compress keep their bytes, where chunks end inside of writes", async () => {
  await using bed = await EngineBed.start();
  await writeBlocks(bed, Buffer.from(upTo(100_000).join("; the next line is ")).subarray(0, 90 * 7_001), 7_001, upTo(90).toReversed());
  bed.work.packer.hurry();

  await expect.poll(() => loggedBytes(bed), patience).toBe(0);
  const [segment] = await bed.segments();
  expect(segment?.chunks.filter(({ codec }) => codec !== 0).length).toBeGreaterThan(1);
  expect(await bed.check()).toEqual([]);
});

test("a payload that is too short stays in the log, and its neighbours are packed", async () => {
  await using bed = await EngineBed.start();
  const { log, shards } = bed.engine;
  const ino = await writeBlocks(bed, randomBytes(3 * 5_000), 5_000, [0, 1, 2]);
  const source = shards.first.state.region(ino, 0)?.extents[1]?.source;
  const cut = (index: number | undefined, payload: Uint8Array): Uint8Array =>
    source?.kind === "log" && source.entryIndex === index ? payload.subarray(0, -1) : payload;
  const whole = { readPayload: log.readPayload.bind(log), readPayloads: log.readPayloads.bind(log) };
  log.readPayload = async (group, index) => cut(index, await whole.readPayload(group, index));
  log.readPayloads = (group, indexes, terms, use) =>
    whole.readPayloads(group, indexes, terms, (at, payload) => use(at, cut(indexes[at], payload)));
  bed.work.packer.hurry();

  await expect.poll(() => loggedBytes(bed), patience).toBe(5_000);
  Object.assign(log, whole);
  expect(await bed.check()).toEqual([]);
});

test("the next round reads into memory of its own while the segments of this one wait", async () => {
  await using bed = await EngineBed.start();
  const { writer, packer } = bed.work;
  const [write, gate] = [writer.write.bind(writer), Promise.withResolvers<void>()];
  using _ = { [Symbol.dispose]: gate.resolve };
  vi.spyOn(writer, "write").mockImplementation((...given) => gate.promise.then(() => write(...given)));
  const { log } = bed.engine;
  const [readPayloads, lent] = [log.readPayloads.bind(log), new Set<number | undefined>()];
  log.readPayloads = (group, indexes, terms, use) =>
    readPayloads(group, indexes, terms, (at, payload) => {
      use(at, payload);
      lent.add(indexes[at]);
    });
  // A round takes 32 MiB. None begins before all of this waits.
  bed.work.packQueue.onAdded = null;
  await writeBlocks(bed, randomBytes(35 << 20), 1 << 19, upTo(70));
  packer.hurry();

  await expect.poll(() => lent.size, patience).toBe(70);
  expect(packer.segmentsPacked).toBe(0);
  gate.resolve();
  await expect.poll(() => loggedBytes(bed), patience).toBe(0);
  expect(await bed.check()).toEqual([]);
}, 60_000);
