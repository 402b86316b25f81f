/** Codes and classes for the shapes of clusters, and where their fragments go. */
import { codeText } from "@cfs/core";
import { expect, test } from "vitest";
import { seededRandom } from "../device/seeded-random.ts";
import { Planner } from "./planner.ts";
import type { PlannedDrive } from "./planner.ts";
import type { Target } from "./targets.ts";

function cluster(nodeCount: number, classes: string[], change = (_drive: PlannedDrive) => ({})) {
  const drives = Array.from({ length: nodeCount * classes.length }, (_, index) => {
    const [node, driveClass] = [1 + Math.floor(index / classes.length), classes[index % classes.length]];
    const drive = { index, node, driveClass, presence: "here", isLeaving: false, isExpected: true };
    return { ...drive, ...change(drive) };
  });
  return new Planner(drives, drives.length);
}

const shown = (target: Target) => `${codeText(target)} ${target.driveClass ?? "all"}`;
const stored = (planner: Planner, target: Target, id: number) => ({
  ...target,
  id,
  places: planner.choose(target, id).map((drive) => ({ drive, container: 1 })),
});
const full = { isFull: true, isAvoided: true };
const wide = { k: 8, m: 2 };

test.each(Object.entries({ 3: "2+1", 7: "4+2", 8: "5+2", 11: "8+2", 12: "8+2", 13: "9+3", 20: "16+3", 100: "16+3" }))(
  "auto on %s servers, or drives of one, is %s",
  (count, code) => {
    for (const { targets } of [
      cluster(Number(count), ["hdd"]),
      cluster(
        1,
        Array.from({ length: Number(count) }, () => "hdd"),
      ),
    ])
      expect(codeText(targets.ideal({ redundancy: "auto" }))).toBe(code);
  },
);

test("racks count, and not their servers", () => {
  const { targets } = cluster(30, ["hdd"], ({ node }) => ({ domain: `rack=${node % 3}` }));
  expect(codeText(targets.ideal({ redundancy: "auto" }))).toBe("4+2");
  expect(targets.shortage({ redundancy: wide })).toBe("8+2 needs 10 failure domains, and the cluster has 3");
  expect(targets.shortage({ redundancy: { k: 4, m: 2 } })).toBeNull();
});

test("a class that is too small or unknown is named, and takes no data", () => {
  const { targets } = cluster(11, ["hdd", "hdd"], ({ index }) => (index < 6 ? { driveClass: "ssd" } : {}));
  expect(targets.shortage({ driveClass: "ssd" })).toBe("4+2 needs 6 servers, and the class ssd has 3");
  expect(targets.shortage({ driveClass: "tape" })).toBe("no drive has the class tape, only ssd or hdd");
  expect(shown(targets.fresh({ driveClass: "ssd" }))).toBe("4+2 hdd");
});

test("new data is narrow, and has the parity of a code that was set by hand", () => {
  const { targets } = cluster(20, ["hdd"]);
  const codes = ["auto", wide, { k: 16, m: 3 }, { k: 1, m: 1 }, { k: 1, m: 3 }].map((redundancy) =>
    codeText(targets.fresh({ redundancy })),
  );
  expect(codes).toEqual(["4+2", "4+2", "4+3", "4+2", "copies:4"]);
});

test("a full class spills in both directions, and the fastest one keeps room while it can", () => {
  const where = (ssd: object, hdd: object, driveClass: string) =>
    shown(cluster(6, ["ssd", "hdd"], (drive) => (drive.driveClass === "ssd" ? ssd : hdd)).targets.fresh({ driveClass }));
  expect(where({}, { isTight: true }, "hdd")).toBe("4+2 hdd");
  expect(where({ isTight: true }, {}, "ssd")).toBe("4+2 hdd");
  expect(where({}, full, "hdd")).toBe("4+2 ssd");
  expect(where({ isTight: true }, full, "ssd")).toBe("4+2 all");
});

test("on a full file system, a compaction keeps the code", () => {
  expect(codeText(cluster(20, ["hdd"], () => full).targets.resting({ redundancy: "auto" }, 3))).toBe("16+3");
});

test("a wide code takes a suspect drive before a second one of another server", () => {
  const planner = cluster(10, ["hdd", "hdd"], ({ node }) => ({ isAvoided: node === 3 }));
  expect(planner.tolerance(stored(planner, planner.targets.resting({ redundancy: wide }), 1)).nodes).toBe(2);
});

test("drives that have filled unevenly still take a wide code, except those without a reserve", () => {
  const planner = cluster(11, ["hdd"], ({ index }) => ({ isTight: true, isSpent: index === 0, ...(index < 5 && full) }));
  const target = planner.targets.resting({ redundancy: "auto" }, 2);
  expect(codeText(target)).toBe("7+2");
  for (let id = 1; id < 20; id++) expect(planner.choose(target, id)).not.toContain(0);
});

test("a drain never puts two fragments of a wide code on one server: it narrows the code", () => {
  const segment = stored(cluster(10, ["hdd", "hdd"]), { ...wide, hasOwnCode: true }, 1);
  const planner = cluster(10, ["hdd", "hdd"], ({ node }) => ({ isLeaving: node === 3 }));
  expect([planner.isUnfit(segment), planner.repairs(segment)]).toEqual([true, []]);
  expect(codeText(planner.targets.resting({ redundancy: wide }))).toBe("7+2");
});

test("in random clusters a segment survives what its code says, lies still, and is rebuilt in its class", () => {
  const random = seededRandom(51);
  const below = (count: number) => random.bytes(new Uint8Array(1))[0] % count;
  for (let id = 1; id <= 300; id++) {
    const [nodeCount, rackCount] = [2 + below(24), 2 + below(30)];
    const hasSsd = Array.from({ length: nodeCount + 1 }, () => below(4) > 0);
    const shape = ({ node }: PlannedDrive) => ({ domain: `rack=${node % rackCount}`, ...(!hasSsd[node] && { driveClass: "hdd" }) });
    const classes = ["ssd", "ssd", "ssd", "hdd", "hdd", "hdd"];
    const planner = cluster(nodeCount, classes, shape);
    const redundancy = id % 2 === 0 ? "auto" : { k: 1 + below(10), m: 1 + below(4) };
    const wish = { redundancy, driveClass: classes[below(6)] };
    const target = planner.targets.resting(wish);
    expect(target, `${id}`).toEqual(planner.targets.ideal(wish));
    const segment = stored(planner, target, id);
    expect(planner.tolerance(segment).domains, `${id}`).toBe(planner.targets.lossesOf(target));
    expect([planner.mustReencode(segment), planner.moves(segment)], `${id}`).toEqual([false, []]);
    const after = cluster(nodeCount, classes, (drive) => ({
      ...shape(drive),
      ...(drive.index === segment.places[0].drive && { presence: "lost" }),
    }));
    for (const { fragment, to } of after.repairs(segment)) segment.places[fragment] = { drive: to, container: 1 };
    expect(after.tolerance(segment).domains, `${id}`).toBe(planner.targets.lossesOf(target));
    if (target.driveClass !== undefined) expect(after.classOf(segment), `${id}`).toBe(target.driveClass);
  }
});

test("a small server keeps its last space for three copies, and is named when that is gone", () => {
  const wish = { redundancy: { k: 1, m: 2 } };
  const withSmall = (state: object) =>
    cluster(3, ["hdd", "hdd"], ({ node }) => (node === 3 ? { weight: 1, isTight: true, ...state } : { weight: 9 }));
  const planner = withSmall({});
  expect(codeText(planner.layout)).toBe("2+2");
  expect([planner.toleranceOfNew(planner.targets.fresh(wish)).nodes, planner.targets.lackOfSpace(wish)]).toEqual([2, null]);
  const borrowing = withSmall(full);
  expect(borrowing.toleranceOfNew(borrowing.targets.fresh(wish)).nodes).toBe(2);
  expect(withSmall({ ...full, isSpent: true }).targets.lackOfSpace(wish)).toBe(
    "copies:3 needs free space on 3 servers, and only 2 have some",
  );
});

test("a segment gets a narrower layout if it fills a small server, or if only that one could make it safe", () => {
  const small = { weight: 1, isTight: true, ...full };
  const planner = cluster(3, ["hdd", "hdd", "hdd"], ({ node }) => (node === 3 ? small : { weight: 9 }));
  const isTooWide = (...drives: number[]) =>
    planner.isTooWide({ id: 1, k: drives.length - 2, m: 2, places: drives.map((drive) => ({ drive, container: 1 })) });
  expect([isTooWide(0, 1, 3, 4, 6), isTooWide(0, 1, 2, 3, 4), isTooWide(0, 1, 3, 4)]).toEqual([true, true, false]);
});

test("a server gets its reserve back while the others have room for a narrower layout", () => {
  const isTooWide = (spent: number[], tight: number[]) =>
    cluster(3, ["hdd", "hdd"], ({ index }) =>
      index >= 4 ? { isTight: true, isSpent: spent.includes(index), ...full } : { isTight: tight.includes(index) },
    ).isTooWide({ id: 1, k: 4, m: 2, places: [0, 1, 2, 3, 4, 5].map((drive) => ({ drive, container: 1 })) });
  expect([isTooWide([4, 5], []), isTooWide([4], []), isTooWide([4, 5], [0])]).toEqual([true, false, false]);
});

test("a wide segment gets a narrower code if only full drives could take its lost fragment", () => {
  const isTooWide = (fullFrom: number, lastDrive: number) => {
    const planner = cluster(8, ["hdd"], ({ node }) => (node >= fullFrom ? { isTight: true, ...full } : {}));
    const places = [0, 1, 2, 3, 4, 5, lastDrive].map((drive) => ({ drive, container: 1 }));
    return planner.isTooWide({ id: 1, k: 5, m: 2, hasOwnCode: true, places });
  };
  const removed = 99;
  expect([isTooWide(7, removed), isTooWide(8, removed), isTooWide(7, 6)]).toEqual([true, false, false]);
});
