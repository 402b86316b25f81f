import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { MetricSet } from "./metric-set.ts";

test("the lag of the event loop needs turns, and no timer", async () => {
  const set = new MetricSet();
  set.addProcess();
  const lags = async (): Promise<number[]> =>
    [...(await set.text()).matchAll(/^nodejs_eventloop_lag_\w+_seconds (.*)$/gm)].map(([, value]) => Number(value));
  expect(await lags()).toEqual([0, 0, 0, 0, 0, 0, 0]);
  for (let count = 0; count < 5; count++) await setImmediate();
  const [min = 0, max = 0] = await lags();
  expect(min).toBeGreaterThan(0);
  expect(max).toBeGreaterThanOrEqual(min);
});
