/** The status of an S3 tier, for people. */
import type { TierStatus } from "@cfs/api";
import { formatBytes, formatDuration, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

const span = (milliseconds: number): string => (milliseconds < 1000 ? `${milliseconds} ms` : formatDuration(milliseconds / 1000));
const moment = (timeMs: number): string => new Date(timeMs).toISOString();
const rate = (bytesPerSecond: number): string => (bytesPerSecond === 0 ? "no limit" : `at most ${formatBytes(bytesPerSecond)}/s`);

export function lagText({ state, safeMs, lagMs, atRiskBytes }: TierStatus): string {
  if (state === "reading") return "changes of a copy do not go to the bucket";
  return `${safeMs === 0 ? "no complete set is known yet" : `${Math.ceil(lagMs / 1000)} s behind`}, ${formatBytes(atRiskBytes)} at risk`;
}

/** A server of an earlier release sends no age. */
function snapshotsText({ options: { snapshotAgeMs }, snapshotBucketOnlyBytes }: TierStatus): string {
  const rule = snapshotAgeMs > 0 ? `their data leaves the drives after ${span(snapshotAgeMs)}` : "their age does not count";
  return `${formatBytes(snapshotBucketOnlyBytes)} only in the bucket; ${rule}`;
}

export function printTier(tier: TierStatus | null, ui: Ui): void {
  if (tier === null) return ui.print("this file system has no S3 tier; see: cfs admin tier set --help");
  const { options } = tier;
  ui.print(`tier ${tier.url}${tier.endpoint === "" ? "" : ` at ${tier.endpoint}`}  ${tier.state}`);
  for (const warning of tier.warnings) ui.print(`${ui.paint("yellow", "!")} ${shownText(warning)}`);
  const drill = tier.drillMs === 0 ? "none yet" : `${tier.drillProblems === 0 ? "passed" : "failed"} at ${moment(tier.drillMs)}`;
  const oldest = tier.setCount === 0 ? "" : ` since ${moment(tier.oldestSetMs)}`;
  ui.table(
    ["", ""],
    [
      [
        "mode",
        options.mode === "cache"
          ? "cache: all data goes to the bucket"
          : `tiered: data goes to the bucket after ${span(options.ageMs)} without use`,
      ],
      ["lag", lagText(tier)],
      [
        "data",
        `${formatBytes(tier.drivesOnlyBytes)} only on the drives, ${formatBytes(tier.bothBytes)} in both places, ${formatBytes(tier.bucketOnlyBytes)} only in the bucket`,
      ],
      ["snapshots", snapshotsText(tier)],
      ["drives", `${Math.round(tier.fullness * 100)} % of their space for file data is taken; eviction begins at 80 %`],
      [
        "bucket",
        tier.bucketBytes === 0
          ? "not counted yet"
          : `${formatBytes(tier.bucketBytes)} at the last count; ${formatBytes(tier.garbageBytes)} of it go when older sets expire`,
      ],
      ["sets", `${tier.setCount}${oldest}; one every ${span(options.intervalMs)}, kept for ${span(options.retentionMs)}`],
      ["upload", `${formatBytes(tier.uploadedBytes)}, ${rate(options.uploadBytesPerSecond)}`],
      ["download", `${formatBytes(tier.downloadedBytes)}, ${rate(options.downloadBytesPerSecond)}`],
      ["drill", `${drill}${options.drillEveryMs === 0 ? "" : `; one every ${span(options.drillEveryMs)}`}`],
    ],
  );
}
