/** The budget of this server, and what it uses of it (docs/adr/0111-one-budget.md). */
import { getHeapStatistics } from "node:v8";
import type { MemoryUse } from "@cfs/api";
import { budgetOf, formatBytes, smallBudget, usableCoreCount, usableMemoryBytes } from "@cfs/core";
import type { Budget, Clock, Logger } from "@cfs/core";
import { currentWorker } from "@cfs/engine";
import { letHeapGrow } from "@cfs/native";
import { StateMemory } from "@cfs/storage";
import type { MemoryParts } from "./admin/memory-details.ts";
import { shareFiles, spareFilesOfThisProcess } from "./process-limits.ts";

export interface MemoryOptions {
  readonly data: readonly string[];
  /** Default: 512 MiB. */
  readonly memoryBytes?: number | undefined;
  /** Default: one for each core. */
  readonly driveThreads?: number | undefined;
}

export interface ServerMemory extends MemoryParts {
  /** By how much the caches of records may exceed their smallest size now. */
  readonly recordScale: () => number;
  /** Null where /proc cannot be read, as without a free descriptor. */
  readonly memoryUse: () => MemoryUse | null;
  /** Descriptors for more open containers. */
  readonly spareFiles: number;
  /** Descriptors for the reads of all drive threads. */
  readonly threadFiles: number;
}

const openTablesMin = 256;
const stateCopies = 3;
/** So that the open tables of all copies take only a small part of what the cache does. */
const cacheBytesPerTable = 256 << 10;
/** The smallest caches of records serve a state with so many bytes of tables. */
const tableBytesPerScale = 64 << 20;
/** They can read a large part of the state, and each record only once. */
const passWorkers = new Set(["trimmer", "checker", "scrubber", "healer", "repairer", "lister", "references", "savings"]);

const isInPass = (): boolean => passWorkers.has(currentWorker() ?? "");

export function openMemory(clock: Clock, logger: Logger, options: MemoryOptions): ServerMemory {
  const { data, memoryBytes = smallBudget.totalBytes, driveThreads = usableCoreCount() } = options;
  const budget = budgetOf(Math.min(memoryBytes, usableMemoryBytes()));
  // A file of options may come from a larger machine, and that must not keep the server down.
  if (budget.totalBytes < memoryBytes) {
    const message = `--memory is ${formatBytes(memoryBytes)}, but this process may use only ${formatBytes(budget.totalBytes)}`;
    logger.warn(message, { next: "lower --memory, or leave it out" });
  }
  if (budget.heapBytes > getHeapStatistics().heap_size_limit) letHeapGrow(budget.heapBytes);
  const files = spareFilesOfThisProcess(data.length);
  const spareTables = Math.floor(files / 2 / stateCopies);
  const moreTables = Math.min(Math.floor(budget.stateCacheBytes / cacheBytesPerTable), spareTables);
  const stateMemory = new StateMemory(clock, { ...budget, isInPass, spareTables, openTablesMax: openTablesMin + moreTables });
  const scaleMax = budget.recordBytes / smallBudget.recordBytes;
  const recordScale = (): number => Math.max(1, Math.min(stateMemory.tableBytes / tableBytesPerScale, scaleMax));
  const shares = shareFiles(files - stateCopies * spareTables, data.length, driveThreads);
  return { budget, stateMemory, recordScale, memoryUse: () => useOf(budget), ...shares };
}

function useOf({ totalBytes }: Budget): MemoryUse | null {
  try {
    return { residentBytes: process.memoryUsage.rss(), budgetBytes: totalBytes };
  } catch {
    return null;
  }
}
