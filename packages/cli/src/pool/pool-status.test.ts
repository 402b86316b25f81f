import type { PoolStatus } from "@cfs/pool";
import { expect, test } from "vitest";
import { memoryUi } from "../testing.ts";
import { printPoolStatus } from "./pool-status.ts";

const status: PoolStatus = {
  health: "degraded",
  mountpoint: "/srv/pool",
  pid: 7,
  hasPassthrough: true,
  tolerance: 0,
  lag: { bytes: 2 ** 20, seconds: 0.2, secondsMax: 1.5 },
  drives: [],
  content: [],
  job: {
    label: "repair",
    doneBytes: 2 ** 28,
    totalBytes: 2 ** 30,
    remainingBytes: 3 * 2 ** 28,
    bytesPerSecond: 2 ** 26,
    remainingMs: 12_000,
  },
  scrubbedAt: null,
  problems: [],
  notes: [],
};

test("the status shows the parity lag, and the rate and remaining time of a job", () => {
  const memory = memoryUi({});
  printPoolStatus(status, memory.ui);
  expect(memory.outText()).toContain("parity lag  0.2 s, 1.00 MiB (at most 1.5 s since the mount)");
  expect(memory.outText()).toContain("256 MiB of 1.00 GiB  64.0 MiB/s  12 s left");
});
