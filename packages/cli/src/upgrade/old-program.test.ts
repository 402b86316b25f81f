import { expect, test } from "vitest";
import { mustBeProgram, oldServerFailure } from "./old-program.ts";

test("--old-cfs has to be a program", () => {
  expect(() => mustBeProgram("/missing/cfs")).toThrow("--old-cfs /missing/cfs does not exist");
  expect(() => mustBeProgram(import.meta.dirname)).toThrow("is no file");
  expect(() => mustBeProgram(import.meta.filename)).toThrow("is not executable");
  expect(() => mustBeProgram(process.execPath)).not.toThrow();
});

test.each([
  ["/d1 has the old format 1, and this cfs reads format 2; copy the files to new drives: cfs upgrade", "git checkout 6281954"],
  ["it cannot be started as user 999 (spawn /opt/old/cfs EACCES)", "where that user may run it"],
  ["/d1 is in use", "stop the old server"],
])("the advice fits the cause: %s", (why, next) => {
  const { text, details } = oldServerFailure(why);
  expect(details["next"]).toContain(next);
  expect(text).not.toContain("cfs upgrade");
});
