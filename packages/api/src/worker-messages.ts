/** The background workers of the servers; proto/admin.proto explains the fields. */
import type { Progress } from "@cfs/core";

export interface WorkerReport {
  readonly node: number;
  readonly name: string;
  readonly task: string;
  readonly state: "WORKER_UNKNOWN" | "WORKER_IDLE" | "WORKER_BUSY" | "WORKER_FAILING" | "WORKER_STOPPED";
  readonly progress: Readonly<Record<keyof Progress, number>> | null;
  readonly failures: number;
  readonly lastError: string;
  readonly lastErrorMs: number;
}

export interface WorkerListReply {
  readonly workers: readonly WorkerReport[];
  readonly silentNodes: readonly number[];
}
