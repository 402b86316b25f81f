import { expect, test } from "vitest";
import { fromNodeError } from "./node-error.ts";

test.each([
  [-2, "ENOENT: no such file or directory", "no such file or directory"],
  [-128, "Unknown system error -128: Unknown system error -128", "key revoked"],
])("says errno %i in words", (errno, message, words) => {
  const reason = Object.assign(new Error(`${message}, stat '/x'`), { errno, syscall: "stat" });
  expect(fromNodeError(reason, "/x")).toHaveProperty("text", `/x: ${words} (stat)`);
});
