/** A role takes the access to files away, so it is a limit of a rule. */
import { expect, test } from "vitest";
import { covers } from "./apply-principals.ts";

test.each(["viewer", "operator"])("a rule with the role %s does not cover a machine that can mount", (role) => {
  const rule = { pattern: "*", grants: [role], isDenied: false };
  expect(covers(rule, [])).toBe(false);
  expect(covers(rule, [role])).toBe(true);
});
