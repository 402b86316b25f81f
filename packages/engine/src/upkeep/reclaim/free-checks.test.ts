/** Each assertion before a free trips on a planted bug, and on no damage. */
import type { SegmentId } from "@cfs/core";
import { afterEach, expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { FreeingBed } from "../../testing/freeing-bed.ts";
import { DeadSegments } from "./dead-segments.ts";
import { GraceQueue } from "./grace-queue.ts";
import { LeftPlaces } from "./left-places.ts";
import { SegmentProof } from "./segment-proof.ts";

afterEach(() => void vi.restoreAllMocks());

const id = 1 as SegmentId;

function bedWithDeadSegment(): FreeingBed {
  const bed = new FreeingBed();
  bed.remove(bed.file(1));
  return bed;
}

/** Something changes while the proof runs. */
function duringProof(change: () => void): void {
  vi.spyOn(SegmentProof.prototype, "unneededAmong").mockImplementation(async (_state, segments) => {
    if (segments.length > 0) change();
    return segments.map((segment) => segment.id);
  });
}

const changes: [claim: string, change: (bed: FreeingBed) => void][] = [
  ["has no user", ({ state }) => state.setSegment(id, { ...state.segment(id), liveBytes: 1 })],
  ["is not held for an upload", (bed) => (bed.isHeld = () => true)],
];

test.each(changes)("a segment that is freed %s", async (claim, change) => {
  let bed = bedWithDeadSegment();
  duringProof(() => change(bed));
  await bed.pass(10);
  expect(bed.freed.size).toBe(0);

  bed = bedWithDeadSegment();
  vi.spyOn(DeadSegments.prototype, "freeableAmong").mockImplementation((ids) => ids.map((one) => bed.state.segment(one)));
  await expect(bed.pass(10)).rejects.toThrow(claim);
  expect(bed.freed.size).toBe(0);
});

test("a queue that skips the grace time", async () => {
  const bed = bedWithDeadSegment();
  vi.spyOn(GraceQueue.prototype, "ripe").mockImplementation(function (this: GraceQueue<unknown>) {
    return this.has(id) ? [id] : [];
  });
  await expect(bed.pass(10)).rejects.toThrow("only after its grace time");
});

// The shard of this bed has the planted bug: its `mustLead` never throws.
test("a leader that does not notice the end of its tenure", async () => {
  const bed = bedWithDeadSegment();
  duringProof(() => Object.assign(bed.shard, { isLed: false }));
  await expect(bed.pass(10)).rejects.toThrow("only the present leader of a shard frees its segments");
  expect(bed.freed.size).toBe(0);
});

test("a wrong entry of a left place that is not compared with the record", async () => {
  const bed = new FreeingBed();
  bed.file(1);
  bed.state.references.leave(bed.state.segment(id), bed.state.segment(id).places);
  vi.spyOn(LeftPlaces.prototype, "isNamed").mockReturnValue(false);
  await expect(bed.pass(10)).rejects.toThrow("no record names a left place");
  expect(bed.freedPlaces).toEqual([]);
});

test("a left place that is freed after the tenure", async () => {
  const bed = new FreeingBed();
  bed.file(1);
  bed.state.references.leave(bed.state.segment(id), bed.state.segment(id).places);
  vi.spyOn(LeftPlaces.prototype, "isNamed").mockImplementation(() => Boolean(Object.assign(bed.shard, { isLed: false })));
  await expect(bed.pass(10)).rejects.toThrow("frees its left places");
});

test.each([
  ["segment", "liveBytes", "the live bytes of a segment never go below zero"],
  ["usage", "segmentLiveBytes", "no sum of bytes goes below zero"],
] as const)("a %s that counts too few %s is damage, and a count below zero is a defect", (kind, name, claim) => {
  const removeWith = (plant: (record: object) => void): FreeingBed => {
    const bed = new FreeingBed();
    const ino = bed.file(1);
    plant(kind === "usage" ? bed.state.usage() : bed.state.segment(id));
    bed.remove(ino);
    return bed;
  };
  expect([...removeWith((record) => Object.assign(record, { [name]: 1 })).state.damage].join()).toContain("was too small");
  const subtractOneMore = (record: object): void => {
    let bytes = Reflect.get(record, name) as number;
    Object.defineProperty(record, name, {
      get: () => bytes,
      set(less: number) {
        bytes = less - 1;
      },
    });
  };
  expect(() => removeWith(subtractOneMore)).toThrow(claim);
});

async function bedBeforeSweep(): Promise<{ bed: EngineBed; sweep: () => Promise<boolean> }> {
  const bed = await EngineBed.start();
  const { sweeper } = bed.work;
  const sweep = sweeper.sweep.bind(sweeper);
  sweeper.sweep = async () => true;
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 300_000 });
  const { team, first } = bed.engine.shards;
  await first.machine.checkpoint();
  Object.assign(team, { epoch: team.epoch + 1 });
  return { bed, sweep };
}

test("a sweep that loses a range of a record", async () => {
  const { bed, sweep } = await bedBeforeSweep();
  await using _ = bed;
  const { sweeper } = bed.work;
  const boundsIn = sweeper.boundsIn.bind(sweeper);
  // The drive gets the right ranges first, so it reports no stray header.
  const strays = vi.spyOn(bed.engine.segments.drive(0), "strays").mockResolvedValue([]);
  sweeper.boundsIn = (reports, drive, container) =>
    drive === 0 && strays.mock.calls.length > 0 ? [] : boundsIn(reports, drive, container);
  await expect(sweep()).rejects.toThrow("no record uses a range that a sweep frees");
  expect(await bed.check()).toEqual([]);
});

test("a sweep that goes on under the next roster", async () => {
  const { bed, sweep } = await bedBeforeSweep();
  await using _ = bed;
  const { team } = bed.engine.shards;
  vi.spyOn(bed.engine.segments.drive(0), "strays").mockResolvedValue([]);
  const { places } = bed.work.sweeper;
  places.confirm = async () => void Object.assign(team, { epoch: team.epoch + 1 });
  await expect(sweep()).rejects.toThrow("only under its own roster");
});
