import { expect, test } from "vitest";
import { NodeSpace } from "./node-space.ts";

const gib = 1 << 30;

test("what is prepared counts and is adjusted, and of the drives on one file system the first keeps the ballast", async () => {
  const given = new Map<string, readonly unknown[]>();
  const prepared = {
    bytes: (driveId: string) => Number(driveId) * gib,
    adjust: async (driveId: string, ...rest: readonly unknown[]) => void given.set(driveId, rest),
  };
  const drive = (driveId: string, device: number) => ({ driveId, device, totalBytes: 10 * gib, freeBytes: 5 * gib });
  const drives = [drive("4", 7), drive("2", 7), drive("3", 8), drive("5", 7)];
  const space = new NodeSpace({ measure: async () => drives, prepared });
  expect((await space.measure()).map(({ driveId, preparedBytes }) => [driveId, preparedBytes / gib])).toEqual([
    ["4", 4],
    ["2", 2],
    ["3", 3],
    ["5", 5],
  ]);
  const keeps = [...given].map(([driveId, [, , isKeeper]]) => [driveId, isKeeper]);
  expect(keeps).toEqual([
    ["4", true],
    ["2", false],
    ["3", true],
    ["5", false],
  ]);
  expect(given.get("3")).toEqual([5 * gib, gib, true]);
});
