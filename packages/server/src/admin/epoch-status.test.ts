import { expect, test } from "vitest";
import { epochDetails, epochReasons } from "./epoch-status.ts";

const mount = { clientId: "ab".repeat(16), host: "h", mountpoint: "/m", isAlone: false };

function textOf(mountCount: number, serverCount: number): string | undefined {
  const mounts = Array.from({ length: mountCount }, () => mount);
  return epochReasons(epochDetails(mounts, serverCount))[0]?.text;
}

test("the status of several servers names the mounts that each fail-over pauses", () => {
  expect([textOf(0, 2), textOf(1, 1)]).toEqual([undefined, undefined]);
  expect(textOf(1, 2)).toMatch(/before 0.3.0: .*\/m/);
  expect(textOf(5, 2)).toMatch(/, and 2 more$/);
});
