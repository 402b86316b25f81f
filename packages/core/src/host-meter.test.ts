import fc from "fast-check";
import { expect, test } from "vitest";
import { HostMeter } from "./host-meter.ts";

test("the CPU share is that since the last measurement, and waits for disks count as idle", () => {
  const state = { nowMs: 0, line: "100 0 0 900 0 0 0 0 50 0" };
  const meter = new HostMeter({ monotonicMs: () => state.nowMs }, () => `cpu  ${state.line}\ncpu0 1\ncpu1 1\ncpu2 1\nintr 5\n`);
  expect(meter.now).toMatchObject({ coreCount: 3, cpuShare: 0.1 });
  state.line = "150 0 25 910 15 0 0 0 90 0";
  expect(meter.now?.cpuShare).toBe(0.1);
  state.nowMs = 5_000;
  expect(meter.now?.cpuShare).toBe(0.75);
});

test("any text gives no figures, or a share from 0 to 1", () => {
  const state = { nowMs: 0, text: "" };
  const meter = new HostMeter({ monotonicMs: () => (state.nowMs += 5_000) }, () => state.text);
  const lines = fc.array(fc.nat(), { minLength: 7 }).map((ticks) => `cpu ${ticks.join(" ")}`);
  fc.assert(
    fc.property(fc.oneof(fc.string(), lines), (text) => {
      state.text = text;
      expect(Math.abs((meter.now?.cpuShare ?? 0) - 0.5)).toBeLessThanOrEqual(0.5);
    }),
  );
});
