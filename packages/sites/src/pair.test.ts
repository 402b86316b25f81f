/** What the status advises while the roles of two sites do not fit. */
import { expect, test } from "vitest";
import { roleAdvice } from "./pair.ts";

test("the advice completes the way back, and begins with the merge after a fail-over", () => {
  expect(roleAdvice("copy", "both")).toBe("for one way, run there: cfs admin site set --role source");
  expect(roleAdvice("both", "copy")).toBe("for one way, run here: cfs admin site set --role source");
  expect(roleAdvice("source", "both")).toMatch(/run here: cfs admin site promote; .*run there: cfs admin site set --role copy$/);
  expect(roleAdvice("source", "source")).toContain("one of them: cfs admin site set --role copy");
});
