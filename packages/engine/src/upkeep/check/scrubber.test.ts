/** The automatic scrub: when it reads, what it repairs, and what the next epoch knows of it. */
import { CfsError, scrubPeriodMsDefault as periodMs, silentLogger, systemClock } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { placeKey } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { ScrubLedger } from "./scrub-ledger.ts";
import { scrub } from "./scrub.ts";
import { Scrubber } from "./scrubber.ts";

/** Each timer fires at once, and moves the time on. */
class HurriedClock extends ManualClock {
  waitedMs = 0;

  override after(delayMs: number, callback: () => void): () => void {
    this.waitedMs += delayMs;
    this.advance(delayMs);
    const timer = setImmediate(callback);
    return () => clearImmediate(timer);
  }
}

async function bedWithData(segmentCount: number): Promise<EngineBed> {
  const bed = await EngineBed.start({ shardCount: 2 });
  const ino = await bed.create(1);
  for (let at = 0; at < segmentCount; at++) await bed.write({ ino, offsetBytes: at << 20, lengthBytes: 200_000 });
  return bed;
}

/** The scrubber of a new epoch, after its first two looks. */
async function epoch({ engine, work }: EngineBed, clock: HurriedClock, everyMs = periodMs) {
  const scrubLedger = new ScrubLedger({ shards: engine.shards, clock, logger: silentLogger });
  const { allShards, figures, rates, segments } = engine;
  const { comparer, healer, repairer } = work;
  const onScrubDamage = vi.fn<(found: object) => void>();
  const parts = { budget: engine.budget, allShards, comparer, figures, healer, rates, repairer, segments, ledger: scrubLedger };
  const scrubber = new Scrubber({ ...parts, onScrubDamage, clock, logger: silentLogger }, everyMs);
  await scrubber.step();
  await scrubber.step();
  return { scrubber, scrubLedger, onScrubDamage };
}

const appliedOf = ({ engine }: EngineBed): number[] => engine.shards.list.map(({ appliedIndex }) => appliedIndex);

test("data that was never checked raises no alarm, is repaired within a period, and is then left alone", async () => {
  await using bed = await bedWithData(3);
  const clock = new HurriedClock();
  const reads = vi.spyOn(bed.engine.segments, "checkFragment");
  const { scrubber, onScrubDamage } = await epoch(bed, clock);
  expect(scrubber.figures).toMatchObject({ ageMs: 0, isScrubbed: false, isOverdue: false });
  expect(bed.engine.shards.list.map(({ state }) => state.scrub() !== null)).toEqual([false, true]);
  clock.advance(periodMs / 2);
  await scrubber.step();
  expect([reads.mock.calls.length, scrubber.figures.ageMs]).toEqual([0, periodMs / 2]);

  // No read of a file would find damage in parity.
  const place = (await bed.segments())[1]?.places[5] ?? expect.unreachable();
  await bed.damage({ ...place, offsetBytes: place.offsetBytes + 4096 });
  clock.advance(periodMs * 0.45);
  await scrubber.step();
  expect(onScrubDamage.mock.calls).toEqual([[{ damagedCount: 1, repairedCount: 1 }]]);
  expect(scrubber.checkedBytes).toBe(bed.engine.shards.usage().fragmentBytes);
  expect(scrubber.figures.isScrubbed).toBe(true);
  expect(scrubber.figures.ageMs).toBeLessThan(1_000);

  const applied = appliedOf(bed);
  reads.mockClear();
  for (let day = 0; day < 12; day++) {
    clock.advance(86_400_000);
    await scrubber.step();
  }
  expect([reads.mock.calls.length, appliedOf(bed)]).toEqual([0, applied]);
});

test("it stops before a fragment whose node is away, and the next epoch goes on there", async () => {
  await using bed = await bedWithData(4);
  const clock = new HurriedClock();
  const ids = (await bed.segments()).map(({ id }) => id);
  const { scrubber } = await epoch(bed, clock);
  const reads = vi.spyOn(bed.engine.segments, "checkFragment").mockImplementation(async ({ id }) => {
    if (id === ids[2]) throw new CfsError("UNREACHABLE", "the node is away");
  });
  clock.advance(2 * periodMs);
  await scrubber.step();
  expect(scrubber.figures).toMatchObject({ isScrubbed: false, isOverdue: true });
  expect(scrubber.damagedCount).toBe(0);

  reads.mockReset();
  clock.advance(3_600_000);
  const next = await epoch(bed, clock);
  expect([...new Set(reads.mock.calls.map(([{ id }]) => id))]).toEqual(ids.slice(2));
  // The first segments were read an hour ago.
  expect(Math.round(next.scrubber.figures.ageMs / 60_000)).toBe(60);
});

test("it goes on past a segment whose node is away, records nothing behind it, and reads only that one later", async () => {
  await using bed = await bedWithData(4);
  const clock = new HurriedClock();
  const segments = await bed.segments();
  const ids = segments.map(({ id }) => id);
  await bed.work.healer.close();
  const from = segments[1].places[0];
  await bed.run({ type: "relocate", segment: ids[1], fragment: 0, from, to: { ...from, drive: 9 } }, 1);
  const { scrubber } = await epoch(bed, clock);
  const away = vi.spyOn(bed.engine.segments, "isAway").mockImplementation((drive) => drive === 9);
  const reads = vi.spyOn(bed.engine.segments, "checkFragment").mockResolvedValue();
  const readInStep = async (): Promise<number[]> => {
    reads.mockClear();
    await scrubber.step();
    return [...new Set(reads.mock.calls.map(([{ id }]) => id))];
  };
  clock.advance(2 * periodMs);
  expect([await readInStep(), await readInStep()]).toEqual([ids.toSpliced(1, 1), []]);
  expect(bed.engine.shards.at(1).state.scrub()).toMatchObject({ passed: ids[0], isScrubbed: false });
  away.mockRestore();
  expect([await readInStep(), scrubber.figures.isScrubbed]).toEqual([[ids[1]], true]);
});

test("it keeps its rate, and yields to mounts until it is late", async () => {
  await using bed = await bedWithData(8);
  const clock = new HurriedClock();
  const { scrubber } = await epoch(bed, clock);
  const waitsOfPass = async (afterMs: number): Promise<number> => {
    clock.advance(afterMs);
    clock.waitedMs = 0;
    await scrubber.step();
    return clock.waitedMs;
  };
  const idleMs = await waitsOfPass(periodMs * 0.95);
  expect(idleMs).toBeGreaterThan((scrubber.checkedBytes * 1000) / (4 << 20));
  vi.spyOn(bed.engine.segments, "checkFragment").mockImplementation(async () => bed.engine.figures.countOperation("read"));
  expect(await waitsOfPass(periodMs * 0.95)).toBeGreaterThan(2 * idleMs);
  expect(await waitsOfPass(periodMs * 3)).toBeCloseTo(idleMs, 0);
});

test("with the scrub off the age grows, and only a manual scrub of all drives resets it", async () => {
  await using bed = await bedWithData(2);
  const clock = new HurriedClock();
  const { scrubber, scrubLedger } = await epoch(bed, clock, 0);
  clock.advance(3 * periodMs);
  await scrubber.step();
  expect([scrubber.checkedBytes, scrubber.figures.isOverdue]).toEqual([0, false]);
  const { allShards, budget, inspection, overview, segments, snapshots, views } = bed.engine;
  const engine = { allShards, budget, inspection, overview, segments, snapshots, views, scrubLedger, comparer: bed.engine.comparer };
  const parts = { engine, drives: { members: [], noteDamage: () => undefined }, clock: systemClock(), logger: silentLogger };
  const ageAfter = async (drive: number | null, more: Partial<Parameters<typeof scrub>[1]> = {}): Promise<number> => {
    await Array.fromAsync(scrub(parts, { driveId: "", bytesPerSecondMax: 0, ...more }, drive, new AbortController().signal));
    return scrubber.figures.ageMs;
  };
  const cursor = { segment: 1, bytesChecked: 0, fragmentsChecked: 0, damaged: [] };
  expect([await ageAfter(0), await ageAfter(null, { cursor })]).toEqual([3 * periodMs, 3 * periodMs]);
  expect(await ageAfter(null, { cursor: { ...cursor, beganMs: scrubLedger.nowMs - 5_000 } })).toBe(5_000);
  expect(await ageAfter(null)).toBe(0);
});

test("a record from a clock that was years ahead does not put off the scrub", async () => {
  await using bed = await bedWithData(1);
  await epoch(bed, new HurriedClock({ startMs: 4_000_000_000_000 }));
  const clock = new HurriedClock();
  const { scrubber } = await epoch(bed, clock);
  clock.advance(periodMs);
  await scrubber.step();
  expect(scrubber.figures.isScrubbed).toBe(true);
});

test.each(["automatic", "manual"])("the %s scrub repairs the lists of segments", async (kind) => {
  await using bed = await bedWithData(1);
  const { id, places } = (await bed.segments())[0] ?? expect.unreachable();
  const [clock, { engine }] = [new HurriedClock(), bed];
  const { scrubber } = await epoch(bed, clock);
  const { derived } = engine.shards.list[1].state;
  expect(await engine.allShards.bytesOn(0)).toBe(engine.shards.usage().fragmentBytes / 6);
  derived.setKey(placeKey(places[0], id), false);
  derived.setKey(placeKey({ ...places[0], container: 9 }, id), true);
  await bed.run({ type: "mend", items: [{ kind: "derivedSum", key: "a\x01t", difference: { amounts: [5], mendCount: 0 } }] }, 1);
  expect(await bed.check()).toHaveLength(3);
  clock.advance(periodMs);
  const parts = { engine, drives: { members: [], noteDamage: () => undefined }, clock: systemClock(), logger: silentLogger };
  await (kind === "manual"
    ? Array.fromAsync(scrub(parts, { driveId: "", bytesPerSecondMax: 0 }, null, new AbortController().signal))
    : scrubber.step());
  expect(await bed.check()).toEqual([]);
});

test("it reports a record that cannot be decoded, and reads the segments behind it", async () => {
  await using bed = await bedWithData(2);
  const clock = new HurriedClock();
  const { scrubber } = await epoch(bed, clock);
  const { id } = (await bed.segments())[0] ?? expect.unreachable();
  bed.damageRecord(id);
  clock.advance(periodMs);
  await scrubber.step();
  expect([scrubber.figures.isScrubbed, 2 * scrubber.checkedBytes]).toEqual([true, bed.engine.shards.usage().fragmentBytes]);
  expect([...bed.engine.shards.at(1).state.damage]).toEqual([expect.stringContaining(`segment ${id} is damaged`)]);
});
