import { openSync } from "node:fs";
import { expect, test } from "vitest";
import { assert } from "./assert.ts";
import { isDefect } from "./defects.ts";
import { CfsError } from "./errors.ts";

function thrownBy(work: () => unknown): unknown {
  try {
    return work();
  } catch (reason) {
    return reason;
  }
}

test.each([
  ["a failed assertion", true, () => assert(false, "it holds")],
  ["a field of nothing", true, () => (undefined as unknown as string).length],
  ["a read beyond a view", true, () => new DataView(new ArrayBuffer(1)).getUint32(0)],
  ["an argument of a wrong type", true, () => openSync(undefined as never, "r")],
  ["a missing file", false, () => openSync("/no/such/file", "r")],
  ["a path with a NUL", false, () => openSync("a\0b", "r")],
  ["a wrong URL", false, () => new URL("::")],
  ["wrong JSON", false, () => JSON.parse("{") as unknown],
  ["wrong bytes that a decoder has named", false, () => new CfsError("CORRUPT", "short", { cause: new RangeError("offset") })],
])("%s is a defect: %s", (_, expected, work) => {
  const reason = thrownBy(work);
  expect([isDefect(reason), CfsError.from(reason).text.startsWith("a defect of cfs")]).toEqual([expected, expected]);
});
