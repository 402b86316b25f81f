/** What an administrator reads of a jump, and which time they can confirm. */
import type { CallContext } from "@cfs/rpc";
import { expect, test, vi } from "vitest";
import { lineOf } from "./reasons.ts";
import { timeCalls, timeReasons } from "./time-calls.ts";

const report = { nowMs: 1.8e12, jumpMs: 0, holdLeftMs: 0, wrongClocks: [] };

test.each([0.1, 14.5, 36_500.9, -20_000.9])("the note on a jump of %d days fits the short status with its command", (days) => {
  const [line = ""] = timeReasons({ ...report, jumpMs: days * 86_400_000 }).map(lineOf);
  expect(line.slice(0, 158)).toMatch(/^deleting by age .*cfs admin time confirm$/);
});

test("only the time that the cluster has can be confirmed", async () => {
  const confirm = vi.fn<() => void>();
  const call = async (nowMs: number): Promise<unknown> => timeCalls({ report, confirm }).timeConfirm({ nowMs }, {} as CallContext);
  for (const nowMs of [0, Number.NaN, report.nowMs + 3_600_000]) await expect(call(nowMs)).rejects.toThrow("INVALID");
  await call(report.nowMs - 60_000);
  expect(confirm).toHaveBeenCalledOnce();
});
