/** No wrong key frees live data, and no restart or absence loses space. */
import type { SegmentId } from "@cfs/core";
import {
  deadRange,
  kindRange,
  leftPlaceRange,
  nextPassStep,
  nextReferenceStep,
  regionKey,
  rulesVersionMax,
  segmentKey,
} from "@cfs/namespace";
import { expect, test } from "vitest";
import { FreeingBed } from "../../testing/freeing-bed.ts";

const id = 1 as SegmentId;
const idBytes = segmentKey(id).slice(1);

async function keyCount(bed: FreeingBed, range: { begin: string; end: string }): Promise<number> {
  bed.kv.write(bed.state.encodeDirty());
  return (await bed.kv.scan({ ...range, limit: 1_000 })).length;
}

function loseCounters({ state }: FreeingBed): void {
  const segment = state.segment(id);
  const chunks = segment.chunks.map((chunk) => ({ ...chunk, refs: 0, extentBytes: 0 }));
  state.setSegment(id, { ...segment, chunks, liveBytes: 0, isShared: false });
  state.setUsage({ ...state.usage(), segmentLiveBytes: 0 });
}

async function expectKeptAndMended(bed: FreeingBed): Promise<void> {
  bed.restart();
  await bed.pass(10);
  expect(bed.freed.size).toBe(0);
  const items = (await bed.problems()).flatMap(({ mends }) => mends);
  expect(items).not.toEqual([]);
  bed.must({ type: "mend", items });
  expect(await bed.problems()).toEqual([]);
}

test("nothing goes within the grace time, nothing is left after it, and then nothing is read", async () => {
  const bed = new FreeingBed();
  const ino = bed.file(2);
  for (const one of [bed.clone(ino), ino]) bed.remove(one);
  await bed.pass(2.5);
  bed.restart();
  await bed.pass(3);
  expect([bed.freed.size, bed.reclaimer.deadSegments]).toEqual([0, 2]);
  await bed.pass(2);
  expect([bed.freed.size, await bed.problems()]).toEqual([2, []]);
  bed.readCount = 0;
  await bed.pass(600);
  expect(bed.readCount).toBe(0);
});

test.each(["origin", "clone", "snapshot of a clone"])("lost counters free nothing that the %s uses", async (user) => {
  const bed = new FreeingBed();
  const origin = bed.file(1);
  const clone = bed.clone(origin);
  bed.remove(user === "origin" ? clone : origin);
  if (user.startsWith("snapshot")) {
    bed.must({ type: "changeSnapshots", change: { kind: "keep", cut: 1 } });
    bed.remove(clone);
  }
  loseCounters(bed);
  await expectKeptAndMended(bed);
  expect([[...bed.state.damage], bed.walk.walks]).toEqual([["segment 1 has a reference count of zero, but files use it"], 0]);
});

test.each([
  ["homes are missing", "R\0", null],
  ["homes are empty", "R\0", Uint8Array.of(1, 0)],
  ["homes cannot be read", "R\0", Uint8Array.of(9)],
  ["back reference is missing", "h\x03", null],
  ["back reference counts too many", "h\x03", Uint8Array.of(1, 5)],
  ["back reference cannot be read", "h\x03", Uint8Array.of(9)],
])("a segment stays that is listed as dead, and whose %s", async (_name, begin, value) => {
  const bed = new FreeingBed();
  bed.clone(bed.file(1));
  bed.restart();
  const [{ key } = expect.unreachable()] = await bed.kv.scan({ begin, end: `${begin}\xff`, limit: 1 });
  bed.kv.write([{ key, value }]);
  expect(await bed.problems()).not.toEqual([]);
  bed.kv.write([{ key: deadRange.begin + idBytes, value: Uint8Array.of() }]);
  await expectKeptAndMended(bed);
});

test("a back reference that counts too few stays while its region uses the segment", async () => {
  const bed = new FreeingBed();
  const region = { ino: bed.clone(bed.file(1)), index: 0 };
  bed.state.references.follow(region, new Map([[id, -1]]));
  expect(await bed.problems()).toEqual([]);
});

test("the places on an absent drive are freed when it is back, or forgotten when it is removed", async () => {
  const bed = new FreeingBed();
  bed.away.add(0).add(1);
  bed.remove(bed.file(300));
  await bed.pass(10);
  bed.restart();
  await bed.pass(60);
  expect([bed.state.usage().segments, bed.freedPlaces]).toEqual([0, []]);
  expect(bed.readCount).toBeLessThan(20);
  bed.away.delete(1);
  await bed.pass(10);
  bed.removed.add(0);
  await bed.pass(10);
  expect([bed.freedPlaces, await keyCount(bed, leftPlaceRange)]).toEqual([Array.from({ length: 300 }, () => 1), 0]);
});

test("a move and an eviction free their old places after a restart, and a wrong entry frees nothing", async () => {
  const bed = new FreeingBed();
  bed.file(1);
  const [from, kept] = bed.state.segment(id).places;
  bed.must({ type: "relocate", segment: id, fragment: 0, from, to: { ...from, drive: 2 } });
  bed.state.references.leave(bed.state.segment(id), [kept]);
  bed.restart();
  await bed.pass(10);
  expect(bed.freedPlaces).toEqual([0]);
  const copy = { blob: "0".repeat(32), offsetBytes: 0, tableBytes: 1 };
  bed.must({ type: "changeTier", changes: [{ kind: "copy", segment: id, copy }] });
  bed.must({ type: "changeTier", changes: [{ kind: "evict", segment: id, blob: copy.blob }] });
  bed.restart();
  await bed.pass(10);
  expect(bed.freedPlaces).toEqual([0, 1, 2]);
});

test("older rules free by a walk, wait for an absent node, and store nothing new", async () => {
  const bed = new FreeingBed(10);
  const ino = bed.file(300);
  for (const one of [bed.clone(ino), ino]) bed.remove(one);
  bed.clone(bed.file(1));
  bed.away.add(1);
  await bed.pass(20);
  expect([bed.freed.size, bed.state.usage().segments]).toEqual([300, 301]);
  for (const letter of "Reh") expect(await keyCount(bed, kindRange(letter))).toBe(0);
  bed.away.clear();
  await bed.pass(10);
  expect([bed.state.usage().segments, await bed.problems()]).toEqual([1, []]);
});

test.each([
  [1, "is on the list for compaction, but should not be"],
  [8, "is on the list for compaction, but does not exist"],
])("under older rules, segment %i %s", async (listed, message) => {
  const bed = new FreeingBed(10);
  bed.file(1);
  bed.state.setCandidate(listed, true);
  expect(await bed.problems()).toMatchObject([{ message }]);
  await expectKeptAndMended(bed);
});

test("the first pass finds all users, with a restart and a change in each step", async () => {
  const bed = new FreeingBed(10);
  const inos = [bed.file(2), bed.file(2), bed.file(2), bed.file(2)];
  inos.push(bed.clone(inos[0]), bed.clone(inos[3]));
  bed.remove(bed.file(1));
  bed.must({ type: "changeSnapshots", change: { kind: "keep", cut: 1 } });
  bed.must({ type: "raiseRules", version: rulesVersionMax });
  while (!bed.state.derived.isComplete) bed.must(await nextPassStep(bed.state, 256));
  while (bed.state.references.pass !== "ended") {
    expect(bed.state.references.areKnown(id)).toBe(false);
    const step = await nextReferenceStep(bed.state, 3);
    const ino = inos.pop();
    if (inos.length % 2 === 1) bed.clone(ino);
    if (ino !== undefined) bed.remove(ino);
    bed.must(step);
    bed.restart();
  }
  await bed.pass(10);
  expect([[...bed.freed], await keyCount(bed, kindRange("G")), await bed.problems()]).toEqual([[9], 0, []]);
});

test("data that is cloned behind the first pass, and deleted ahead of it, has known users", async () => {
  const bed = new FreeingBed(10);
  const [target, , source] = [bed.file(0), bed.file(1), bed.file(1)];
  bed.must({ type: "raiseRules", version: rulesVersionMax });
  while (!bed.state.derived.isComplete) bed.must(await nextPassStep(bed.state, 256));
  bed.must(await nextReferenceStep(bed.state, 1));
  bed.clone(source, target);
  bed.remove(source);
  bed.must(await nextReferenceStep(bed.state, 256));
  expect([bed.state.references.areKnown(2), await bed.problems()]).toEqual([true, []]);
});

test.each([
  ["container", 10],
  ["container", rulesVersionMax],
  ["region", rulesVersionMax],
])("a damaged %s keeps only its own segment from being freed (rules %i)", async (what, rules) => {
  const bed = new FreeingBed(rules);
  const [first, second, later] = [bed.file(1), bed.file(3), bed.file(20)];
  for (const ino of [first, second]) bed.remove(ino);
  bed.restart();
  if (what === "container") bed.failing.add(id);
  else bed.kv.write([{ key: regionKey(first, 0), value: Uint8Array.of(99) }]);
  await bed.pass(10);
  bed.remove(later);
  await bed.pass(30);
  expect([bed.state.usage().segments, bed.failures[0]?.code]).toEqual([1, what === "container" ? "IO" : "CORRUPT"]);
  bed.failing.clear();
  bed.kv.write([{ key: regionKey(first, 0), value: null }]);
  await bed.pass(70);
  expect([bed.state.usage().segments, await bed.problems()]).toEqual([0, []]);
});

test.each([
  ["a dead segment", 3],
  ["a segment of a large deleted file", 20],
])("the undecodable record of %s holds up no other", async (_name, count) => {
  const bed = new FreeingBed();
  for (const ino of [bed.file(count), bed.file(3), bed.file(300)]) bed.remove(ino);
  bed.restart();
  bed.kv.write([{ key: segmentKey(id), value: Uint8Array.of(99) }]);
  await bed.pass(20);
  expect([bed.freed.size, bed.freed.has(id), bed.failures[0]?.code]).toEqual([count + 302, false, "CORRUPT"]);
  // An idle shard must go on failing, or the status would take it for done.
  bed.failures.length = 0;
  await bed.pass(30);
  expect(bed.failures[0]?.code).toBe("CORRUPT");
});
