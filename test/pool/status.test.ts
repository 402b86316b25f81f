/** Needs root and FUSE. `cfs status` lists the pools of the machine, also those of other tests. */
import { expect, test } from "vitest";
import { cfs, cfsJson } from "../cli/cfs-process.ts";
import { whySkipped } from "../settings.ts";
import { PoolBed } from "./pool-bed.ts";

// Without mounts there is nothing to test.
test.skipIf(whySkipped("a pool") !== null)("cfs status shows a healthy, a degraded and a killed pool", async () => {
  const bed = await PoolBed.mounted({ dataCount: 2, parityCount: 1 });
  const line = (state: string): string => `pool ${bed.mountpoint}  ${state}; see: cfs pool status -c ${bed.configPath}\n`;
  expect(cfsJson<{ pools: { mountpoint: string }[] }>(["status"]).pools.find((pool) => pool.mountpoint === bed.mountpoint)).toMatchObject({
    answer: "answers",
    status: { health: "ok", pid: bed.pid },
  });
  bed.unplug("d2");
  const degraded = cfs(["status"]);
  expect(degraded.out).toContain(`${line("degraded, no further drive may fail")}  ! d2 is missing`);
  await bed.kill();
  const killed = cfs(["status"]);
  expect(killed.out).toContain(line("no answer"));
  expect([degraded.code, killed.code]).toEqual([3, 3]);
});
