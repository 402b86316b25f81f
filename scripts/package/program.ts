/**
 * Makes the folder that is the program: launcher, Node, the pack, the addon and the files that the
 * code names. It runs from any place. It still needs the libraries of this machine, until
 * libraries.ts has given it its own.
 */
import { copyFileSync, cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join, relative } from "node:path";
import { rocksEnvPath } from "../build-rocks-env.ts";
import { compilerTool } from "./architectures.ts";
import { bundle, starterOf } from "./bundle.ts";
import type { Bundle } from "./bundle.ts";
import { duckdbPaths } from "./duckdb.ts";
import type { MachineCode } from "./machine-code.ts";
import { writePack } from "./pack-file.ts";
import { PackageProblem, put, root, textOf, tool } from "./tools.ts";
import type { Release } from "./tools.ts";

export const addonPath = "native/cfs.node";
const supervisorPath = "native/cfs-supervisor";
/** The machine code of a program, without its libraries. */
export const binaryPaths: readonly string[] = ["node", addonPath, supervisorPath, rocksEnvPath, ...duckdbPaths];
/** The code names these, but they are not copied as they are. */
const notCopied = new Set([".git", "package.json", addonPath, supervisorPath]);

export function launcherFlags(): string[] {
  const flags = /^flags="(.*)"$/m.exec(textOf("cfs"))?.[1];
  if (flags === undefined) throw new PackageProblem('the launcher ./cfs has no line flags="…"');
  return flags.split(" ");
}

/**
 * For its panics, Rust notes the path of each source. Those of other crates lie in the home of the
 * person who builds. Slashes of the same length replace that part.
 */
export function withoutCargoHome(binary: Buffer, cargoHome: string): Buffer {
  const start = Buffer.from(join(cargoHome, "registry/src/"));
  for (let at = binary.indexOf(start); at >= 0; at = binary.indexOf(start, at))
    binary.fill("/", at, binary.indexOf("/", at + start.length));
  return binary;
}

export async function makeProgram(folder: string, { version, commit }: Release, code: MachineCode): Promise<Bundle> {
  const bundled = await bundle();
  mkdirSync(join(folder, "native"), { recursive: true });
  writePack(join(folder, "program.pack"), bundled, code, launcherFlags());
  copyFileSync(join(import.meta.dirname, "loader.cjs"), join(folder, "loader.cjs"));
  for (const path of Object.keys(bundled.entries))
    put(join(folder, starterOf(path)), `require("${relative(dirname(path), "loader.cjs")}")("${path}");\n`);
  for (const path of bundled.files) if (!notCopied.has(path)) cpSync(join(root, path), join(folder, path), { recursive: true });
  put(join(folder, "package.json"), `${JSON.stringify({ version, gitHead: commit })}\n`);
  put(join(folder, "cfs"), textOf("cfs"), 0o755);
  const strip = (from: string, path: string): string => tool(compilerTool(code.architecture, "strip"), ["-o", join(folder, path), from]);
  strip(code.node, "node");
  for (const path of duckdbPaths) strip(join(code.duckdbFolder, basename(path)), path);
  const cargoHome = process.env["CARGO_HOME"] ?? join(homedir(), ".cargo");
  for (const [path, from] of Object.entries({ [addonPath]: code.addon, [supervisorPath]: code.supervisor })) {
    strip(from, path);
    writeFileSync(join(folder, path), withoutCargoHome(readFileSync(join(folder, path)), cargoHome));
  }
  return bundled;
}
