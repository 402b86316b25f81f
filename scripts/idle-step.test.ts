/** A step in idle time counts for the result, whenever it ends. */
import { expect, test, vi } from "vitest";
import { withIdleStep } from "./idle-step.ts";

// A busy machine gives the step very little time.
test.each([
  { script: "exit 0", workCode: 0, code: 0 },
  { script: "exit 3", workCode: 0, code: 1 },
  { script: "kill -9 $$", workCode: 0, code: 1 },
  { script: "exec sleep 600", workCode: 2, code: 2 },
])("%j", { timeout: 180_000 }, async ({ script, workCode, code }) => {
  using _log = vi.spyOn(console, "log").mockReturnValue();
  using error = vi.spyOn(console, "error").mockReturnValue();
  expect(await withIdleStep({ name: "example", command: ["sh", "-c", script] }, () => Promise.resolve(workCode))).toBe(code);
  expect(error).toHaveBeenCalledTimes(code === 1 ? 1 : 0);
});
