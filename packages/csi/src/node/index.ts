/** The two processes of the driver that run on each node. */
export { runKeeper } from "./keeper.ts";
export { runNode } from "./run-node.ts";
