/** Quotas as a table, for administrators and for users. */
import type { Quota, QuotaLimit } from "@cfs/api";
import { formatBytes, formatCount, formatDuration, shownText } from "@cfs/core";
import { ownerNames } from "../input/quota-values.ts";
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

/** `reply` is what --json prints instead of the table. */
export async function showQuotas(reply: object, quotas: readonly Quota[], ui: Ui): Promise<void> {
  const namesOf = (wanted: "user" | "group"): Promise<ReadonlyMap<number, string>> =>
    ownerNames(
      wanted,
      quotas.filter(({ kind }) => kind === wanted).map(({ id }) => id),
      ui.signal,
    );
  const [users, groups] = await Promise.all([namesOf("user"), namesOf("group")]);
  const titleOf = (quota: Quota): string => {
    const name = quota.kind === "directory" ? undefined : (quota.kind === "user" ? users : groups).get(quota.id);
    return name === undefined ? quotaName(quota) : `${quotaName(quota)} (${shownText(name)})`;
  };
  const columns = ["quota of", "used", "soft", "limit", "inodes", "soft", "limit", "state"];
  const rows = quotas.map((quota) => [
    titleOf(quota),
    ...cellsOf(quota.used?.bytes ?? 0, quota.bytes, formatBytes),
    ...cellsOf(quota.used?.inodes ?? 0, quota.inodes, formatCount),
    stateOf(quota),
  ]);
  ui.result(reply, () => ui.table(columns, rows));
}
