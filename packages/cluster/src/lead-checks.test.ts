import { expect, test, vi } from "vitest";
import { LeadChecks } from "./lead-checks.ts";

test("callers during a round share the next one, and fail with it", async () => {
  const readIndex = vi.fn<() => Promise<number>>().mockResolvedValueOnce(1).mockRejectedValue(new Error("replaced"));
  const checks = new LeadChecks({ readIndex, holdsLease: () => false });
  const results = await Promise.allSettled([checks.confirm(), checks.confirm(), checks.confirm()]);
  expect(results.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "rejected"]);
  expect(readIndex).toHaveBeenCalledTimes(2);
});
