import { expect, test } from "vitest";
import { cgroupCores, cgroupMemoryBytes } from "./usable-resources.ts";

const readerOf =
  (groups: string, files: Record<string, string>) =>
  (path: string): string =>
    path === "/proc/self/cgroup" ? groups : (files[path.replace("/sys/fs/cgroup/", "")] ?? "");
const none = "9223372036854771712\n";

test.each([
  ["a container", "0::/\n", { "memory.max": "536870912\n" }, 512 << 20],
  ["a slice above the unit", "0::/a.slice/b.service\n", { "a.slice/memory.max": "4096\n", "a.slice/b.service/memory.max": "max\n" }, 4096],
  ["a lower limit that throttles", "0::/a\n", { "a/memory.max": "8192\n", "a/memory.high": "4096\n" }, 4096],
  ["no limit", "0::/a\n", { "a/memory.max": "max\n" }, Infinity],
  [
    "a pod in version 1",
    "4:memory:/a/b\n0::/\n",
    { "memory/a/memory.limit_in_bytes": "4096\n", "memory/a/b/memory.limit_in_bytes": none },
    4096,
  ],
  ["a container in version 1", "4:memory:/docker/a\n", { "memory/memory.limit_in_bytes": "4096\n" }, 4096],
  ["a hidden group", "4:memory:/\n", { "memory/memory.stat": "cache 1\nhierarchical_memory_limit 4096\n" }, 4096],
  [
    "no limit in version 1",
    "4:memory:/a\n1:cpu:/b\n",
    { "memory/a/memory.limit_in_bytes": none, "memory/b/memory.limit_in_bytes": "1" },
    Infinity,
  ],
  ["a sandbox without the files", "", {}, Infinity],
])("the memory of %s", (_name, groups, files: Record<string, string>, limitBytes) => {
  expect(cgroupMemoryBytes(readerOf(groups, files))).toBe(limitBytes);
});

test.each([
  ["a container", "0::/\n", { "cpu.max": "25000 100000\n" }, 0.25],
  ["a pod", "0::/a/b\n", { "a/cpu.max": "150000 100000\n", "a/b/cpu.max": "max 100000\n" }, 1.5],
  ["version 1", "3:cpuset:/x\n2:cpu,cpuacct:/a/b\n", { "cpu/a/cpu.cfs_quota_us": "50000\n", "cpu/a/cpu.cfs_period_us": "100000\n" }, 0.5],
  ["no quota in version 1", "2:cpu:/\n", { "cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n" }, Infinity],
  ["a sandbox without the files", "0::/a\n", {}, Infinity],
])("the cores of %s", (_name, groups, files: Record<string, string>, cores) => {
  expect(cgroupCores(readerOf(groups, files))).toBe(cores);
});
