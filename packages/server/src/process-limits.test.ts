/** Limits of the process: how many connections they leave, and when a server does not start. */
import { expect, test } from "vitest";
import { connectionsWithin, shareFiles, spareFilesWithin } from "./process-limits.ts";

function limitsText(fileBytes: string, openFiles: string): string {
  return `Limit                     Soft Limit           Hard Limit           Units
Max file size             ${fileBytes.padEnd(20)} unlimited            bytes
Max open files            ${openFiles.padEnd(20)} 524288               files
`;
}

test.each([
  ["1024", 1, 302],
  ["1024", 6, 102],
  ["20000", 6, 4096],
  ["unlimited", 6, 4096],
])("%s open files and %i drives leave %i connections", (openFiles, drives, connections) => {
  expect(connectionsWithin(limitsText("unlimited", openFiles), drives)).toBe(connections);
});

test("limits that make drives look failed are errors", () => {
  expect(() => connectionsWithin(limitsText("unlimited", "256"), 1)).toThrow(/may open 256 files, and a server with one drive needs 484/);
  expect(() => connectionsWithin(limitsText("1024000", "1024"), 1)).toThrow(/files of up to 1024000 bytes/);
});

test("containers get only descriptors that no connection can need", () => {
  const spare = ["1024", "9012", "65536", "unlimited"].map((openFiles) => spareFilesWithin(limitsText("unlimited", openFiles), 6));
  expect(spare).toEqual([0, 0, 28_262, Infinity]);
});

test("drive threads have descriptors without spare ones, and take no more of those than they can use", () => {
  expect([0, 100, 10_000].map((spareFiles) => shareFiles(spareFiles, 6, 2))).toEqual([
    { threadFiles: 90, spareFiles: 0 },
    { threadFiles: 140, spareFiles: 50 },
    { threadFiles: 602, spareFiles: 9488 },
  ]);
});
