/** The admin calls about cache directories, on the coordinator. */
import type { CacheInfo, CacheListReply } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { CacheReport, Engine } from "@cfs/engine";

const ttlSecMax = 3_650 * 86_400;
/** A smaller size is a number that lacks its unit. */
const sizeBytesMin = 1 << 20;

export function cacheCalls({ keep, snapshots }: Engine): Pick<ServingCalls, "cacheSet" | "cacheRemove" | "cacheList"> {
  const infoOf = async (report: CacheReport): Promise<CacheInfo> => {
    const { path, ttlSec, sizeBytes, countedMs, bytes, fileCount, expiredCount, evictedCount } = await keep.directories.placed(report);
    return { path: shownName(path), ttlMs: ttlSec * 1000, sizeBytes, countedMs, usedBytes: bytes, fileCount, expiredCount, evictedCount };
  };
  const list = async (): Promise<CacheListReply> => ({ caches: await Promise.all(keep.caches.reports.map(infoOf)) });
  return {
    cacheSet: async (request) => {
      await snapshots.flushMounts();
      const directory = await snapshots.directoryNow(request.path);
      const reportNow = (): CacheReport | undefined => keep.caches.reports.find(({ root }) => root === directory.root);
      const old = reportNow();
      const ttlSec = Math.ceil((request.ttlMs ?? (old?.ttlSec ?? 0) * 1000) / 1000);
      const sizeBytes = request.sizeBytes ?? old?.sizeBytes ?? 0;
      if (ttlSec === 0 && sizeBytes === 0)
        throw new CfsError("INVALID", "a cache needs a limit", { details: { next: "give --ttl, --size or both" } });
      if (ttlSec > ttlSecMax) throw new CfsError("INVALID", "a cache keeps files for 3,650 days at most");
      if (sizeBytes > 0 && sizeBytes < sizeBytesMin)
        throw new CfsError("INVALID", "a cache has at least 1 MiB", { details: { next: "give the size with a unit, such as 2T" } });
      await keep.directories.setCache({ ...directory, ttlSec, sizeBytes });
      const report = reportNow();
      if (report === undefined) throw new CfsError("NOT_FOUND", `somebody has removed the cache ${shownName(directory.path)} meanwhile`);
      return infoOf(report);
    },
    cacheRemove: async ({ path }) => {
      await snapshots.flushMounts();
      await keep.directories.removeCache(await snapshots.directoryNow(path));
      return list();
    },
    cacheList: list,
  };
}
