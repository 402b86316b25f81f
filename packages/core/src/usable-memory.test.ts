import { expect, test } from "vitest";
import { cgroupMemoryBytes } from "./usable-memory.ts";

test.each([
  ["a container", "0::/\n", { "memory.max": "536870912\n" }, 512 << 20],
  ["a slice above the unit", "0::/a.slice/b.service\n", { "a.slice/memory.max": "4096\n", "a.slice/b.service/memory.max": "max\n" }, 4096],
  ["a lower limit that throttles", "0::/a\n", { "a/memory.max": "8192\n", "a/memory.high": "4096\n" }, 4096],
  ["no limit", "0::/a\n", { "a/memory.max": "max\n" }, Infinity],
  ["only version 1", "4:memory:/a\n", { "a/memory.max": "4096\n" }, Infinity],
])("the limit of %s", (_name, groups, files: Record<string, string>, limitBytes) => {
  const read = (path: string): string => (path === "/proc/self/cgroup" ? groups : (files[path.replace("/sys/fs/cgroup/", "")] ?? ""));
  expect(cgroupMemoryBytes(read)).toBe(limitBytes);
});
