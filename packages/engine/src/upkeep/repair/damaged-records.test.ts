/** A record or a chunk that cannot be decoded is named, is kept, and holds up no other. */
import { decodeRegion, decodeSegment, regionKey } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { HealingBed } from "../../testing/healing-bed.ts";
import { usersOf } from "./segment-users.ts";

const soon = { timeout: 30_000, interval: 50 };

test.each([
  ["all records", 1_000, undefined],
  ["whole lists", 99, undefined],
  ["samples", 16, undefined],
  ["records without lists", 16, 10],
])("a rebuild by %s passes a damaged record, and its drive does not count as empty", async (_, exactCountMax, rulesVersion) => {
  const bed = new HealingBed({ drives: Array.from({ length: 9 }, () => ({ driveClass: "ssd" })), rulesVersion });
  const addOn = (drives: number[]) => bed.add({ k: 4, m: 2, places: drives.map((one) => bed.placeOn(one)) });
  const [damaged, ...others] = Array.from({ length: 100 }, (__, at) => addOn([at % 2, 2, 3, 4, 5, 6]));
  await bed.tick();
  bed.damageRecord(damaged.id);
  bed.setDrive(0, { isLeaving: true });
  bed.setDrive(1, {}, "lost");
  bed.start(exactCountMax);
  for (let count = 0; count < 3; count++) await bed.tick();
  const drives = others.flatMap(({ id }, at) => bed.list[(at + 1) % 2].state.segment(id)?.places[0].drive);
  expect(new Set(drives)).toEqual(new Set([7, 8]));
  expect([...bed.list[0].state.damage]).toEqual([expect.stringContaining(`the record of segment ${damaged.id} is damaged`)]);
  // Without lists, nothing says where its fragments are not.
  expect(bed.work.healer.emptyAmong([0, 1])).toEqual(rulesVersion === undefined ? [1] : []);
});

/** Three segments of 2+1, which become too narrow at `widen`. */
async function narrowFiles(bed: EngineBed) {
  const away = [5, 4, 3].map((index) => bed.engine.segments.removeDrive(index) ?? expect.unreachable());
  const inos = [await bed.create(), await bed.create(), await bed.create()];
  for (const ino of inos) await bed.write({ ino, offsetBytes: 0, lengthBytes: 300_000 });
  const [first, ...others] = await bed.segments();
  const widen = async (): Promise<void> => {
    for (const drive of away) bed.engine.segments.addDrive(drive);
    await vi.waitFor(() => expect(others.map(({ id }) => bed.engine.shards.segment(id)?.liveBytes ?? 0)).toEqual([0, 0]), soon);
  };
  return { ino: inos[0], first, widen, state: bed.engine.shards.ofSegment(first.id).state };
}

test("the others are re-encoded beside a damaged record", async () => {
  await using bed = await EngineBed.start();
  const { first, widen, state } = await narrowFiles(bed);
  bed.damageRecord(first.id);
  await widen();
  expect([...state.damage].join()).toContain(`segment ${first.id} is damaged`);
});

test("the others are re-encoded beside a damaged region, and their files are found", async () => {
  await using bed = await EngineBed.start();
  const { ino, first, widen, state } = await narrowFiles(bed);
  bed.damageRecord(first.id, regionKey(ino, 0));
  const region = state.region.bind(state);
  // The cache still has it.
  vi.spyOn(state, "region").mockImplementation((one, index) => (one === ino ? decodeRegion(Uint8Array.of(0xff)) : region(one, index)));
  await widen();
  expect(state.segment(first.id)?.liveBytes).toBe(300_000);
  const live = (await bed.segments()).filter(({ id, liveBytes }) => id !== first.id && liveBytes > 0);
  const users = await usersOf(bed.engine, [first.id, ...live.map(({ id }) => id)]);
  expect(new Set(users.flatMap(([, inos]) => inos)).size).toBe(2);
  expect([...state.damage].join()).toContain(`inode ${ino} is damaged`);
});

test("the others are re-encoded beside a segment that cannot be read", async () => {
  await using bed = await EngineBed.start();
  const { first, widen, state } = await narrowFiles(bed);
  await bed.engine.segments.freeAll(first);
  await widen();
  expect(state.segment(first.id)?.liveBytes).toBe(300_000);
});

test("a chunk that does not unpack stays, and the status names its file", async () => {
  await using bed = await EngineBed.start();
  const { ino, first, widen, state } = await narrowFiles(bed);
  const segment = structuredClone(first);
  Object.assign(segment.chunks[0], { codec: 1, storedBytes: 100 });
  state.setSegment(first.id, segment);
  await widen();
  await vi.waitFor(() => expect([...state.damage].join()).toContain(`inode ${ino} has data that cannot be unpacked`), soon);
  expect(state.segment(first.id)?.chunks[0].refs).toBe(1);
});

test("a sweep goes on beside a damaged record, and frees none of its fragments", async () => {
  await using bed = await EngineBed.start();
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 300_000 });
  const [segment] = await bed.segments();
  bed.damageRecord(segment.id);
  // The cache still has it.
  vi.spyOn(bed.engine.shards.first.state, "segment").mockImplementation(() => decodeSegment(Uint8Array.of(0xff)));
  // So the containers do not name it either.
  for (const index of bed.engine.segments.driveIndexes)
    vi.spyOn(bed.engine.segments.drive(index) ?? expect.unreachable(), "strays").mockResolvedValue([]);
  bed.work.sweeper.doubtMarks();
  expect(await bed.work.sweeper.sweep()).toBe(true);
  for (const fragment of segment.places.keys()) await bed.engine.segments.checkFragment(segment, fragment);
});
