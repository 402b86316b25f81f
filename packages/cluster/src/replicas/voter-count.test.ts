/** Which clusters get seven voters. */
import type { Superblock } from "@cfs/namespace";
import { expect, test } from "vitest";
import { voterCountMax } from "./voter-count.ts";

function racks(count: number, rest: Partial<Superblock> = { isAuto: true }): Superblock {
  const nodes = Array.from({ length: 2 * count }, (_, at) => ({ number: at + 1, state: "ok", labels: [`rack=${at % count}`] }));
  return { nodes, ...rest } as Superblock;
}

test("auto has seven voters from 13 domains on, where it is in force", () => {
  expect([12, 13].map((count) => voterCountMax(racks(count), []))).toEqual([5, 7]);
  expect([voterCountMax(racks(20, {}), []), voterCountMax(racks(20, {}), ["auto"])]).toEqual([5, 7]);
});

test("a code that was set by hand needs three parity fragments and seven domains", () => {
  expect([6, 7].map((count) => voterCountMax(racks(count), [{ k: 1, m: 3 }]))).toEqual([5, 7]);
  expect(voterCountMax(racks(11), [{ k: 8, m: 2 }])).toBe(5);
});
