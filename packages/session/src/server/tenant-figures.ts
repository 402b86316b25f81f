/** What a tenant learns of space: its own usage, and how much it may still use. */
import type { Amount, Limit, Measure, QuotaReport } from "@cfs/namespace";
import type { Space } from "./ports.ts";

const blockBytes = 4096;

/** In the order of FileSystemStatistics. The mount narrows them to the quotas. */
export function tenantStatistics(own: Amount, space: Pick<Space, "availableBytes" | "restingBytes">): number[] {
  const availableBytes = space.restingBytes ?? space.availableBytes;
  const [blocksFree, inodesFree] = [Math.floor(availableBytes / blockBytes), Math.floor(availableBytes / 1024)];
  return [blockBytes, Math.ceil(own.bytes / blockBytes) + blocksFree, blocksFree, blocksFree, own.inodes + inodesFree, inodesFree, 255];
}

/** A quota around the tenant, with the same room left, as if it had no other users. */
export function ownShareOf(report: QuotaReport, own: Amount): QuotaReport {
  const limitOf = (measure: Measure): Limit => {
    const { hard, soft, overSinceSec } = report[measure];
    // 0 means no limit.
    const lowered = (limit: number): number => (limit === 0 ? 0 : Math.max(1, own[measure] + Math.max(0, limit - report.used[measure])));
    return { hard: lowered(hard), soft: lowered(soft), overSinceSec };
  };
  return { ...report, used: own, bytes: limitOf("bytes"), inodes: limitOf("inodes") };
}
