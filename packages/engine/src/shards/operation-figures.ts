/**
 * What the data path counts for metrics: operations by kind, bytes, and how long things took. Plain additions on the hot path; whoever is
 * interested reads the sums.
 */
import { LatencyFigures } from "@cfs/core";
import { ShardLoads } from "./shard-loads.ts";

export class OperationFigures {
  /** By kind of request or command. */
  readonly operations: Map<string, number> = new Map();
  bytesRead = 0;
  bytesWritten = 0;
  /** From a read request to its reply. */
  readonly read: LatencyFigures = new LatencyFigures();
  /** From the submission of a write to the log to its being on every copy. */
  readonly logWrite: LatencyFigures = new LatencyFigures();
  /** From the arrival of a command to its durability: one command of each connection is timed at a time. */
  readonly commit: LatencyFigures = new LatencyFigures();
  readonly shardLoads: ShardLoads = new ShardLoads();

  countOperation(kind: string, shard?: number): void {
    if (shard !== undefined) this.shardLoads.count(shard);
    this.operations.set(kind, (this.operations.get(kind) ?? 0) + 1);
  }
}
