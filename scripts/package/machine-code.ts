/**
 * Where the machine code of a program comes from. For this machine it is that of the checkout. For
 * another architecture Rust is compiled again, and Node and DuckDB come from npm.
 */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { compilerTool, ownArchitecture, rustTarget } from "./architectures.ts";
import type { Architecture } from "./architectures.ts";
import { duckdbFolder, duckdbVersion } from "./duckdb.ts";
import { fetchLibraries } from "./library-folder.ts";
import { needTool, PackageProblem, root, textOf, tool } from "./tools.ts";

export interface MachineCode {
  readonly architecture: Architecture;
  readonly addon: string;
  readonly supervisor: string;
  readonly node: string;
  /** The folders of two npm packages. */
  readonly nodeFolder: string;
  readonly duckdbFolder: string;
}

/** Unpacks an npm package without installing it. `isExpected` judges its checksum. */
function fetchNpm(name: string, version: string, isExpected: (integrity: string) => boolean = () => true): string {
  const cache = join(root, ".toolchain/npm");
  const folder = join(cache, `${name.replace("/", "-")}-${version}`);
  if (existsSync(folder)) return folder;
  mkdirSync(cache, { recursive: true });
  const cwd = mkdtempSync(join(cache, "work-"));
  try {
    const packed = tool("npm", ["pack", "--json", "--ignore-scripts", `${name}@${version}`], { cwd });
    const [{ filename, integrity }] = Object.values(JSON.parse(packed) as object) as [{ filename: string; integrity: string }];
    if (!isExpected(integrity)) throw new PackageProblem(`npm gave a ${name} ${version} with another checksum than pnpm-lock.yaml has`);
    tool("tar", ["--no-same-owner", "-xf", filename], { cwd });
    renameSync(join(cwd, "package"), folder);
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
  return folder;
}

/** Stops unless this machine can compile for the architecture, and run the result. */
export function checkCrossTools(architecture: Architecture): void {
  if (architecture === ownArchitecture) return;
  const { machine } = architecture;
  for (const program of [compilerTool(architecture, "g++"), `qemu-${machine}`]) needTool(program, `g++-${machine}-linux-gnu qemu-user`);
  const target = rustTarget(architecture);
  if (existsSync(tool("rustc", ["--print=target-libdir", `--target=${target}`]).trim())) return;
  const cures = `Run: rustup target add ${target}\n  With the Rust of conda-forge, install rust-std-${target} beside it.`;
  throw new PackageProblem(`Rust has no standard library for ${architecture.name}\n  ${cures}`);
}

/** With these, `cargo --target` links for another architecture. */
function crossVariables(architecture: Architecture): Record<string, string> {
  const linker = `CARGO_TARGET_${rustTarget(architecture).replaceAll("-", "_").toUpperCase()}_LINKER`;
  return { [linker]: compilerTool(architecture, "gcc"), CARGO_ENCODED_RUSTFLAGS: `-L${fetchLibraries(architecture)}/lib` };
}

export function machineCodeFor(architecture: Architecture): MachineCode {
  const nodeName = `node-linux-${architecture.cpu}`;
  if (architecture === ownArchitecture) {
    const [addon, supervisor] = [join(root, "native/cfs.node"), join(root, "native/cfs-supervisor")];
    const nodeFolder = join(root, ".toolchain/node_modules/node/node_modules", nodeName);
    return { architecture, addon, supervisor, node: process.execPath, nodeFolder, duckdbFolder: duckdbFolder() };
  }
  const nodeFolder = fetchNpm(nodeName, process.versions.node);
  const isLocked = (integrity: string): boolean => textOf("pnpm-lock.yaml").includes(integrity);
  const duckdb = fetchNpm(`@duckdb/node-bindings-linux-${architecture.cpu}`, duckdbVersion(), isLocked);
  console.error(`cfs package: compiling for ${architecture.name}; the first time takes a few minutes`);
  const [target, cwd] = [rustTarget(architecture), join(root, "native")];
  const crates = ["--package=cfs-addon", "--package=cfs-supervisor"];
  tool("cargo", ["build", "--release", "--locked", ...crates, `--target=${target}`], { cwd, env: crossVariables(architecture) });
  const built = (name: string): string => join(cwd, "target", target, "release", name);
  const [addon, supervisor] = [built("libcfs_addon.so"), built("cfs-supervisor")];
  return { architecture, addon, supervisor, node: join(nodeFolder, "bin/node"), nodeFolder, duckdbFolder: duckdb };
}
