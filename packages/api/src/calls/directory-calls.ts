/** The definitions of the admin calls about the settings of directories, and about snapshots. */
import { formatBytes, formatCount, formatDuration, shownMoment } from "@cfs/core";
import type { QuotaTarget, RetentionHoldRequest, RetentionInfo, RetentionSetRequest } from "../generated/messages.ts";
import { quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { setting, time, withParts } from "./sentence.ts";

const locked = ({ path, snapshot }: RetentionHoldRequest): string => (snapshot === "" ? path : `the snapshot ${snapshot}`);

function quotaName(target: QuotaTarget | null | undefined): string {
  return target?.kind === "directory" ? target.path : `${target?.kind} ${target?.id}`;
}

function retentionText(request: RetentionSetRequest, { kind }: RetentionInfo): string {
  const { keepMs, untilMs, afterMs, includesExisting } = request;
  const period = untilMs === 0 ? `for ${time(keepMs)}` : `until ${shownMoment(untilMs)}`;
  if (kind !== "directory") return `locked ${locked(request)} ${period}`;
  const wait = afterMs === 0 ? "" : `, ${time(afterMs)} after their last change`;
  return `set ${request.path} to lock ${includesExisting ? "all its" : "new"} files ${period}${wait}`;
}

const atPath = { pathOf: ({ path }: { readonly path: string }): string => path };

export const directoryCalls: CallsAbout<
  "policy" | "trash" | "quota" | "retention" | "reduce" | "cache" | "snapshot" | "schedule" | "tree"
> = {
  policySet: {
    role: "admin",
    isInDashboard: true,
    isRepeatable: true,
    managed: { ...atPath, demands: () => ({ mayShorten: false }) },
    audit: "set policy",
    event: ({ path, set, unset }) => withParts(`set the policy of ${path}`, [...set, ...unset.map((name) => `no ${name}`)]),
  },
  policyPlan: { role: "admin", isInDashboard: true, isRepeatable: true, audit: null },
  policyShow: { role: "admin", isInDashboard: true, ...reading, managed: atPath },
  policyList: { role: "admin", ...reading, isInDashboard: true },
  trashSet: {
    role: "admin",
    isRepeatable: true,
    audit: "set trash",
    event: ({ path, keepMs }) =>
      keepMs === 0 ? `turned the trash of ${path} off` : `set the trash of ${path} to keep files for ${time(keepMs)}`,
  },
  trashShow: { role: "admin", ...reading, isInDashboard: true, timeoutMs: quickMs },
  quotaSet: {
    role: "admin",
    isRepeatable: true,
    audit: "set quota",
    event: ({ target, bytes, inodes, softBytes, softInodes, graceSec }) =>
      withParts(`set the quota of ${quotaName(target)}`, [
        setting("size", bytes?.value, formatBytes),
        setting("inodes", inodes?.value, formatCount),
        setting("soft size", softBytes?.value, formatBytes),
        setting("soft inodes", softInodes?.value, formatCount),
        setting("grace", graceSec?.value, formatDuration),
      ]),
  },
  quotaList: {
    role: "admin",
    ...reading,
    isInDashboard: true,
    managed: {
      pathOf: ({ target }) => (target ? (target.kind === "directory" ? target.path : "the quota of a user or group") : null),
      shown: (reply, isManaged) => ({ ...reply, quotas: reply.quotas.filter(({ kind, path }) => kind === "directory" && isManaged(path)) }),
    },
  },
  quotaRemove: { role: "admin", audit: "remove quota", event: ({ target }) => `removed the quota of ${quotaName(target)}` },
  retentionSet: { role: "admin", audit: "set retention", event: retentionText },
  retentionHold: { role: "admin", audit: "set legal hold", event: (request) => `put a legal hold on ${locked(request)}` },
  retentionRelease: { role: "admin", audit: "release legal hold", event: (request) => `released the legal hold of ${locked(request)}` },
  retentionRemove: { role: "admin", audit: "remove retention default", event: ({ path }) => `removed the retention default of ${path}` },
  retentionShow: { role: "admin", ...reading },
  retentionList: { role: "admin", ...reading, isInDashboard: true, timeoutMs: quickMs },
  reduceSet: {
    role: "admin",
    isRepeatable: true,
    audit: "set reduction",
    event: ({ path, dedupe, compress, afterSec }) =>
      withParts(`set the reduction of ${path}`, [
        dedupe && `dedupe ${dedupe}`,
        compress && `compress ${compress}`,
        setting("after", afterSec, formatDuration, "0 s"),
      ]),
  },
  reduceList: { role: "admin", ...reading, isInDashboard: true },
  reduceStatus: { role: "admin", ...reading },
  cacheSet: {
    role: "admin",
    isRepeatable: true,
    audit: "set cache",
    event: ({ path, ttlMs, sizeBytes }) =>
      withParts(`set the cache ${path}`, [setting("ttl", ttlMs, time), setting("size", sizeBytes, formatBytes)]),
  },
  cacheRemove: { role: "admin", audit: "remove cache", event: ({ path }) => `made the cache ${path} an ordinary directory` },
  cacheList: { role: "admin", ...reading, isInDashboard: true, timeoutMs: quickMs },
  treeDiscard: { role: "admin", managed: atPath, audit: "discard directory", event: ({ path }) => `discarded ${path}` },
  snapshotCreate: { role: "admin", isInDashboard: true, isResumable: true, managed: atPath, audit: "create snapshot", event: null },
  snapshotList: {
    role: "admin",
    ...reading,
    isInDashboard: true,
    timeoutMs: ({ waitMs }) => quickMs + waitMs,
    managed: {
      pathOf: () => null,
      shown(reply, isManaged) {
        const snapshots = reply.snapshots.filter(({ path }) => isManaged(path));
        return { ...reply, snapshots, heldBytes: snapshots.reduce((sum, { ownBytes }) => sum + ownBytes, 0) };
      },
    },
  },
  snapshotDelete: {
    role: "admin",
    isInDashboard: true,
    isResumable: true,
    managed: { pathOf: () => null, demands: (below) => ({ below }) },
    audit: "delete snapshot",
    event: null,
  },
  snapshotRestoreSettings: {
    role: "admin",
    audit: "restore settings",
    event: ({ name }) => `given the directories of the snapshot ${name} their settings again`,
  },
  snapshotDiff: { role: "admin", audit: null },
  scheduleSet: {
    role: "admin",
    isInDashboard: true,
    isRepeatable: true,
    audit: "set schedule",
    event: ({ path, everyMs, keepCount, keepDailyCount }) =>
      withParts(`set the snapshot schedule of ${path}`, [
        `every ${time(everyMs)}`,
        `keep ${formatCount(keepCount)}`,
        keepDailyCount > 0 && `keep ${formatCount(keepDailyCount)} daily ones`,
      ]),
  },
  scheduleList: { role: "admin", ...reading, isInDashboard: true, timeoutMs: quickMs },
  scheduleRemove: {
    role: "admin",
    isInDashboard: true,
    audit: "remove schedule",
    event: ({ path }) => `removed the snapshot schedule of ${path}`,
  },
};
