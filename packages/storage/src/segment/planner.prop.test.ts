/** Random clusters change, and their segments follow the planner: they end as safe as new ones. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { Planner } from "./planner.ts";
import type { PlannedDrive, PlannedSegment } from "./planner.ts";

function drivesOf(nodes: readonly number[], racks = 0): PlannedDrive[] {
  const well = { presence: "here", isLeaving: false, isExpected: true } as const;
  return nodes.map((node, index) => ({ index, node, domain: racks === 0 ? undefined : `rack=${node % racks}`, ...well }));
}

function written(planner: Planner, id: number): PlannedSegment {
  const layout = planner.layout ?? expect.unreachable("there are drives");
  return { id, ...layout, places: (planner.choose(layout, id) ?? []).map((drive) => ({ drive, container: 1 })) };
}

const changes = fc.record({
  nodes: fc.array(fc.integer({ min: 1, max: 8 }), { minLength: 2, maxLength: 20, size: "max" }),
  racks: fc.constantFrom(0, 2, 3, 4),
  oldCount: fc.integer({ min: 1, max: 20 }),
  leaving: fc.integer({ min: 0, max: 8 }),
  id: fc.integer({ min: 1, max: 1_000_000 }),
});

/** Whether it survives a node, and a failure domain. */
function survives(planner: Planner, segment: PlannedSegment): number {
  const { nodes, domains } = planner.tolerance(segment);
  return Number(nodes > 0) + Number(domains > 0);
}

test("moves come to an end, never make a segment less safe, and leave it as safe as a new one", () => {
  const property = fc.property(changes, ({ nodes, racks, oldCount, leaving, id }) => {
    const all = drivesOf(nodes, racks);
    const old = all.slice(0, oldCount);
    const before = new Planner(all, all.length);
    const planner = new Planner(
      all.map((drive) => ({ ...drive, isLeaving: drive.node === leaving })),
      all.length,
    );
    // The server rejects other drains.
    fc.pre(planner.layout !== null && survives(planner, written(planner, id)) >= survives(before, written(before, id)));
    let segment = written(new Planner(old, old.length), id);
    if (planner.mustReencode(segment)) segment = written(planner, id);
    expect(planner.mustReencode(segment)).toBe(false);
    for (let step = 0; ; step++) {
      const move = planner.moves(segment).find(({ to }) => to !== null);
      if (move === undefined) break;
      expect(step).toBeLessThan(30);
      const next = { ...segment, places: segment.places.with(move.fragment, { drive: move.to ?? -1, container: 1 }) };
      expect(survives(planner, next)).toBeGreaterThanOrEqual(survives(planner, segment));
      segment = next;
    }
    expect(planner.moves(segment)).toEqual([]);
    expect(survives(planner, segment)).toBeGreaterThanOrEqual(survives(planner, written(planner, id)));
  });
  const lastOfItsRack = { nodes: [3, 4, 4, 2, 8, 8, 2], racks: 2 as const, oldCount: 6, leaving: 3, id: 1 };
  fc.assert(property, { numRuns: 2_000, examples: [[lastOfItsRack]] });
});

test("nine servers in three racks survive two servers or one rack", () => {
  const planner = new Planner(drivesOf([1, 2, 3, 4, 5, 6, 7, 8, 9], 3), 9);
  for (let id = 1; id < 100; id++) expect(planner.tolerance(written(planner, id))).toEqual({ drives: 2, nodes: 2, domains: 1 });
});

test("data of two servers is not gathered on one while the other is away", () => {
  const drives = drivesOf([1, 1, 1, 1, 1, 1, 2]);
  const segment = written(new Planner(drives, 7), 1);
  const planner = new Planner(
    drives.map((drive) => (drive.node === 2 ? { ...drive, presence: "away" } : drive)),
    7,
  );
  expect([planner.mustReencode(segment), planner.moves(segment)]).toEqual([false, []]);
});

test("a larger drive gets more, and an avoided one nothing", () => {
  const drives = drivesOf(Array.from({ length: 30 }, () => 1));
  const planner = new Planner(
    drives.map((drive) => ({ ...drive, weight: drive.index === 0 ? 2 : 1, isAvoided: drive.index === 2 })),
    30,
  );
  const places = Array.from({ length: 2_000 }, (_, id) => written(planner, id).places).flat();
  const [large = 0, usual = 0, avoided] = [0, 1, 2].map((index) => places.filter(({ drive }) => drive === index).length);
  expect([large > 1.5 * usual, avoided]).toEqual([true, 0]);
});
