/** The checks that stop a build. test/packages tries the packages themselves. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { architecturesOf, arm64, ownArchitecture } from "./architectures.ts";
import { bundle, withOwnFiles } from "./bundle.ts";
import { duckdbNotices } from "./duckdb.ts";
import { withoutCargoHome } from "./program.ts";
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

test("--arch takes the usual names of an architecture", () => {
  expect(architecturesOf()).toEqual([ownArchitecture]);
  for (const name of ["arm64", "aarch64"]) expect(architecturesOf(name)).toEqual([arm64]);
  for (const name of ["", "arm", "amd64,arm64"]) expect(() => architecturesOf(name)).toThrow("use amd64, arm64 or all");
});

test("the paths of crates lose the home of the builder, and keep their length", () => {
  const binary = Buffer.from("a/u/c/registry/src/x-1/ring/a.rs/u/c/registry/src/x-1/b.rs/u/c");
  expect(withoutCargoHome(binary, "/u/c").toString()).toBe(`a${"/".repeat(22)}ring/a.rs${"/".repeat(22)}b.rs/u/c`);
});

test("the notices of DuckDB's libraries are those of the version in use", () => {
  expect(readFileSync(duckdbNotices(), "utf8")).toContain("re2, snappy, zstd");
});
