/** The size of a page, against that of the C library. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { kernelPageBytes, pageBytesIn } from "./page-size.ts";

test("is the one that getconf prints", () => {
  const wanted = Number(execFileSync("getconf", ["PAGESIZE"], { encoding: "utf8" }));
  expect([kernelPageBytes(), pageBytesIn(readFileSync("/proc/self/smaps", "latin1"))]).toEqual([wanted, wanted]);
});

test("is that of the first mapping, whatever its file is called", () => {
  const mapping = (kib: number): string => `0-1 r-xp 0 0:0 1 /KernelPageSize: 8 kB\nSize:  128 kB\nKernelPageSize:       ${kib} kB\n`;
  expect(pageBytesIn(mapping(64) + mapping(2048))).toBe(65_536);
  expect(() => pageBytesIn("")).toThrow("does not tell the size of a page");
});
