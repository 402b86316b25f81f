/** A drive without room: appends wait and go on, the log says so, and nothing is lost by it. */
import { CfsError } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { noUpdate } from "../group-log.ts";
import type { GroupUpdate } from "../group-log.ts";

import { FaultyIo, MemoryIo, seededRandom } from "@cfs/storage";
import type { FaultRule, Io } from "@cfs/storage";
import type { FileGroupLog } from "./group-log.ts";
import { appended, created, openLog, settle, snapshotOf, viewOf } from "../testing/log-bed.ts";

type Meta = NonNullable<GroupUpdate["snapshot"]>["meta"];

/** A page of the memory drive. */
const fileBytes = 64 << 10;

function stateOf(promise: Promise<void>): { text: string } {
  const state = { text: "waits" };
  promise.then(
    () => (state.text = "done"),
    (reason: unknown) => (state.text = CfsError.from(reason).code),
  );
  return state;
}

interface Bed {
  readonly io: FaultyIo;
  readonly clock: ManualClock;
  readonly log: FileGroupLog;
  next: number;
}

async function started(io: Io, rules: readonly FaultRule[] = []): Promise<Bed> {
  const faulty = new FaultyIo({ io });
  const clock = new ManualClock({ startMs: 0 });
  const log = await openLog(faulty, { fileBytes }, clock);
  await log.append([created(1)]);
  await settle();
  faulty.setRules(rules);
  return { io: faulty, clock, log, next: 1 };
}

const append = (bed: Bed, signal?: AbortSignal): Promise<void> =>
  bed.log.append([appended(1, 1, bed.next++, 1, { dataBytes: 3_000 })], signal === undefined ? {} : { signal });

const full: readonly FaultRule[] = (["open", "allocate", "write"] as const).map((on) => ({ on, fail: "NO_SPACE" }));

/** Files cannot be made any more; what is there can be written. */
const crowded: readonly FaultRule[] = [{ on: "allocate", fail: "NO_SPACE" }];

const compactedTo = (index: number): Meta => snapshotOf("compacted", index, 1).meta;

/** Appends until one waits. */
async function filled(bed: Bed): Promise<{ text: string }> {
  let last = stateOf(append(bed));
  for (await settle(); last.text === "done"; await settle()) last = stateOf(append(bed));
  return last;
}

async function again(bed: Bed): Promise<void> {
  for (let retry = 0; retry < 3; retry++) {
    bed.clock.advance(1_000);
    await settle();
  }
}

test("without space for the next file the log says so, goes on as far as it can, then waits until there is some", async () => {
  const memory = new MemoryIo({ random: seededRandom(1) });
  const bed = await started(memory);
  expect([bed.log.room, bed.log.isFull, bed.log.whenRoom()]).toEqual(["enough", false, null]);
  bed.io.setRules(crowded);
  while (bed.log.room === "enough") await append(bed).then(settle);
  expect([bed.log.room, bed.log.isFull]).toEqual(["low", true]);
  const room = stateOf(bed.log.whenRoom() ?? Promise.resolve());
  const waiting = [await filled(bed), stateOf(append(bed)), stateOf(append(bed))];
  await again(bed);
  expect([...waiting.map(({ text }) => text), room.text]).toEqual(["waits", "waits", "waits", "waits"]);
  expect([bed.log.room, bed.log.broken]).toEqual(["none", null]);

  bed.io.setRules([]);
  await again(bed);
  expect([...waiting.map(({ text }) => text), room.text]).toEqual(["done", "done", "done", "done"]);
  const before = viewOf(bed.log);
  await bed.log.close();
  const reopened = await openLog(memory, { fileBytes });
  expect(viewOf(reopened)).toEqual(before);
  await reopened.close();
});

test("what frees old files goes ahead of appends that wait for space, and makes the space that they wait for", async () => {
  const memory = new MemoryIo({ random: seededRandom(1) }, { capacityBytes: 7 * fileBytes });
  const bed = await started(memory);
  const { log } = bed;
  const waiting = [await filled(bed), stateOf(append(bed))];
  const { fileCount } = log;
  expect(log.room).toBe("none");
  const lastIndex = log.groups.get(1)?.lastIndex ?? 0;
  expect(await log.compact(1, compactedTo(lastIndex - 1))).toBe(true);
  expect([log.groups.get(1)?.firstIndex, log.fileCount]).toEqual([lastIndex, fileCount]);
  await log.reclaim(() => false);
  expect(log.fileCount).toBeLessThan(fileCount);
  await again(bed);
  expect(waiting[0]?.text).toBe("done");
  await log.reclaim(() => false);
  await again(bed);
  expect(waiting.map(({ text }) => text)).toEqual(["done", "done"]);
  expect(log.groups.get(1)?.lastIndex).toBe(lastIndex + 2);
  expect(await log.compact(1, compactedTo(lastIndex + 2))).toBe(true);
  for (let round = 0; round < 3; round++) await log.reclaim(() => false).then(() => again(bed));
  expect([log.room, log.isFull]).toEqual(["enough", false]);
  const before = viewOf(log);
  await log.close();
  const reopened = await openLog(memory, { fileBytes });
  expect(viewOf(reopened)).toEqual(before);
  await reopened.close();
});

test("a compaction in an append that waits is overtaken by a later one", async () => {
  const memory = new MemoryIo({ random: seededRandom(1) });
  const bed = await started(memory, crowded);
  const { log } = bed;
  const first = await filled(bed);
  const older = stateOf(log.append([{ ...noUpdate, group: 1, snapshot: snapshotOf("compacted", 3, 1) }]));
  expect(await log.compact(1, compactedTo(5))).toBe(true);
  expect(await log.compact(1, compactedTo(4))).toBe(true);
  expect(log.groups.get(1)?.firstIndex).toBe(6);
  bed.io.setRules([]);
  await again(bed);
  expect([first.text, older.text, log.groups.get(1)?.firstIndex]).toEqual(["done", "done", 6]);
  const before = viewOf(log);
  await log.close();
  const reopened = await openLog(memory, { fileBytes });
  expect(viewOf(reopened)).toEqual(before);
  await reopened.close();
});

test("the reserve has an end, and what does not fit it is refused, not waited for", async () => {
  const bed = await started(new MemoryIo({ random: seededRandom(1) }), crowded);
  const { log } = bed;
  await filled(bed);
  const answers: boolean[] = [];
  for (let index = 1; index <= 8; index++) answers.push(await log.compact(1, compactedTo(index)));
  expect(answers.slice(0, 2)).toEqual([true, true]);
  expect(answers.at(-1)).toBe(false);
  await log.reclaim(() => true);
  expect(log.broken).toBeNull();
  await log.close();
});

test("a write that finds no space is done again at the same place", async () => {
  const memory = new MemoryIo({ random: seededRandom(1) });
  const bed = await started(memory, full);
  const waiting = stateOf(append(bed));
  await again(bed);
  expect([waiting.text, bed.log.room]).toEqual(["waits", "none"]);
  bed.io.setRules([]);
  bed.clock.advance(1_000);
  await settle();
  expect([waiting.text, bed.log.room, bed.log.isFull]).toEqual(["done", "enough", false]);
  await append(bed);
  const before = viewOf(bed.log);
  expect(before.get(1)?.entries.length).toBe(2);
  await bed.log.close();
  expect(viewOf(await openLog(memory))).toEqual(before);
});

test("any other failure breaks the log as ever", async () => {
  const bed = await started(new MemoryIo({ random: seededRandom(1) }), [{ on: "write", fail: "IO" }]);
  const failed = stateOf(append(bed));
  await settle();
  expect([failed.text, bed.log.broken?.code]).toEqual(["IO", "IO"]);
  await bed.log.close();
});

test("closing ends the wait, and so does the signal of an append", async () => {
  for (const how of ["close", "signal", "signal before"]) {
    const memory = new MemoryIo({ random: seededRandom(1) });
    const bed = await started(memory);
    await append(bed);
    const before = viewOf(bed.log);
    bed.io.setRules(full);
    const control = new AbortController();
    if (how === "signal before") control.abort();
    const waiting = stateOf(append(bed, control.signal));
    await settle();
    if (how === "signal") control.abort();
    if (how !== "close") {
      await settle();
      expect([how, waiting.text, bed.log.broken?.code]).toEqual([how, "IO", "IO"]);
    }
    await bed.log.close();
    await settle();
    expect(waiting.text).toBe("IO");
    expect(viewOf(await openLog(memory))).toEqual(before);
  }
});

test("closing ends the wait for another file too", async () => {
  const bed = await started(new MemoryIo({ random: seededRandom(1) }), crowded);
  const waiting = [await filled(bed), stateOf(append(bed))];
  await bed.log.close();
  await settle();
  expect(waiting.map(({ text }) => text)).toEqual(["IO", "IO"]);
});

test("an append whose signal is aborted does not fail while there is room", async () => {
  const bed = await started(new MemoryIo({ random: seededRandom(1) }));
  await append(bed, AbortSignal.abort());
  expect(bed.log.broken).toBeNull();
  await bed.log.close();
});

test("an append of several files lets the compactions pass that make its space", async () => {
  const memory = new MemoryIo({ random: seededRandom(1) }, { capacityBytes: 7 * fileBytes });
  const bed = await started(memory);
  const { log } = bed;
  const update = appended(1, 1, 1, 200, { payloadBytes: 3_000 });
  const large = stateOf(log.append([{ ...update, hardState: { term: 1, vote: 1, commit: 200 } }]));
  const behind = stateOf(log.append([created(2)]));
  await again(bed);
  expect([large.text, behind.text]).toEqual(["waits", "waits"]);
  for (let round = 0; round < 20 && behind.text === "waits"; round++) {
    const { lastIndex, hardState } = log.groups.get(1) ?? expect.unreachable();
    expect(hardState.commit).toBeLessThanOrEqual(lastIndex);
    stateOf(log.compact(1, compactedTo(lastIndex)).then(() => log.reclaim(() => false)));
    await again(bed);
  }
  expect([large.text, behind.text, log.groups.get(1).lastIndex, log.groups.get(1).hardState.commit]).toEqual(["done", "done", 200, 200]);
  const before = viewOf(log);
  await log.close();
  expect(viewOf(await openLog(memory, { fileBytes })).get(1).entries).toEqual(before.get(1).entries);
});
