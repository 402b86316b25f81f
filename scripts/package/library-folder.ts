/**
 * Fetches RocksDB, ISA-L and the C++ runtime of an architecture into a folder with lib/ and
 * include/. They need no newer glibc than a package may.
 */
import { copyFileSync, cpSync, existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { ownArchitecture } from "./architectures.ts";
import type { Architecture } from "./architectures.ts";
import { debianVersion, unpackDebian } from "./debian.ts";
import { PackageProblem, put, root, tool } from "./tools.ts";

const runtime = ["libstdcxx=16.2.0", "libgcc=16.2.0"];
const patchelf = "patchelf=0.19.2";

interface Source {
  readonly suffix: string;
  readonly platform: string;
  readonly conda: readonly string[];
  /** Packages of Debian 12, each with the name of its library. */
  readonly debian: Readonly<Record<string, string>>;
}

/**
 * RocksDB must never become older: a package has to open what a checkout has written with the
 * RocksDB of any distribution. The C++ runtime of Debian 12 needs too new a glibc.
 */
const sources: Record<Architecture["name"], Source> = {
  amd64: {
    suffix: "",
    platform: "linux-64",
    conda: [
      "rocksdb=11.8.1=*_default",
      "isa-l=2.32.1",
      ...runtime,
      "gflags=2.3.1",
      "snappy=1.2.2",
      "libzlib=1.3.2",
      "lz4-c=1.10.0",
      "zstd=1.5.7",
    ],
    debian: {},
  },
  arm64: {
    suffix: "-arm64",
    platform: "linux-aarch64",
    conda: runtime,
    debian: {
      "librocksdb7.8": "librocksdb",
      libisal2: "libisal",
      "libgflags2.2": "libgflags",
      libsnappy1v5: "libsnappy",
      zlib1g: "libz",
      "libbz2-1.0": "libbz2",
      "liblz4-1": "liblz4",
      libzstd1: "libzstd",
    },
  },
};

/** A package that has given files to the folder. */
export interface Library {
  /** With its origin and version. */
  readonly name: string;
  readonly license: string | null;
  /** Relative to the folder. */
  readonly files: readonly string[];
  readonly licenceFiles: readonly string[];
}

/** What conda notes about an installed package. */
interface CondaPackage {
  readonly name: string;
  readonly version: string;
  readonly build: string;
  readonly license: string;
  readonly sha256: string;
  readonly files: readonly string[];
  readonly extracted_package_dir: string;
}

function condaPackages(prefix: string): CondaPackage[] {
  const names = readdirSync(join(prefix, "conda-meta")).filter((name) => name.endsWith(".json"));
  return names.map((name) => JSON.parse(readFileSync(join(prefix, "conda-meta", name), "utf8")) as CondaPackage);
}

function addConda(prefix: string, { suffix, platform }: Source, wanted: readonly string[]): void {
  const places = ["--root-prefix", join(root, `.toolchain/conda${suffix}`), "-p", prefix, "--platform", platform];
  try {
    tool("micromamba", ["create", "-qy", ...places, "--override-channels", "-c", "conda-forge", ...wanted]);
  } catch (cause) {
    throw new PackageProblem(`${(cause as Error).message}\n  The libraries come from conda-forge. Install micromamba, and try again.`);
  }
  // The texts are only in the cache of micromamba, which may be cleaned at any time.
  for (const { name, extracted_package_dir: folder } of condaPackages(prefix))
    if (existsSync(join(folder, "info/licenses"))) tool("cp", ["-r", join(folder, "info/licenses"), join(prefix, `licences-of-${name}`)]);
}

function debianLibraries(prefix: string, architecture: Architecture): Library[] {
  const debian = join(prefix, "debian");
  return Object.entries(sources[architecture.name].debian).map(([name, library]) => {
    const copyright = join(debian, "usr/share/doc", name, "copyright");
    const common = new Set(readFileSync(copyright, "utf8").match(/usr\/share\/common-licenses\/[\w.-]*\w/g));
    const own = readdirSync(join(debian, `usr/lib/${architecture.machine}-linux-gnu`)).filter((each) => each.startsWith(`${library}.so.`));
    return {
      name: `Debian ${name} ${debianVersion(debian, name)}`,
      license: null,
      files: own.map((file) => `lib/${file}`),
      licenceFiles: [copyright, ...[...common].map((path) => join(debian, path))],
    };
  });
}

function addDebian(prefix: string, architecture: Architecture): void {
  const debian = join(prefix, "debian");
  // base-files has the texts of the common licences.
  unpackDebian(debian, architecture, ["librocksdb-dev", "libisal-dev", "base-files"]);
  const lib = join(debian, `usr/lib/${architecture.machine}-linux-gnu`);
  for (const path of ["lib/librocksdb.so", "lib/libisal.so", ...debianLibraries(prefix, architecture).flatMap(({ files }) => files)])
    copyFileSync(join(lib, basename(path)), join(prefix, path));
  cpSync(join(debian, "usr/include/rocksdb"), join(prefix, "include/rocksdb"), { recursive: true });
}

/** Returns the folder. That of this machine's architecture also has bin/patchelf. */
export function fetchLibraries(architecture: Architecture): string {
  const source = sources[architecture.name];
  const prefix = join(root, `.toolchain/libraries${source.suffix}`);
  const conda = [...source.conda, ...(architecture === ownArchitecture ? [patchelf] : [])];
  const [stamp, wanted] = [join(prefix, "wanted"), [...conda, ...Object.keys(source.debian)].join(" ")];
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === wanted) return prefix;
  rmSync(prefix, { recursive: true, force: true });
  addConda(prefix, source, conda);
  if (Object.keys(source.debian).length > 0) addDebian(prefix, architecture);
  put(stamp, wanted);
  return prefix;
}

export function librariesOf(architecture: Architecture): Library[] {
  const prefix = fetchLibraries(architecture);
  const fromConda = condaPackages(prefix).map(({ name, version, build, sha256, license, files }) => {
    const folder = join(prefix, `licences-of-${name}`);
    const own = existsSync(folder) ? readdirSync(folder, { recursive: true, withFileTypes: true }) : [];
    const licenceFiles = [
      ...own.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name)),
      ...files.filter((path) => path.startsWith("share/licenses/")).map((path) => join(prefix, path)),
      // The runtime of GCC comes with the text of its exception only.
      ...(license.startsWith("GPL-3.0") ? [join(fetchLibraries(ownArchitecture), "licences-of-patchelf/COPYING")] : []),
    ];
    return { name: `conda-forge ${name} ${version} ${build} (sha256 ${sha256})`, license, files, licenceFiles };
  });
  return [...fromConda, ...debianLibraries(prefix, architecture)];
}
