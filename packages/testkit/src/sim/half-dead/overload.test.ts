/**
 * Servers and mounts that all lack CPU time get slow, and nothing fails over. In simulated time.
 */
import { expect, test, vi } from "vitest";
import type { SimProcess } from "../engine/sim-process.ts";
import { BusyCluster } from "./busy-cluster.ts";

/** Most steps are short, so that timers give no warning of the rare long ones. */
function starve(cluster: BusyCluster, process: SimProcess, untilUs: number): void {
  const { sim, wires } = cluster;
  if (sim.nowUs > untilUs) return;
  wires.clocks.get(process.id)?.patience?.noteSlowdown(15);
  process.pause();
  sim.queue.schedule(sim.random.chance(0.01) ? 5e6 : sim.random.between(50_000, 200_000), () => {
    process.resume();
    sim.queue.schedule(10_000, () => starve(cluster, process, untilUs));
  });
}

test.each([1, 2])("overload ends no roster and suspends no mount (seed %i)", async (seed) => {
  const cluster = await BusyCluster.open({ seed, mountCount: 2 });
  const { epoch } = cluster;
  for (const { process } of [...cluster.servers.list, ...cluster.mounts]) starve(cluster, process, cluster.sim.nowUs + 40e6);
  await cluster.stallMsIn(50);
  expect([cluster.epoch, ...cluster.mounts.map(({ mounted }) => mounted?.suspensionCount)]).toEqual([epoch, 0, 0]);
  expect(await cluster.stallMsIn(1)).toBeLessThan(200);
});

test("a licence that comes late within one roster costs no mount its connection", async () => {
  const cluster = await BusyCluster.open();
  const { licence } = cluster.server(2).service?.engine.shards.tenures ?? expect.unreachable();
  const [onGap, renew] = [vi.spyOn(licence, "onGap"), vi.spyOn(licence, "renew").mockReturnValue()];
  await cluster.until(() => (licence.isValid ? "the licence ends" : null));
  renew.mockRestore();
  await cluster.until(() => (licence.isValid ? null : "it is renewed"));
  expect(onGap).not.toHaveBeenCalled();
});
