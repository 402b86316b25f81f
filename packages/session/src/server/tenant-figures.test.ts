import { limitInForce } from "@cfs/namespace";
import { expect, test } from "vitest";
import { ownShareOf } from "./tenant-figures.ts";

test("a quota around a tenant keeps its room, and hides what others use", () => {
  const limits = { bytes: { hard: 1_000, soft: 600, overSinceSec: 5 }, inodes: { hard: 0, soft: 0, overSinceSec: 0 }, graceSec: 10 };
  const used = { bytes: 700, inodes: 70 };
  const whole = { kind: "directory", id: 1, path: "/", isCounted: true, state: "soft", used, ...limits } as const;
  const own = ownShareOf(whole, { bytes: 100, inodes: 3 });
  expect(own).toMatchObject({ used: { bytes: 100, inodes: 3 }, inodes: limits.inodes });
  expect([5, 15].map((sec) => limitInForce(own, "bytes", sec))).toEqual([400, 100]);
  expect(limitInForce(ownShareOf(whole, { bytes: 0, inodes: 1 }), "bytes", 15)).toBe(1);
});
