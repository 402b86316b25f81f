/**
 * The size of the kernel's pages: 4 KiB on x86-64, and 4, 16 or 64 KiB on arm64. The kernel caches
 * and locks files in these units. The blocks of the formats on drives do not depend on it.
 */
import { closeSync, openSync, readSync } from "node:fs";
import { CfsError } from "./errors.ts";

/** Unlike auxv, a process can read this file also after it has changed its user. */
const path = "/proc/self/smaps";

/** The first mapping is enough. The kernel walks the page tables of each one that it shows. */
function firstMapping(): string {
  const [fd, bytes] = [openSync(path, "r"), Buffer.alloc(8192)];
  try {
    return bytes.toString("latin1", 0, readSync(fd, bytes));
  } finally {
    closeSync(fd);
  }
}

export function pageBytesIn(smaps: string): number {
  const kib = /^KernelPageSize: +(\d+) kB$/m.exec(smaps)?.[1];
  if (kib !== undefined) return 1024 * Number(kib);
  throw new CfsError("NOT_SUPPORTED", `${path} does not tell the size of a page`, {
    details: { next: "mount the kernel's proc at /proc" },
  });
}

let pageBytes: number | undefined;

export function kernelPageBytes(): number {
  if (process.arch === "x64") return 4096;
  return (pageBytes ??= pageBytesIn(firstMapping()));
}
