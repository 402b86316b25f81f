/**
 * Gives the program its own RocksDB, ISA-L and C++ runtime, from conda-forge. Those are built for
 * an old glibc, and no upgrade of the distribution takes them away.
 *
 * The addon is not linked again. It calls only the C interfaces, which it declares itself, so a new
 * link would change nothing but the names of the libraries. Only the small library that uses the
 * C++ interface of RocksDB is compiled again.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { buildRocksEnv } from "../build-rocks-env.ts";
import { binaryPaths } from "./program.ts";
import { glibcLibraries, needsOf } from "./symbols.ts";
import { PackageProblem, put, root, tool } from "./tools.ts";

/**
 * RocksDB must never become older: a package has to open what a checkout has written with the
 * RocksDB of any distribution.
 */
const wanted = [
  "rocksdb=11.8.1=*_default",
  "isa-l=2.32.1",
  "libstdcxx=16.2.0",
  "libgcc=16.2.0",
  "gflags=2.3.1",
  "snappy=1.2.2",
  "libzlib=1.3.2",
  "lz4-c=1.10.0",
  "zstd=1.5.7",
  "patchelf=0.19.2",
];
const prefix = join(root, ".toolchain/libraries");

/** What conda notes about an installed package. */
export interface CondaPackage {
  readonly name: string;
  readonly version: string;
  readonly build: string;
  readonly license: string;
  readonly sha256: string;
  readonly files: readonly string[];
}

function fetchLibraries(): void {
  const stamp = join(prefix, "wanted");
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === wanted.join(" ")) return;
  rmSync(prefix, { recursive: true, force: true });
  const cache = join(root, ".toolchain/conda");
  try {
    tool("micromamba", ["create", "-qy", "--root-prefix", cache, "-p", prefix, "--override-channels", "-c", "conda-forge", ...wanted]);
  } catch (cause) {
    throw new PackageProblem(`${(cause as Error).message}\n  The libraries come from conda-forge. Install micromamba, and try again.`);
  }
  // The texts are only in the cache of micromamba, which may be cleaned at any time.
  for (const { name, extracted_package_dir: folder } of installed<{ name: string; extracted_package_dir: string }>())
    if (existsSync(join(folder, "info/licenses"))) tool("cp", ["-r", join(folder, "info/licenses"), licenceFolder(name)]);
  put(stamp, wanted.join(" "));
}

function installed<T = CondaPackage>(): T[] {
  const names = readdirSync(join(prefix, "conda-meta")).filter((name) => name.endsWith(".json"));
  return names.map((name) => JSON.parse(readFileSync(join(prefix, "conda-meta", name), "utf8")) as T);
}

function licenceFolder(name: string): string {
  return join(prefix, `licences-of-${name}`);
}

export function licenceFilesOf({ name, files, license }: CondaPackage): string[] {
  const own = existsSync(licenceFolder(name)) ? readdirSync(licenceFolder(name), { recursive: true, withFileTypes: true }) : [];
  return [
    ...own.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name)),
    ...files.filter((path) => path.startsWith("share/licenses/")).map((path) => join(prefix, path)),
    // The runtime of GCC comes with the text of its exception only.
    ...(license.startsWith("GPL-3.0") ? [join(licenceFolder("patchelf"), "COPYING")] : []),
  ];
}

/** The name under which conda-forge has the library that this machine calls `name`. */
function bundledName(name: string): string {
  const path = [name, name.replace(/\.so\..*/, ".so")].map((each) => join(prefix, "lib", each)).find((each) => existsSync(each));
  if (path === undefined) throw new PackageProblem(`the program needs ${name}; add its package to scripts/package/libraries.ts`);
  return needsOf(path).ownName ?? name;
}

/** Returns the packages whose files are in the program now. */
export function addLibraries(folder: string): CondaPackage[] {
  fetchLibraries();
  buildRocksEnv(folder, prefix);
  const patchelf = (...args: string[]): string => tool(join(prefix, "bin/patchelf"), args);
  const lib = join(folder, "lib");
  mkdirSync(lib);
  const files = new Set(binaryPaths.map((path) => join(folder, path)));
  for (const file of files) {
    const isBeside = (name: string): boolean => binaryPaths.includes(relative(folder, join(file, "..", name)));
    const { libraries } = needsOf(file);
    for (const needed of libraries.filter((name) => !glibcLibraries.test(name) && !isBeside(name))) {
      const name = bundledName(needed);
      if (name !== needed) patchelf("--replace-needed", needed, name, file);
      if (!files.has(join(lib, name))) tool("strip", ["-o", join(lib, name), join(prefix, "lib", name)]);
      files.add(join(lib, name));
    }
    // As RPATH, so that LD_LIBRARY_PATH cannot put another RocksDB in its place.
    const rpath = `$ORIGIN/${relative(join(file, ".."), lib)}`.replace(/\/$/, "");
    patchelf("--force-rpath", "--set-rpath", libraries.some(isBeside) ? `${rpath}:$ORIGIN` : rpath, file);
  }
  return installed().filter((each) => each.files.some((path) => files.has(join(folder, path))));
}
