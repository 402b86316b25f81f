/**
 * The addon for a user's own Node. That has loaded the C++ runtime of its distribution, which can
 * be too old for the RocksDB of the package. No client calls RocksDB, so this copy of the addon
 * gets a stand-in with the same names.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { compilerTool, ownArchitecture } from "./architectures.ts";
import type { Architecture } from "./architectures.ts";
import { fetchLibraries } from "./library-folder.ts";
import { machineCodeFor } from "./machine-code.ts";
import { withoutCargoHome } from "./program.ts";
import { glibcLibraries, needsOf } from "./symbols.ts";
import { PackageProblem, tool } from "./tools.ts";

const standIn = "libcfs-no-rocksdb.so";

export function addClientAddon(folder: string, architecture: Architecture): void {
  const addon = join(folder, "cfs.node");
  const strip = (from: string, to: string): string => tool(compilerTool(architecture, "strip"), ["-o", to, from]);
  const patch = (...args: string[]): string => tool(join(fetchLibraries(ownArchitecture), "bin/patchelf"), [...args, addon]);
  mkdirSync(folder, { recursive: true });
  strip(machineCodeFor(architecture).addon, addon);
  writeFileSync(addon, withoutCargoHome(readFileSync(addon), process.env["CARGO_HOME"] ?? join(homedir(), ".cargo")));
  const names = tool("readelf", ["--dyn-syms", "--wide", addon]).match(/(?<= UND )rocksdb_\w+/g) ?? [];
  const input = names.map((name) => `void ${name}(void) { __builtin_trap(); }\n`).join("");
  tool(compilerTool(architecture, "gcc"), ["-shared", "-fPIC", "-nostdlib", "-s", "-o", join(folder, standIn), "-xc", "-"], { input });
  for (const name of needsOf(addon).libraries) {
    if (name.startsWith("librocksdb.")) patch("--replace-needed", name, standIn);
    else if (name.startsWith("libisal.")) strip(join(fetchLibraries(architecture), "lib", name), join(folder, name));
    // Node itself needs libgcc.
    else if (!glibcLibraries.test(name) && !name.startsWith("libgcc_s."))
      throw new PackageProblem(`the addon needs ${name}; add it to scripts/package/node-library-addon.ts`);
  }
  patch("--force-rpath", "--set-rpath", "$ORIGIN");
}
