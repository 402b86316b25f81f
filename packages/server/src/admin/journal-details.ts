/** The journal of this server, as its status shows it. */
import type { Ports } from "@cfs/engine";
import type { NodeDetails } from "./details.ts";

export function journalDetails({ log, overview }: Ports<"log" | "overview">): NodeDetails["journal"] {
  const files = log.files();
  let bytes = 0;
  for (const { sizeBytes, driveIds } of files) bytes += sizeBytes * driveIds.length;
  const { pendingBytes } = log.statistics.journal;
  return {
    appliedIndex: overview.counts.appliedIndex,
    pendingBytes,
    files: files.length,
    bytes,
    copies: files.at(-1)?.driveIds.length ?? 0,
  };
}
