/** Memory comes from the kernel ahead of its use, and goes back although malloc would keep it. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { hugeMemory, populateMemory } from "./memory.ts";

const memoryModule = JSON.stringify(new URL("memory.ts", import.meta.url).href);

// In a process of its own: what other tests have left in the heap would hold pages too.
test("what was freed between living buffers is given back", () => {
  const program = `
    const { trimMemory } = await import(${memoryModule});
    const buffers = Array.from({ length: 40_000 }, (_, index) => Buffer.alloc(5_000, index));
    // One of sixteen lives on, so that no arena can shrink from its end.
    const kept = buffers.filter((_, index) => index % 16 === 0);
    buffers.length = 0;
    gc();
    const before = process.memoryUsage.rss();
    await trimMemory();
    const givenBytes = before - process.memoryUsage.rss();
    const isWhole = kept.every((buffer, index) => buffer.equals(Buffer.alloc(5_000, index * 16)));
    console.log(JSON.stringify({ givenBytes, isWhole }));`;
  const flags = ["--conditions=cfs-source", "--expose-gc", "--no-concurrent-array-buffer-sweeping"];
  const output = execFileSync(process.execPath, [...flags, "-e", program], { encoding: "utf8" });
  const { givenBytes, isWhole } = JSON.parse(output) as Record<string, unknown>;
  expect(givenBytes).toBeGreaterThan(80 << 20);
  expect(isWhole).toBe(true);
});

test.each([
  [256, "kept\n"],
  [48, ""],
])("a heap of 32 MiB that may grow to %i MiB gets 64 MiB of living objects: %j", (mebibytes, wanted) => {
  const program = `
    (await import(${memoryModule})).letHeapGrow(${mebibytes << 20});
    globalThis.kept = Array.from({ length: 8192 }, () => new Array(1024).fill(0.5));
    console.log("kept");`;
  const node = [process.execPath, "--conditions=cfs-source", "--max-old-space-size=32", "--max-semi-space-size=1", "-e", program];
  expect(spawnSync("prlimit", ["--core=0", ...node], { encoding: "utf8" }).stdout).toBe(wanted);
});

test("populated memory keeps its bytes, and its first use causes no page faults", async () => {
  // Field 10 of proc_pid_stat(5).
  const faults = (): number => Number(readFileSync("/proc/thread-self/stat", "latin1").split(") ")[1]?.split(" ")[7]);
  const memory = hugeMemory(256 << 20).fill(7, 0, 10);
  await populateMemory(memory);
  const before = faults();
  memory.fill(1, 10);
  expect(faults() - before).toBeLessThan(64);
  expect([...memory.subarray(8, 12)]).toEqual([7, 7, 1, 1]);
});
