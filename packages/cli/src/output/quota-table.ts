/** Quotas as a table, for administrators and for users. */
import type { Quota, QuotaLimit } from "@cfs/api";
import { formatBytes, formatCount, formatDuration, shownText } from "@cfs/core";
import type { Ui } from "./output.ts";

export function quotaName({ kind, id, path }: Quota): string {
  return kind === "directory" ? shownText(path) : `${kind} ${id}`;
}

function stateOf({ state, isCounted, bytes, inodes, graceSec }: Quota): string {
  if (state === "full") return "full";
  if (state === "ok") return isCounted ? "ok" : "counting";
  const nowSec = Date.now() / 1000;
  const sinceSec = Math.min(...[bytes, inodes].map((limit) => (limit?.overSinceSec ?? 0) || nowSec));
  return `above soft, ${formatDuration(Math.max(0, Math.round(sinceSec + graceSec - nowSec)))} left`;
}

function cellsOf(used: number, limit: QuotaLimit | null | undefined, format: (value: number) => string): string[] {
  return [format(used), ...[limit?.soft ?? 0, limit?.hard ?? 0].map((value) => (value === 0 ? "-" : format(value)))];
}

export function printQuotas(quotas: readonly Quota[], ui: Ui): void {
  const columns = ["quota of", "used", "soft", "limit", "inodes", "soft", "limit", "state"].map((title) => ({ title }));
  const rows = quotas.map((quota) => [
    quotaName(quota),
    ...cellsOf(quota.used?.bytes ?? 0, quota.bytes, formatBytes),
    ...cellsOf(quota.used?.inodes ?? 0, quota.inodes, formatCount),
    stateOf(quota),
  ]);
  ui.table(columns, rows);
}
