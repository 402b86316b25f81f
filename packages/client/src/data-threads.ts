/** How many data threads a mount or a gateway may start, and what it reports about them. */
import { CfsError, countBetween, usableCoreCount } from "@cfs/core";
import type { DataThreads } from "@cfs/native";

export interface DataThreadsStatus {
  /** So many may start. */
  readonly limit: number;
  /** Of each one that runs. */
  readonly cpuSeconds: readonly number[];
  readonly connections: number;
  /** Fragments that they were given to fetch and to send, with parity. */
  readonly fetchedBytes: number;
  readonly pushedBytes: number;
}

export const dataThreadsMax = 64;
/** More would move more bytes than the event loop can plan. */
const defaultMax = 8;

export const parseDataThreads: (text: string) => number = countBetween(0, dataThreadsMax);

/** Without a choice, CFS_DATA_THREADS decides, and then the number of cores. */
export function dataThreadCount(chosen?: number, variable: string | undefined = process.env["CFS_DATA_THREADS"]): number {
  try {
    return chosen ?? (variable ? parseDataThreads(variable) : Math.min(usableCoreCount(), defaultMax));
  } catch (cause) {
    throw new CfsError("INVALID", `CFS_DATA_THREADS is "${variable}": give a number from 0 to ${dataThreadsMax}`, { cause });
  }
}

export function dataThreadsStatus(threads: DataThreads | undefined): DataThreadsStatus {
  const { threadsMax = 0, cpuSeconds = [], connectionCount = 0, fetchedBytes = 0, pushedBytes = 0 } = threads ?? {};
  return { limit: threadsMax, cpuSeconds, connections: connectionCount, fetchedBytes, pushedBytes };
}
