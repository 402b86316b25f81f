/** The index of all files, as a server uses it. Only the indexer's process loads DuckDB. */
export { Catalog } from "./catalog.ts";
export type { IndexOptions } from "./catalog.ts";
export { FileScan } from "./file-scan.ts";
export { indexCalls, withCheckedCallers } from "./index-calls.ts";
