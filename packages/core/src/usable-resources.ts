/**
 * The memory and the cores that this process may use: those of the machine, or less in a container
 * or a unit. The launcher `cfs` reads the same files, because Node fixes its heap before it starts.
 * Source: Documentation/admin-guide/cgroup-v1 and cgroup-v2 of the kernel.
 */
import { readFileSync } from "node:fs";
import { availableParallelism, totalmem } from "node:os";
import { join } from "node:path";

type Read = (path: string) => string;

/** Version 1 shows no limit as nearly 2^63. */
const limitBytesMax = 2 ** 60;

function textOf(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    // The root has no limit, and a sandbox may hide the files.
    return "";
  }
}

/**
 * The folders of the group and of all above it, in both versions. A limit binds all groups below
 * it, as that of a slice or a pod does. A container can have its own group as the top folder.
 */
function groupFolders(read: Read, controller: "memory" | "cpu"): string[] {
  return [...read("/proc/self/cgroup").matchAll(/^\d+:([^:\n]*):(\/.*)$/gm)].flatMap(([, controllers = "", group = ""]) => {
    if (controllers !== "" && !controllers.split(",").includes(controller)) return [];
    const top = join("/sys/fs/cgroup", controllers === "" ? "" : controller);
    const names = group.split("/").filter((name) => name !== "");
    return [top, ...names.map((_, at) => join(top, ...names.slice(0, at + 1)))];
  });
}

/** Infinity without a limit. */
export function cgroupMemoryBytes(read: Read = textOf): number {
  const texts = groupFolders(read, "memory").flatMap((folder) => [
    read(join(folder, "memory.max")),
    read(join(folder, "memory.high")),
    read(join(folder, "memory.limit_in_bytes")),
    // It includes the groups that a container cannot see.
    /^hierarchical_memory_limit (\d+)$/m.exec(read(join(folder, "memory.stat")))?.[1],
  ]);
  return Math.min(...texts.map(Number).filter((bytes) => bytes > 0 && bytes < limitBytesMax));
}

/** The quota of processor time, which can be less than one core. Infinity without one. */
export function cgroupCores(read: Read = textOf): number {
  const shares = groupFolders(read, "cpu").map((folder) => {
    const text = read(join(folder, "cpu.max")) || `${read(join(folder, "cpu.cfs_quota_us"))} ${read(join(folder, "cpu.cfs_period_us"))}`;
    const [quotaUs, periodUs] = text.split(" ");
    return Number(quotaUs) / Number(periodUs);
  });
  return Math.min(...shares.filter((share) => share > 0));
}

let memoryBytes: number | undefined;

/** As it was at the first call. */
export function usableMemoryBytes(): number {
  // Node reads only the group of the process itself, but also where it is mounted elsewhere.
  return (memoryBytes ??= Math.min(totalmem(), process.constrainedMemory() || Infinity, cgroupMemoryBytes()));
}

/** The size of a cache or a heap that may take this share of the usable memory. */
export function withinMemory(wantedBytes: number, share: number): number {
  return Math.min(wantedBytes, Math.floor(share * usableMemoryBytes()));
}

/** How many threads can work at a time. More would use the quota up early, and then all stop. */
export function usableCoreCount(): number {
  return Math.min(availableParallelism(), Math.ceil(cgroupCores()));
}
