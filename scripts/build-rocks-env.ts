/**
 * Compiles the library by which RocksDB encrypts its files. It is C++, so it fits only the RocksDB
 * whose headers it has seen. Use: node scripts/build-rocks-env.ts; pnpm native does it too.
 */
import { execFileSync } from "node:child_process";
import { renameSync } from "node:fs";
import { join } from "node:path";

export const rocksEnvPath = "native/rocks-env.so";
const root = join(import.meta.dirname, "..");

/** `folder`: a checkout or a program. `prefix`: where RocksDB is, if not in the system. */
export function buildRocksEnv(folder: string = root, prefix?: string, compiler = "c++"): void {
  const target = join(folder, rocksEnvPath);
  // Release builds of RocksDB have no type information that a derived class could refer to.
  const flags = ["-std=c++20", "-O2", "-Wall", "-DNDEBUG", "-fno-rtti", "-fPIC", "-shared", "-s"];
  const places = prefix === undefined ? [] : ["-isystem", `${prefix}/include`, `-L${prefix}/lib`];
  const source = join(root, "native/crates/rocks/src/encrypted_env.cc");
  execFileSync(compiler, [...flags, ...places, source, "-lrocksdb", "-o", `${target}.new`], { stdio: "inherit" });
  // A running process keeps the file that it has mapped.
  renameSync(`${target}.new`, target);
}

if (import.meta.main) buildRocksEnv();
