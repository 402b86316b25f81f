import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { CheckedDeaths } from "./checked-deaths.ts";

function bed() {
  const clock = new ManualClock();
  const probe = vi.fn<(nodeId: string) => Promise<boolean>>().mockResolvedValue(true);
  const verdicts: boolean[] = [];
  const deaths = new CheckedDeaths({ clock, probe, logger: silentLogger, onMember: (_nodeId, isAlive) => verdicts.push(isAlive) });
  return { clock, probe, verdicts, deaths };
}

test("no report takes a node down that answers, and its hang is still found", async () => {
  const { clock, probe, verdicts, deaths } = bed();
  for (const isAlive of [false, true, false]) {
    deaths.note("b", isAlive);
    await clock.run(2_000);
  }
  deaths.forget("b");
  expect(verdicts).not.toContain(false);
  for (const answers of [false, true]) {
    probe.mockResolvedValue(answers);
    await clock.run(2_000);
    expect(verdicts.at(-1)).toBe(answers);
  }
});

test("a probe that fails after the node has refuted its death counts for nothing, and the probes end", async () => {
  const { clock, probe, verdicts, deaths } = bed();
  const late = Promise.withResolvers<boolean>();
  probe.mockReturnValue(late.promise);
  deaths.note("b", false);
  deaths.note("b", true);
  late.resolve(false);
  await clock.run(3_000);
  expect([verdicts, probe.mock.calls.length]).toEqual([[true], 1]);
});
