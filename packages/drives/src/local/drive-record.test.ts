import { expect, test } from "vitest";
import { blankDrive, type Member, memberNamed } from "./drive-record.ts";

const ids = ["aaaa1111222233334444555566667777", "aaaa9999222233334444555566667777", "bbbb0000222233334444555566667777"];
const members: Member[] = ids.map((id, index) => ({ ...blankDrive(id, 1), index, path: `/d${index}` }));

test.each([
  ["/d1", 1],
  ["aaaa1", 0],
  ["bbbb", 2],
  [ids[1] ?? "", 1],
])("%s names one drive", (word, index) => {
  expect(memberNamed(members, word).index).toBe(index);
});

test("a raw device names its drive", () => {
  const device = { path: "/dev/sdb", canZero: true, lostBytes: 0, passthroughProblem: "", streamsProblem: "", directoryFileSystem: 1 };
  expect(memberNamed([...members, { ...blankDrive("cccc0000", 1), index: 3, path: "/d3", device }], "/dev/sdb").index).toBe(3);
});

test.each([
  ["aaaa", /2 drive ids begin with/],
  ["bbb", /there is no drive "bbb"/],
  ["/d9", /there is no drive "\/d9"/],
  ["", /there is no drive ""/],
])("%j names none", (word, message) => {
  expect(() => memberNamed(members, word)).toThrow(message);
});

test("after a replacement in place the path means the drive that is gone", () => {
  const replaced = { ...blankDrive("cccc0000", 1), index: 3, path: "/d0", state: "DRIVE_ONLINE" as const };
  expect(memberNamed([...members, replaced], "/d0").index).toBe(0);
});

test("a path that two servers have names no drive", () => {
  expect(() => memberNamed([...members, { ...blankDrive("cccc0000", 2), index: 3, path: "/d0" }], "/d0")).toThrow("several servers");
});
