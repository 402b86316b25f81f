/** The metrics of dedupe and compression. Only the coordinator has the savings. */
import type { Ports } from "@cfs/engine";
import type { MetricSet } from "@cfs/metrics";

export function addReduceMetrics(
  set: MetricSet,
  { work: { deduper }, recompressor, savings, shards }: Ports<"shards" | "work" | "recompressor" | "savings">,
): void {
  set.counter("cfs_dedupe_examined_bytes_total", "File data in which copies were looked for", () => deduper.bytesExamined);
  set.counter("cfs_dedupe_shared_bytes_total", "File data for which a copy was found", () => deduper.bytesShared);
  set.gauge("cfs_dedupe_waiting_bytes", "File data that waits for the deduper", () => deduper.waitingBytes);
  set.counter("cfs_recompressed_bytes_total", "File data that was stored again with zstd", () => recompressor.bytesMoved);
  if (!shards.team.isCoordinator) return;
  set.gauge("cfs_reduce_logical_bytes", "File data before dedupe and compression", () => savings.latest?.logicalBytes ?? 0);
  set.gauge("cfs_reduce_stored_bytes", "The same after them, before parity", () => savings.latest?.storedBytes ?? 0);
  set.gauge("cfs_reduce_saved_bytes", "What each step saves", () =>
    (["dedupe", "compression", "delta"] as const).map((step) => [{ step }, savings.latest?.[`${step}SavedBytes`] ?? 0]),
  );
}
