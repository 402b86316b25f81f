/** What statfs(2) shows of the whole file system. */
import type { Usage } from "@cfs/namespace";
import type { Space } from "./ports.ts";

/** In the order of FileSystemStatistics, in blocks of 4 KiB. */
export function statisticsNumbers(usages: readonly Usage[], space: Space): number[] {
  const blockBytes = 4096;
  const sum = (count: (usage: Usage) => number): number => usages.reduce((total, usage) => total + count(usage), 0);
  const reservedBytes = sum((usage) => usage.reservedBytes);
  const inodes = sum((usage) => usage.inodes);
  const availableBytes = space.restingBytes ?? space.availableBytes;
  const freeBytes = Math.max(0, space.report.freeBytes - reservedBytes);
  const usedBytes = sum((usage) => usage.segmentLiveBytes + usage.journalLiveBytes) + reservedBytes;
  const inodesFree = 2 ** 37 - inodes;
  return [
    blockBytes,
    Math.floor((usedBytes + freeBytes) / blockBytes),
    Math.floor(freeBytes / blockBytes),
    Math.floor(availableBytes / blockBytes),
    inodes + Math.min(inodesFree, Math.floor(freeBytes / 1024)),
    Math.min(inodesFree, Math.floor(freeBytes / 1024)),
    255,
  ];
}
