/** For tests only: an engine over drives in memory. */
export { EngineBed } from "./engine-bed.ts";
export type { OpenEngine } from "../ports.ts";
export { checkerOptions } from "../upkeep/check/checker.ts";
export { Workers } from "../shards/workers/workers.ts";
