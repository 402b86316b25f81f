/** The parts of a node that need no machine: for the simulator, which joins them as Node does. */
export { JournalMarks } from "../cluster/journal-marks.ts";
export { Neighbours } from "../cluster/neighbours.ts";
export { NodeBook } from "../cluster/node-book.ts";
export type { NodeCard } from "../cluster/node-book.ts";
export { PeerLinks } from "../cluster/peer-links.ts";
export type { Served } from "../cluster/duty.ts";
export { Serving } from "../cluster/serving.ts";
export { BlockService } from "../nodes/block-service.ts";
export { OwnDrives } from "../nodes/own-drives.ts";
export { Rebuilder } from "../nodes/rebuilder.ts";
export { Engine } from "./engine.ts";
export type { EngineParts } from "./engine.ts";
export { OperationFigures } from "./operation-figures.ts";
export { Replicas } from "./replicas.ts";
export type { Shards } from "./shards.ts";
