import { expect, test } from "vitest";
import { UsageError } from "../input/parse.ts";
import { fixedWords, parseFlagList } from "./mount-flag-words.ts";

test.each([
  ["sync", ["sync"]],
  ["noexec,noatime,dirsync", ["noexec", "dirsync", "noatime"]],
  ["noatime,strictatime", ["strictatime"]],
  ["sync,async,nodiratime,diratime,noatime,atime", []],
])("cfs mount -o %s", (text, flags) => {
  expect(parseFlagList(text)).toEqual(flags);
});

test.each(["sync,", "made-up", "ro"])("cfs mount -o %s is refused with the list", (text) => {
  expect(() => parseFlagList(text)).toThrow(UsageError);
  expect(() => parseFlagList(text)).toThrow(/is no flag of a mount; there are noexec, /);
});

test.each([
  ["what the kernel follows can change", ["noexec", "symfollow"], ["sync"], []],
  ["what the session keeps can be repeated", ["sync", "noatime"], ["sync", "noatime"], []],
  ["relatime is what a mount does that was told nothing", ["relatime", "async"], [], []],
  ["access times of another kind", ["noatime"], ["strictatime"], ["noatime"]],
  ["the end of a promise", ["async", "relatime"], ["sync", "noatime"], ["async", "relatime"]],
  ["a new promise", ["dirsync"], [], ["dirsync"]],
] as const)("remount: %s", (_title, words, flags, fixed) => {
  expect(fixedWords(words, flags)).toEqual(fixed);
});
