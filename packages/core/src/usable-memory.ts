/**
 * The memory that this process may use: that of the machine, or less in a container or a unit.
 * Source: Documentation/admin-guide/cgroup-v2 of the kernel.
 */
import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { dirname, join } from "node:path";

function textOf(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    // The root has no limit, and a sandbox may hide the files.
    return "";
  }
}

/** A limit binds all groups below it, as that of a slice or a pod does. Infinity without one. */
export function cgroupMemoryBytes(read: (path: string) => string = textOf): number {
  let limitBytes = Infinity;
  for (let group = /^0::(\/.*)$/m.exec(read("/proc/self/cgroup"))?.[1]; group !== undefined;) {
    for (const name of ["memory.max", "memory.high"])
      limitBytes = Math.min(limitBytes, Number(read(join("/sys/fs/cgroup", group, name))) || Infinity);
    group = group === "/" ? undefined : dirname(group);
  }
  return limitBytes;
}

export function usableMemoryBytes(): number {
  // Node reads only the group of the process itself, but also in version 1 of cgroups.
  return Math.min(totalmem(), process.constrainedMemory() || Infinity, cgroupMemoryBytes());
}
