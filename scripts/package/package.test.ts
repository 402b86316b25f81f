/** The checks that stop a build. test/packages tries the packages themselves. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { bundle, withOwnFiles } from "./bundle.ts";
import { duckdbNotices } from "./duckdb.ts";
import { unmetNeeds } from "./symbols.ts";

test("a file that needs a newer glibc, or a library that is not shipped, is found", () => {
  const cwd = mkdtempSync(join(tmpdir(), "cfs-symbols-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, "versions"), "GLIBC_2.4 { a; }; GLIBC_2.34 { b; }; GLIBC_2.35 { c; };");
  const compile = (input: string, ...args: string[]): unknown =>
    execFileSync("cc", ["-shared", "-fPIC", "-xc", "-", "-xnone", ...args], { cwd, input });
  compile("void a(){} void b(){} void c(){}", "-Wl,--version-script=versions,-soname=libnew.so", "-o", "libnew.so");
  compile("void a(), b(), c(); void f(){ a(); b(); c(); }", "libnew.so", "-o", "addon");
  expect(unmetNeeds(join(cwd, "addon"), cwd)).toEqual(["GLIBC_2.35"]);
  expect(unmetNeeds(join(cwd, "addon"), join(cwd, "lib"))).toEqual(["GLIBC_2.35", "libnew.so"]);
});

test.each(["import.meta.dirname", "new URL(name, import.meta.url)", 'import.meta.resolve("./a.ts")'])("%s stops the build", (code) => {
  expect(() => withOwnFiles(code, "packages/a/src/a.ts", () => undefined)).toThrow("in a way that no package has");
});

test("the sources can be bundled, with their workers and files", async () => {
  const { entries, files } = await bundle();
  expect(Object.keys(entries)).toContain("packages/mount/src/worker-main.ts");
  expect(files).toContain("packages/api/proto/");
});

test("the notices of DuckDB's libraries are those of the version in use", () => {
  expect(readFileSync(duckdbNotices(), "utf8")).toContain("re2, snappy, zstd");
});
