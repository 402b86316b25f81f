/**
 * What a front end counts about the calls of programs, if it serves metrics. The names of
 * operations and errors come from its own tables, never from a caller, so the maps stay small.
 */
import { LatencyFigures } from "./latency-figures.ts";

/** A histogram for each operation would cost 700 series for each mount. */
export type CallGroup = "read" | "write" | "sync" | "lock" | "metadata";

export class CallFigures {
  readonly operations: Map<string, number> = new Map();
  /**
   * By names such as ENOENT. A series that begins with 1 shows no increase, so alerts need the
   * zeros.
   */
  readonly errors: Map<string, number> = new Map(["EIO", "ENOSPC"].map((name) => [name, 0]));
  readonly latencies: Readonly<Record<CallGroup, LatencyFigures>> = {
    read: new LatencyFigures(),
    write: new LatencyFigures(),
    sync: new LatencyFigures(),
    lock: new LatencyFigures(),
    metadata: new LatencyFigures(),
  };
  readBytes = 0;
  writtenBytes = 0;

  count(operation: string, group: CallGroup, durationMs: number, error: string | null): void {
    this.operations.set(operation, (this.operations.get(operation) ?? 0) + 1);
    this.latencies[group].observeMs(durationMs);
    if (error !== null) this.errors.set(error, (this.errors.get(error) ?? 0) + 1);
  }
}
