/**
 * DuckDB in a package. Its JavaScript is bundled, and its two native files lie beside the addon.
 * Only the indexer loads them.
 */
import { readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import type { Plugin } from "rolldown";
import { PackageProblem, root } from "./tools.ts";

export const duckdbPaths: readonly string[] = ["native/duckdb.node", "native/libduckdb.so"];

/** The npm package with the native files for this machine. pnpm puts each beside its user. */
export function duckdbFolder(): string {
  const api = realpathSync(join(root, "packages/catalog/node_modules/@duckdb/node-api"));
  return realpathSync(join(realpathSync(join(api, "../node-bindings")), `../node-bindings-linux-${process.arch}`));
}

export function duckdbVersion(): string {
  return (JSON.parse(readFileSync(join(duckdbFolder(), "package.json"), "utf8")) as { version: string }).version;
}

/** The file that names the licences of the libraries in libduckdb.so. Its npm package has none. */
export function duckdbNotices(): string {
  const path = join(root, "scripts/package/duckdb-notices.txt");
  const version = duckdbVersion();
  if (readFileSync(path, "utf8").includes(`DuckDB ${version.replace(/-.*/, "")},`)) return path;
  throw new PackageProblem(`${path} is not for DuckDB ${version}; take the licences from its sources`);
}

/** Replaces the file that chooses among the npm packages of all systems. */
export function duckdbPlugin(): Plugin {
  const code = `process.dlopen(module, require("node:url").fileURLToPath(cfsRoot + "${duckdbPaths[0]}")); module.exports;`;
  return { name: "duckdb", load: (id) => (id.endsWith("/@duckdb/node-bindings/duckdb.js") ? code : null) };
}
