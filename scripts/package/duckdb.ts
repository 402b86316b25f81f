/**
 * DuckDB in a package. Its JavaScript is bundled, and its two native files lie beside the addon.
 * Only the indexer loads them.
 */
import { realpathSync } from "node:fs";
import { join } from "node:path";
import type { Plugin } from "rolldown";
import { root } from "./tools.ts";

export const duckdbPaths: readonly string[] = ["native/duckdb.node", "native/libduckdb.so"];

/** The npm package with the native files for this machine. pnpm puts each beside its user. */
export function duckdbFolder(): string {
  const api = realpathSync(join(root, "packages/catalog/node_modules/@duckdb/node-api"));
  return realpathSync(join(realpathSync(join(api, "../node-bindings")), `../node-bindings-linux-${process.arch}`));
}

/** Replaces the file that chooses among the npm packages of all systems. */
export function duckdbPlugin(): Plugin {
  const code = `process.dlopen(module, require("node:url").fileURLToPath(cfsRoot + "${duckdbPaths[0]}")); module.exports;`;
  return { name: "duckdb", load: (id) => (id.endsWith("/@duckdb/node-bindings/duckdb.js") ? code : null) };
}
