/** Large simulated clusters, for programs that run without vitest. */
export { Simulation } from "./sim/engine/simulation.ts";
export type { Mounted } from "./sim/mount/mount-node.ts";
export type { SimCluster } from "./sim/mount/sim-cluster.ts";
export { largeCluster, rackCount } from "./sim/scale/large-cluster.ts";
export type { ClusterSize } from "./sim/scale/large-cluster.ts";
export { DiskRegistry, NodeCalls } from "@cfs/drives";
export type { OpenEngine } from "@cfs/engine/testing";
