/** The memory of this server, as its status shows it. */
import type { Budget } from "@cfs/core";
import type { StateMemory } from "@cfs/storage";
import type { NodeDetails } from "./details.ts";

export interface MemoryParts {
  readonly budget: Budget;
  readonly stateMemory: StateMemory;
}

export function memoryDetails({ budget, stateMemory }: MemoryParts): NodeDetails["memory"] {
  const [{ rss, heapUsed }, { totalBytes, stateCacheBytes, poolBytes }] = [process.memoryUsage(), budget];
  const shares = { totalBytes, stateCacheBytes, stateCacheUsedBytes: stateMemory.cacheUsedBytes };
  return { residentBytes: rss, heapBytes: heapUsed, poolBytes, budget: shares };
}
