import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { expect, test } from "vitest";
import { insist, insistOnRepeatable } from "./insist.ts";

function failing(...codes: ErrorCode[]): () => Promise<string> {
  return async () => {
    const code = codes.shift();
    if (code !== undefined) throw new CfsError(code, "no");
    return "answered";
  };
}

const whenDone = { code: "EXISTS", result: async () => "found" } as const;

test("a call whose answer was lost finds its result, but an old result is an error", async () => {
  expect(await insist(failing("TIMED_OUT", "EXISTS"), whenDone)).toBe("found");
  expect(await insist(failing("UNREACHABLE", "AGAIN"), whenDone)).toBe("answered");
  await expect(insist(failing("EXISTS"), whenDone)).rejects.toMatchObject({ code: "EXISTS" });
  const notOurs = { ...whenDone, result: async () => undefined };
  await expect(insist(failing("TIMED_OUT", "EXISTS"), notOurs)).rejects.toMatchObject({ code: "EXISTS" });
});

test("a call that may run twice is repeated when its server has died", async () => {
  expect(await insistOnRepeatable(failing("UNREACHABLE", "TIMED_OUT", "AGAIN"))).toBe("answered");
  await expect(insistOnRepeatable(failing("NOT_FOUND"))).rejects.toMatchObject({ code: "NOT_FOUND" });
});

test("a call that cannot tell is not repeated after a lost answer, and none is repeated for ever", async () => {
  await expect(insist(failing("TIMED_OUT"))).rejects.toMatchObject({ code: "TIMED_OUT" });
  await expect(insist(failing("AGAIN", "AGAIN", "AGAIN", "AGAIN"))).rejects.toMatchObject({ code: "AGAIN" });
});
