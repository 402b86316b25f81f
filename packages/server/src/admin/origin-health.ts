/** What the verdict and the metrics hear of each directory that shows a bucket. */
import type { OriginInfo, Reason } from "@cfs/api";
import { counted } from "@cfs/core";
import type { MetricSet } from "@cfs/metrics";
import { reason } from "./reasons.ts";

/** A problem is that of the last request, so it stays until somebody causes another one. */
const retryAdvice = "when that is done, try the bucket again: cfs admin origin refresh PATH";

function failureOf({ path: subject, problem }: OriginInfo): Reason[] {
  if (problem === "") return [];
  const [cause, ...cure] = problem.split("; ");
  return [reason("origin-fails", `${subject} cannot use its bucket: ${cause}`, { subject, advice: [...cure, retryAdvice].join("; ") })];
}

function conflictsOf({ path: subject, conflictCount }: OriginInfo): Reason[] {
  if (!(conflictCount > 0)) return [];
  const advice = "as root, move each back or delete it; list them: cfs admin origin conflicts PATH";
  return [
    reason("origin-conflicts", `${subject} keeps ${counted(conflictCount, "file")} that it could not send to its bucket`, {
      subject,
      advice,
    }),
  ];
}

export function originReasons(origins: readonly OriginInfo[]): Reason[] {
  return origins.flatMap((origin) => [...failureOf(origin), ...conflictsOf(origin)]);
}

export function addOriginMetrics(set: MetricSet, origins: () => readonly OriginInfo[]): void {
  // After a rename of a directory above it, another origin can be added at the same path.
  const byPath = (): [string, OriginInfo[]][] => [...Map.groupBy(origins(), ({ path }) => path)];
  const sumOf = (all: readonly OriginInfo[], read: (origin: OriginInfo) => number): number => all.reduce((sum, one) => sum + read(one), 0);
  const add = (kind: "gauge" | "counter", name: string, help: string, read: (origin: OriginInfo) => number): void =>
    set[kind](name, help, () => byPath().map(([path, all]) => [{ path }, sumOf(all, read)]));
  add("gauge", "cfs_origin_failing", "1 while the last request of a server has failed", ({ problem }) => Number(problem !== ""));
  add("gauge", "cfs_origin_files", "Files in the directories that have been listed", ({ fileCount }) => fileCount);
  add("gauge", "cfs_origin_listed_bytes", "The size of those files", ({ listedBytes }) => listedBytes);
  add("gauge", "cfs_origin_cached_bytes", "What the drives have of them", ({ cachedBytes }) => cachedBytes);
  add("gauge", "cfs_origin_size_bytes", "The limit of the cached bytes, or 0", ({ sizeBytes }) => sizeBytes);
  add("gauge", "cfs_origin_skipped_keys", "Keys that cannot be names", ({ skippedCount }) => skippedCount);
  add("counter", "cfs_origin_fetched_bytes_total", "File data that the bucket has sent", ({ fetchedBytes }) => fetchedBytes);
  add("gauge", "cfs_origin_dirty_files", "Files and directories that the bucket lacks", ({ dirtyCount }) => dirtyCount);
  add("gauge", "cfs_origin_dirty_bytes", "The size of those files", ({ dirtyBytes }) => dirtyBytes);
  add("gauge", "cfs_origin_gone_keys", "Keys that wait for their deletion", ({ goneCount }) => goneCount);
  add("gauge", "cfs_origin_lag_seconds", "The age of the oldest change that the bucket lacks", ({ lagMs }) => lagMs / 1000);
  add("gauge", "cfs_origin_conflicts", "Files in the folder of conflicts", ({ conflictCount }) => conflictCount);
  add("counter", "cfs_origin_sent_bytes_total", "File data that the bucket has got", ({ sentBytes }) => sentBytes);
  set.counter("cfs_origin_requests_total", "Requests to the bucket, by kind", () =>
    byPath().flatMap(([path, all]) =>
      (["list", "head", "get", "put", "delete"] as const).map(
        (kind) => [{ path, kind }, sumOf(all, (one) => one[`${kind}Count`])] as const,
      ),
    ),
  );
}
