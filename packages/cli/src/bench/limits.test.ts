import { expect, test } from "vitest";
import { limitsBetween, limitText } from "./limits.ts";

const reading = (of: string, atMs: number, parts: Record<string, number>) => ({
  of,
  atMs,
  parts: Object.entries(parts).map(([name, busyMs]) => ({ kind: name.split(" ")[0], key: name, name, busyMs })),
});
const before = [reading("the mount", 0, { "thread a": 500, "link eth0": 9e6 }), reading("server 2", 7000, { "drive /d": 40 })];
const textAfter = (mount: Record<string, number>, server: Record<string, number>, ms = 1000) =>
  limitText(limitsBetween(before, [reading("the mount", ms, mount), reading("server 2", 7000 + ms, server)]));

test.each([
  [{ "thread a": 1450, "link eth0": 9e6 + 300 }, { "drive /d": 240 }, "the thread a of the mount, 95 % busy"],
  [{ "thread a": 600, "link eth0": 9e6 + 930 }, { "drive /d": 240 }, "the link eth0 of the mount, 93 % busy"],
  [{ "thread a": 600 }, { "drive /d": 1050 }, "the drive /d of server 2, 100 % busy"],
  [{ "thread a": 1400 }, { "drive /d": 1040 }, "the thread a of the mount, 90 % busy"],
  [{ "thread new": 900 }, { "drive /new": 5e6 }, "the thread new of the mount, 90 % busy"],
  [{ "thread a": 700 }, { "drive /d": 440 }, "waits for answers; the busiest part is the drive /d of server 2, 40 % busy"],
])("%o and %o: %s", (mount, server, text) => expect(textAfter(mount, server)).toBe(text));

test("a step of a few ticks has no limit", () => {
  expect(textAfter({ "thread a": 520 }, {}, 20)).toBe("unknown: the step was too short");
});

test("a server that has answered only once is left out", () => {
  expect(limitsBetween(before, [reading("server 3", 9000, { "thread a": 9000 })])).toEqual({ limit: null, busiest: [] });
});
