import { expect, test } from "vitest";
import { checkLocalIds, localIdWarnings } from "./machine-checks.ts";

const ids = { kind: "rid", first: 1_000_000, last: 1_999_999 } as const;
const only = (path: string, text: string) => (asked: string) => (asked === path ? text : "");

test.for(["/etc/subuid", "/etc/subgid"])("no range in %s may reach into that of the domain", (path) => {
  checkLocalIds(ids, only(path, "a:999990:10\nb:2000000:10\nc:1000005:0\n#d:1000000:10\n"));
  for (const entry of ["ada:999990:11", "ada:1999999:10", "ada:1:4000000000"]) {
    expect(() => checkLocalIds(ids, only(path, `a:1:1\n${entry}`))).toThrow(`ada in ${path} can act as`);
    expect(localIdWarnings({ ...ids, kind: "rfc2307" }, only(path, entry))[0]).toContain(`ada in ${path}`);
  }
});

test("a join warns of the ranges that useradd may give later", () => {
  expect(localIdWarnings(ids, only("/etc/login.defs", "SUB_UID_MAX 999999"))).toEqual([expect.stringContaining("useradd")]);
  expect(localIdWarnings(ids, only("/etc/login.defs", "SUB_UID_MAX 999999\nSUB_GID_COUNT\t0"))).toEqual([]);
});
