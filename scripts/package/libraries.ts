/**
 * Gives the program its own RocksDB, ISA-L and C++ runtime, so that no upgrade of the distribution
 * takes them away.
 *
 * The addon is not linked again. It calls only the C interfaces, which it declares itself, so a new
 * link would change nothing but the names of the libraries. Only the small library that uses the
 * C++ interface of RocksDB is compiled again.
 */
import { existsSync, mkdirSync } from "node:fs";
import { join, relative } from "node:path";
import { buildRocksEnv } from "../build-rocks-env.ts";
import { compilerTool, ownArchitecture } from "./architectures.ts";
import type { Architecture } from "./architectures.ts";
import { fetchLibraries, librariesOf } from "./library-folder.ts";
import type { Library } from "./library-folder.ts";
import { binaryPaths } from "./program.ts";
import { glibcLibraries, needsOf } from "./symbols.ts";
import { PackageProblem, tool } from "./tools.ts";

/** The name under which `prefix` has the library that this machine calls `name`. */
function bundledName(prefix: string, name: string): string {
  const path = [name, name.replace(/\.so\..*/, ".so")].map((each) => join(prefix, "lib", each)).find((each) => existsSync(each));
  if (path === undefined) throw new PackageProblem(`the program needs ${name}; add its package to scripts/package/library-folder.ts`);
  return needsOf(path).ownName ?? name;
}

/** Returns the packages whose files are in the program now. */
export function addLibraries(folder: string, architecture: Architecture): Library[] {
  const prefix = fetchLibraries(architecture);
  buildRocksEnv(folder, prefix, compilerTool(architecture, "g++"));
  const patchelf = (...args: string[]): string => tool(join(fetchLibraries(ownArchitecture), "bin/patchelf"), args);
  const lib = join(folder, "lib");
  mkdirSync(lib);
  const files = new Set(binaryPaths.map((path) => join(folder, path)));
  for (const file of files) {
    const isBeside = (name: string): boolean => binaryPaths.includes(relative(folder, join(file, "..", name)));
    const { libraries } = needsOf(file);
    for (const needed of libraries.filter((name) => !glibcLibraries.test(name) && !isBeside(name))) {
      const name = bundledName(prefix, needed);
      if (name !== needed) patchelf("--replace-needed", needed, name, file);
      if (!files.has(join(lib, name))) tool(compilerTool(architecture, "strip"), ["-o", join(lib, name), join(prefix, "lib", name)]);
      files.add(join(lib, name));
    }
    // As RPATH, so that LD_LIBRARY_PATH cannot put another RocksDB in its place.
    const rpath = `$ORIGIN/${relative(join(file, ".."), lib)}`.replace(/\/$/, "");
    patchelf("--force-rpath", "--set-rpath", libraries.some(isBeside) ? `${rpath}:$ORIGIN` : rpath, file);
  }
  return librariesOf(architecture).filter((each) => each.files.some((path) => files.has(join(folder, path))));
}
