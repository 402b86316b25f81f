/**
 * Checks by the built files that the program needs nothing from its machine but glibc 2.34, which
 * RHEL 9 has. Ubuntu 22.04 has 2.35.
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { rocksEnvPath } from "../build-rocks-env.ts";
import { runOn } from "./architectures.ts";
import type { Architecture } from "./architectures.ts";
import { addonPath, binaryPaths } from "./program.ts";
import { PackageProblem, tool } from "./tools.ts";

export const glibcVersion = "2.34";
export const glibcLibraries: RegExp = /^(lib(c|m|dl|rt|pthread)|ld-linux-[\w-]+)\.so\.\d$/;

export interface Needs {
  readonly ownName: string | undefined;
  readonly libraries: readonly string[];
  /** Versions of the symbols of glibc, such as GLIBC_2.17. */
  readonly glibc: readonly string[];
}

export function needsOf(file: string): Needs {
  const text = tool("objdump", ["-p", file]);
  const all = (pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, name = ""]) => name);
  return { ownName: all(/ SONAME +(\S+)/g)[0], libraries: all(/ NEEDED +(\S+)/g), glibc: all(/^ +0x\w+ 0x\w+ \d+ (GLIBC_\S+)$/gm) };
}

/** What a file needs that neither an old glibc nor the folder `lib` has. */
export function unmetNeeds(file: string, lib: string): string[] {
  const { libraries, glibc } = needsOf(file);
  // Letters sort behind digits, so GLIBC_PRIVATE and GLIBC_ABI_DT_RELR count as too new.
  const tooNew = glibc.filter((name) => name.localeCompare(`GLIBC_${glibcVersion}`, "en", { numeric: true }) > 0);
  const isShipped = (name: string): boolean => existsSync(join(lib, name)) || binaryPaths.includes(`native/${name}`);
  return [...tooNew, ...libraries.filter((name) => !glibcLibraries.test(name) && !isShipped(name))];
}

export function checkSymbols(folder: string, architecture: Architecture): void {
  const lib = join(folder, "lib");
  for (const file of [...binaryPaths, ...readdirSync(lib).map((name) => `lib/${name}`)]) {
    const unmet = unmetNeeds(join(folder, file), lib);
    if (unmet.length === 0) continue;
    const cure = "Build on a system with an older glibc, such as Debian 12.";
    throw new PackageProblem(`${file} needs ${unmet.join(", ")}, but a package may need only glibc ${glibcVersion}\n  ${cure}`);
  }
  // Fails if a bundled library lacks a function that the addon calls.
  const bindNow = 'process.dlopen({ exports: {} }, process.argv[1], require("node:os").constants.dlopen.RTLD_NOW)';
  for (const addon of binaryPaths.filter((path) => path.endsWith(".node")))
    runOn(architecture, join(folder, "node"), ["-e", bindNow, join(folder, addon)]);
  const loadEnv = "const problem = require(process.argv[1]).rocksEncryptionProblem(process.argv[2]); if (problem) throw problem";
  runOn(architecture, join(folder, "node"), ["-e", loadEnv, join(folder, addonPath), join(folder, rocksEnvPath)]);
}
