/**
 * Counters that are too small: nobody stops, nothing that a file still needs is given back, people
 * are told, and fsck --repair puts it right.
 */
import { silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { entriesPerRun } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { fsck } from "./fsck.ts";

const never = new AbortController().signal;
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const lengthBytes = 300_000;

/** Two files that share the chunks of one segment, whose records are then damaged. */
async function shared(
  bed: EngineBed,
  damage: (chunk: Segment["chunks"][number]) => void,
): Promise<Record<"first" | "second", InodeNumber>> {
  const [first, second] = [await bed.create(), await bed.create()];
  await bed.write({ ino: first, offsetBytes: 0, lengthBytes });
  await bed.copy(first, 0, second, 0, lengthBytes);
  const { content } = bed.engine.shards.first.state;
  const segment = await onlySegment(bed);
  for (const chunk of segment.chunks) damage(chunk);
  content.setSegment(segment.id, segment);
  return { first, second };
}

async function onlySegment(bed: EngineBed): Promise<Segment> {
  const [segment] = await bed.segments();
  return segment ?? expect.unreachable("a segment was written");
}

async function repair(bed: EngineBed): Promise<string[]> {
  const found: string[] = [];
  const parts = { engine: bed.engine, drives: { members: [] }, clock: systemClock(), logger: silentLogger };
  for await (const { findings } of fsck(parts, { repair: true }, never)) found.push(...findings);
  return found;
}

test("too few references of a shared chunk: it is noted, and the other file keeps its bytes", async () => {
  await using bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  const { first, second } = await shared(bed, (chunk) => (chunk.refs = 1));
  await bed.punch(first, 0, lengthBytes);
  expect((await onlySegment(bed)).chunks.every(({ refs }) => refs === 1)).toBe(true);
  expect([...state.damage][0]).toMatch(/^the reference count of chunk 0 of segment \d+ was too small$/);
  expect(await bed.check()).toEqual([]);
  await bed.punch(second, 0, lengthBytes);
  expect((await onlySegment(bed)).liveBytes).toBe(0);
  expect(await repair(bed)).toEqual([]);
  expect(state.damage.size).toBe(0);
});

test("no references at all: the release stops nobody, and a check mends what is left", async () => {
  await using bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  const { first } = await shared(bed, (chunk) => {
    chunk.refs = 0;
    chunk.extentBytes = 0;
  });
  await bed.punch(first, 0, lengthBytes);
  expect(state.damage.size).toBeGreaterThan(0);
  expect((await repair(bed)).join("\n")).toMatch(/chunks have wrong reference counts/);
  expect([await bed.check(), state.damage.size]).toEqual([[], 0]);
});

const soon = { timeout: 25_000, interval: 50 };

/** The reclaimer looks at the segment, keeps it and says so; then a check puts it right. */
async function expectKept(bed: EngineBed): Promise<void> {
  const { state } = bed.engine.shards.first;
  const { id } = await onlySegment(bed);
  const said = `segment ${id} has a reference count of zero, but files use it`;
  await vi.waitFor(() => expect([...state.damage]).toContain(said), soon);
  expect((await repair(bed)).join("\n")).toMatch(/chunks have wrong reference counts/);
  expect([await bed.check(), state.damage.size]).toEqual([[], 0]);
}

test("both counters of a shared chunk too low by one file: a back reference finds it before anything is freed", async () => {
  await using bed = await EngineBed.start();
  const { first } = await shared(bed, (chunk) => {
    chunk.refs = 1;
    chunk.extentBytes = chunk.rawBytes;
  });
  await bed.punch(first, 0, lengthBytes);
  expect((await onlySegment(bed)).liveBytes).toBe(0);
  expect(bed.engine.shards.first.state.damage.size).toBe(0);
  await expectKept(bed);
});

test("both counters of a chunk of one file too low: its home finds it before anything is freed", async () => {
  await using bed = await EngineBed.start();
  const { content } = bed.engine.shards.first.state;
  await bed.write({ ino: await bed.create(), offsetBytes: 1 << 20, lengthBytes });
  const segment = await onlySegment(bed);
  for (const chunk of segment.chunks) Object.assign(chunk, { refs: 0, extentBytes: 0 });
  segment.liveBytes = 0;
  content.setSegment(segment.id, segment);
  expect(segment.isShared).toBe(false);
  // The reclaimer looks again where something was applied.
  await bed.create();
  await expectKept(bed);
});

test("a copy of bytes that nothing counts any more counts both", async () => {
  await using bed = await EngineBed.start();
  const { first, second } = await shared(bed, (chunk) => {
    chunk.refs = 0;
    chunk.extentBytes = 0;
  });
  const third = await bed.create();
  await bed.copy(second, 0, third, 0, lengthBytes);
  expect((await onlySegment(bed)).chunks.every(({ refs }) => refs === 2)).toBe(true);
  await bed.punch(first, 0, lengthBytes);
  await bed.punch(second, 0, lengthBytes);
  expect((await repair(bed)).join("\n")).toMatch(/chunks have wrong reference counts/);
  expect([await bed.check(), bed.engine.shards.first.state.damage.size]).toEqual([[], 0]);
});

test("a segment that is not there stops nobody", async () => {
  await using bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  const { first } = await shared(bed, () => undefined);
  const { id } = await onlySegment(bed);
  state.content.setSegment(id, null);
  await bed.punch(first, 0, lengthBytes);
  expect([...state.damage][0]).toBe(`an extent uses chunk 0 of segment ${id}, which does not exist`);
});

test("too few living extents of a run of log entries: it stays as long as bytes of it live", async () => {
  await using bed = await EngineBed.start();
  const shard = bed.engine.shards.first;
  const { state } = shard;
  const inos = [await bed.create(), await bed.create()];
  for (const ino of inos) {
    bed.files.set(ino, Buffer.alloc(9_000, 7));
    const write = { type: "write", ino, offsetBytes: 0, lengthBytes: 9_000, source: { kind: "payload" } } as const;
    const command = { ...write, setTimes: true, killSetId: false, spill: false, ...change };
    await shard.propose({ command, clientId: null, seq: 0, seqCount: 0, payload: Buffer.alloc(9_000, 7) });
  }
  state.content.setLogRun(0, { run: 0, liveExtents: 1, liveBytes: 18_000 });
  await bed.punch(inos[0] as InodeNumber, 0, 9_000);
  expect(state.content.logRun(0)).toEqual({ run: 0, liveExtents: 1, liveBytes: 9_000 });
  expect([...state.damage]).toEqual(["the extent count of log run 0 was too small"]);
  await bed.punch(inos[1] as InodeNumber, 0, 9_000);
  expect(state.content.logRun(0)).toBeNull();
});

/** A file whose bytes are only in the log. Returns the index of their entry. */
async function logged(bed: EngineBed): Promise<number> {
  const shard = bed.engine.shards.first;
  const [ino, payload] = [await bed.create(), Buffer.alloc(9_000, 7)];
  bed.files.set(ino, payload);
  const write = { type: "write", ino, offsetBytes: 0, lengthBytes: 9_000, source: { kind: "payload" } } as const;
  const command = { ...write, setTimes: true, killSetId: false, spill: false, ...change };
  await shard.propose({ command, clientId: null, seq: 0, seqCount: 0, payload });
  return shard.appliedIndex;
}

test("a run of log entries that has lost its counters keeps its payloads, until the packer has them", async () => {
  await using bed = await EngineBed.start();
  const { state, machine } = bed.engine.shards.first;
  const index = await logged(bed);
  state.content.setLogRun(0, null);
  expect(machine.isPayloadInUse(index)).toBe(true);
  // The walk frees the runs that no file uses, so damage does not fill the drives.
  await vi.waitFor(() => expect(machine.isPayloadInUse(index + entriesPerRun)).toBe(false), soon);
  expect([machine.isPayloadInUse(index), [...state.damage].join()]).toEqual([true, expect.stringContaining("log runs add up to less")]);
  await bed.work.packer.requeue(bed.engine.shards.first);
  bed.work.packer.hurry();
  await vi.waitFor(() => expect(machine.isPayloadInUse(index)).toBe(false), soon);
  expect(await bed.check()).toEqual([]);
});

test("sound counters free the other runs, and raise no alarm", async () => {
  await using bed = await EngineBed.start();
  const { state, machine } = bed.engine.shards.first;
  const index = await logged(bed);
  await vi.waitFor(() => expect(machine.isPayloadInUse(index + entriesPerRun)).toBe(false), soon);
  await logged(bed);
  expect([machine.isPayloadInUse(index), machine.isPayloadInUse(index + entriesPerRun), state.damage.size]).toEqual([true, false, 0]);
});
