/** When the sharing of a directory begins and ends. */
import { inodeNumber } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { expect, test } from "vitest";
import { SharedDirectories } from "./shared-directories.ts";

const [writer, ...readers] = ["a", "b", "c", "d"].map((letter) => letter.repeat(32)) as [ClientId, ...ClientId[]];
const directory = inodeNumber(1, 4);
const change = { session: writer, isChange: true, isWritten: false, isPending: false };

test("readers share a directory after its second change, and not after the first", () => {
  const directories = new SharedDirectories();
  const round = (nowMs: number): boolean[] => [
    directories.meet(directory, change, nowMs),
    ...readers.map((reader) =>
      directories.meet(directory, { session: reader, isChange: false, isWritten: false, isPending: false }, nowMs),
    ),
  ];
  expect(round(0)).toEqual([false, false, false, false]);
  expect(round(10)).toEqual([true, true, true, true]);
  expect(round(50_000), "they have met before").toEqual([true, true, true, true]);
  expect(round(120_000)).toEqual([false, false, false, false]);
});

test("meetings with pauses between them share nothing", () => {
  const directories = new SharedDirectories();
  const answers = [...readers, ...readers].map((session, at) => directories.meet(directory, { ...change, session }, at * 2_000));
  expect(answers).not.toContain(true);
});

test("readers that have met a writer share the directory from its next change on", () => {
  const directories = new SharedDirectories();
  const read = (): boolean[] =>
    readers.map((reader) => directories.meet(directory, { session: reader, isChange: false, isWritten: true, isPending: false }, 0));
  expect([...read(), ...read()]).not.toContain(true);
  expect([directories.meet(directory, change, 0), ...read()]).not.toContain(false);
});

test.each([
  ["nobody changes the directory any more", { isWriter: false, isAlone: false }, 300, 64],
  ["the last change is long ago", { isWriter: false, isAlone: false }, 61_000, 1],
  ["one mount changes it alone", { isWriter: true, isAlone: true }, 300, 64],
])("the sharing ends when %s", (_, asker, nowMs, nameCount) => {
  const directories = new SharedDirectories();
  directories.goesOn(directory, { isWriter: true, isAlone: false }, 0);
  const answers = Array.from({ length: 100 }, () => directories.goesOn(directory, asker, nowMs));
  expect(answers.indexOf(false) + 1).toBe(nameCount);
});
