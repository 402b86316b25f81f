/** For tests and the simulator only. */
export { root } from "./callers.ts";
export { ColdKv } from "./cold-kv.ts";
export { DrawnCommands } from "./drawn-commands.ts";
export type { Draw, DrawnCommand } from "./drawn-commands.ts";
export { OneState } from "./one-state.ts";
export { Shell } from "./shell.ts";
export { firstDifference, treeRecords } from "./tree-records.ts";
export { ReplayedTree } from "./replayed-tree.ts";
export { aclBytes, aclText } from "./acl-text.ts";
export { World } from "./world.ts";
