/**
 * Whether the memory and the processor time of this process suffice for a server. A server that
 * the kernel kills can say nothing, so it says at its start what it needs.
 */
import { budgetBaseBytes, budgetBytesMin, CfsError, formatBytes } from "@cfs/core";

export interface Resources {
  readonly memoryBytes: number;
  /** The quota of its cgroup, or Infinity. */
  readonly cores: number;
  /** The limit of the indexer; 0 if the index is off. */
  readonly indexBytes: number;
}

const raise = "(resources.limits.memory of a pod, MemoryMax of a unit)";

export function mustHaveMemory(memoryBytes: number): void {
  if (memoryBytes >= budgetBytesMin) return;
  const text = `this process may use ${formatBytes(memoryBytes)} of memory, and a server needs ${formatBytes(budgetBytesMin)} at least`;
  throw new CfsError("NO_MEMORY", text, { details: { next: `raise the limit to 1 GiB ${raise}` } });
}

export function resourceWarnings({ memoryBytes, cores, indexBytes }: Resources): { readonly message: string; readonly next: string }[] {
  const has = `this process may use ${formatBytes(memoryBytes)} of memory`;
  const warnings = [];
  if (memoryBytes < budgetBaseBytes)
    warnings.push({
      message: `${has}, so the kernel may kill it under load`,
      next: `give it ${formatBytes(budgetBaseBytes)} or more ${raise}`,
    });
  if (indexBytes > 0 && memoryBytes < budgetBaseBytes + indexBytes) {
    const next = `give it ${formatBytes(budgetBaseBytes + indexBytes)}, or use --no-index`;
    warnings.push({ message: `${has}, which is too little for a server and its indexer`, next });
  }
  if (cores < 1)
    warnings.push({ message: `this process may use ${cores.toFixed(2)} cores, so it stalls under load`, next: "give it 1 core or more" });
  return warnings;
}
