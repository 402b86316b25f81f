/**
 * Test equipment: servers in memory, testbeds of real processes, models, conformance suites. Never
 * a runtime dependency.
 */
export { Cable } from "./cluster/cable.ts";
export { Cluster, ClusterMount, whyNoMounts, withCluster } from "./cluster/cluster.ts";
export { cacheFlagsOf } from "./cluster/cluster.ts";
export type { ClusterOptions } from "./cluster/cluster.ts";
export { NodeCluster, TestNode, withNodes } from "./cluster/node-cluster.ts";
export type { NodeClusterOptions } from "./cluster/node-cluster.ts";
export { FakeDisks } from "@cfs/disks/testing";
export { Guest, whyNoGuests } from "./cluster/guest.ts";
export { Janitor, testbedVariable } from "./cluster/janitor.ts";
export { Kdc, whyNoKdc } from "./cluster/kdc.ts";
export { MovableClock } from "./cluster/movable-clock.ts";
export { TestDrive, whyNoDrives } from "./cluster/drive-bed.ts";
export type { DriveKind } from "./cluster/drive-bed.ts";
export { TestDevice } from "./cluster/test-device.ts";
export { mountSeekingDisk } from "./cluster/seeking-disk.ts";
export { freePort } from "./cluster/free-port.ts";
export { programArguments, run, scriptArguments, sourceArguments, tail } from "./cluster/program.ts";
export type { CommandResult } from "./cluster/program.ts";
export { MemoryRemote } from "./memory-remote.ts";
export { MemoryServer } from "./memory-server.ts";
export type { MemoryServerOptions } from "./memory-server.ts";
export { workerOf } from "./cluster/mount-worker.ts";
