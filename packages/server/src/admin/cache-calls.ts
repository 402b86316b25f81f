/** The admin calls about cache directories, on the coordinator. */
import type { CacheInfo, CacheListReply } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { CacheReport, Ports } from "@cfs/engine";
import type { Policies } from "../policies/policies.ts";

export function cacheCalls(
  { keep, snapshots }: Ports<"snapshots" | "keep">,
  policies: Policies,
): Pick<ServingCalls, "cacheSet" | "cacheRemove" | "cacheList"> {
  const infoOf = async (report: CacheReport): Promise<CacheInfo> => {
    const { path, ttlSec, sizeBytes, countedMs, bytes, fileCount, expiredCount, evictedCount } = await keep.directories.placed(report);
    return { path: shownName(path), ttlMs: ttlSec * 1000, sizeBytes, countedMs, usedBytes: bytes, fileCount, expiredCount, evictedCount };
  };
  const list = async (): Promise<CacheListReply> => ({ caches: await Promise.all(keep.caches.reports.map(infoOf)) });
  return {
    cacheSet: async (request, context) => {
      await snapshots.flushMounts();
      const directory = await snapshots.directoryNow(request.path);
      const reportNow = (): CacheReport | undefined => keep.caches.reports.find(({ root }) => root === directory.root);
      const ttlSec = request.ttlMs === undefined ? (reportNow()?.ttlSec ?? 0) : Math.ceil(request.ttlMs / 1000);
      await policies.as(context).put("cache", directory, { "cache.ttl": ttlSec, "cache.size": request.sizeBytes });
      const report = reportNow();
      if (report === undefined) throw new CfsError("NOT_FOUND", `somebody has removed the cache ${shownName(directory.path)} meanwhile`);
      return infoOf(report);
    },
    cacheRemove: async ({ path }) => {
      await snapshots.flushMounts();
      await policies.remove("cache", await snapshots.directoryNow(path));
      return list();
    },
    cacheList: list,
  };
}
