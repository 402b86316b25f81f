/** What the verdict and the metrics hear of each directory that shows a bucket. */
import type { OriginInfo, Reason } from "@cfs/api";
import type { MetricSet } from "@cfs/metrics";
import { reason } from "./reasons.ts";

/** A problem is that of the last request, so it stays until somebody causes another one. */
const retryAdvice = "when that is done, try the bucket again: cfs admin origin refresh PATH";

export function originReasons(origins: readonly Pick<OriginInfo, "path" | "problem">[]): Reason[] {
  return origins.flatMap(({ path: subject, problem }) => {
    if (problem === "") return [];
    const [cause, ...cure] = problem.split("; ");
    return reason("origin-fails", `${subject} cannot read its bucket: ${cause}`, { subject, advice: [...cure, retryAdvice].join("; ") });
  });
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
  set.counter("cfs_origin_requests_total", "Requests to the bucket, by kind", () =>
    byPath().flatMap(([path, all]) =>
      (["list", "head", "get"] as const).map((kind) => [{ path, kind }, sumOf(all, (one) => one[`${kind}Count`])] as const),
    ),
  );
}
