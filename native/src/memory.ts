/** Memory in huge pages, the limit of the heap, and freed memory that the allocator keeps. */
import { loadAddon } from "./binding.ts";

interface MemoryAddon {
  trimMemory(): Promise<boolean>;
  adviseHugePages(view: Uint8Array): number;
  populateMemory(view: Uint8Array): Promise<void>;
  letHeapGrow(bytesMax: number): void;
}

const hugePageBytes = 2 << 20;

/**
 * Zeroed memory that begins at a huge page. The kernel backs it on first use, with huge pages if it
 * has them. Those are much cheaper to touch first, and to pin for a read by another process.
 */
export function hugeMemory(lengthBytes: number): Uint8Array {
  const whole = new Uint8Array((Math.ceil(lengthBytes / hugePageBytes) + 1) * hugePageBytes);
  const skipBytes = (loadAddon() as MemoryAddon).adviseHugePages(whole);
  return whole.subarray(skipBytes, skipBytes + lengthBytes);
}

/**
 * Has the kernel back memory of `hugeMemory` now, by a thread of the pool. So its first user meets
 * no page fault. It changes no byte, the memory can be used meanwhile, and it never rejects.
 */
export function populateMemory(view: Uint8Array): Promise<void> {
  return (loadAddon() as MemoryAddon).populateMemory(view);
}

/**
 * Makes `--max-old-space-size` a soft limit. The collector works to keep the heap below it. If the
 * living objects do not fit, the limit doubles up to `bytesMax`, and only then the process ends.
 * The first limit returns when they take less than half of it.
 */
export function letHeapGrow(bytesMax: number): void {
  (loadAddon() as MemoryAddon).letHeapGrow(bytesMax);
}

/**
 * Gives free memory of the allocator back to the kernel, by a thread of the pool. False when there
 * was none. Source: malloc_trim(3).
 */
export function trimMemory(): Promise<boolean> {
  return (loadAddon() as MemoryAddon).trimMemory();
}
