import { expect, test } from "vitest";
import { principalProblem } from "./principal-name.ts";

test.for(["ada@A.B", "*@A", "host/*.lab@A", "*/*@A", "PC1$@A", "Zoë Lee@A"])("%s is a name for principals", (text) => {
  expect(principalProblem(text)).toBeNull();
});

test.for(["", "ada", "ada@", "@A", "ada@*", "a@b@A", "a//b@A", "a*b*@A", "a\n@A", "a\\/b@A", `${"a".repeat(255)}@A`])(
  "%j is none",
  (text) => {
    expect(principalProblem(text)).not.toBeNull();
  },
);
