/** The packer, with writes that are hard to pack. */
import { randomBytes } from "node:crypto";
import { CfsError, jsonLogger } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { locate } from "@cfs/namespace";
import type { Inode, Piece } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const patience = { timeout: 20_000, interval: 50 };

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
  log.readPayloads = (group, indexes) => (indexes.some(isLost) ? damaged() : whole.readPayloads(group, indexes));
  for (const { ino, written } of [lost, good]) packQueue.addPlaced(ino, written);
  bed.work.packer.hurry();

  await expect.poll(() => shards.first.state.usage().journalLiveBytes, patience).toBe(11_000);
  expect(lines.join()).toContain(`"ino":${lost.ino}`);
  Object.assign(log, whole);
  await expect.poll(() => shards.first.state.usage().journalLiveBytes, patience).toBe(0);
  expect(await bed.check()).toEqual([]);
});
