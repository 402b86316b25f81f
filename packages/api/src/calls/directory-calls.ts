/** The definitions of the admin calls about the settings of directories, and about snapshots. */
import { formatBytes, formatCount, formatDuration, shownMoment } from "@cfs/core";
import type { QuotaTarget, RetentionHoldRequest, RetentionInfo, RetentionSetRequest } from "../generated/messages.ts";
import { inTenant, quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { setting, time, withParts } from "./sentence.ts";
import { hidden, viewedSnapshot, withoutPath } from "./hidden-names.ts";
import { scopedQuotas, scopedSnapshots, scopedTrash } from "./scoped-replies.ts";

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

const by = ["manager", "tenant-admin"] as const;
const atPath = { ...inTenant, by };
const ofTenant = { ...inTenant, pathOf: (): null => null };
const quotaPath = (target: QuotaTarget | null | undefined): string =>
  target?.kind === "directory" ? target.path : "the quota of a user or group";

export const directoryCalls: CallsAbout<
  "policy" | "trash" | "quota" | "retention" | "reduce" | "cache" | "snapshot" | "schedule" | "tree"
> = {
  policySet: {
    role: "operator",
    isInDashboard: true,
    isRepeatable: true,
    managed: { ...atPath, hasEscapes: true, demands: () => ({ mayShorten: false }) },
    audit: "set policy",
    event: ({ path, set, unset }) => withParts(`set the policy of ${path}`, [...set, ...unset.map((name) => `no ${name}`)]),
  },
  policyPlan: {
    role: "operator",
    managed: { ...inTenant, hasEscapes: true, pathOf: ({ wishes }) => wishes.map(({ path }) => path) },
    isInDashboard: true,
    isRepeatable: true,
    audit: null,
  },
  policyShow: { role: "operator", isInDashboard: true, ...reading, managed: { ...atPath, hasEscapes: true } },
  policyList: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, directories: reply.directories.map(withoutPath) }),
    managed: {
      ...ofTenant,
      hasEscapes: true,
      shown: (reply, { has }) => ({ ...reply, directories: reply.directories.filter(({ path }) => has(path)) }),
    },
    ...reading,
    isInDashboard: true,
  },
  trashSet: {
    role: "operator",
    managed: { ...inTenant, shown: scopedTrash },
    isRepeatable: true,
    audit: "set trash",
    event: ({ path, keepMs }) =>
      keepMs === 0 ? `turned the trash of ${path} off` : `set the trash of ${path} to keep files for ${time(keepMs)}`,
  },
  trashShow: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, directories: reply.directories.map(withoutPath) }),
    managed: { ...ofTenant, shown: scopedTrash },
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  quotaSet: {
    role: "operator",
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
    role: "viewer",
    needsOperator: ({ target }) => target?.kind === "directory" && "ask about a path",
    viewed: (reply) => ({ ...reply, quotas: reply.quotas.map(withoutPath) }),
    ...reading,
    isInDashboard: true,
    managed: {
      by,
      pathOf: ({ target }) => (target ? quotaPath(target) : null),
      shown: scopedQuotas,
    },
  },
  quotaRemove: { role: "operator", audit: "remove quota", event: ({ target }) => `removed the quota of ${quotaName(target)}` },
  retentionSet: { role: "admin", audit: "set retention", event: retentionText },
  retentionHold: { role: "admin", audit: "set legal hold", event: (request) => `put a legal hold on ${locked(request)}` },
  retentionRelease: { role: "admin", audit: "release legal hold", event: (request) => `released the legal hold of ${locked(request)}` },
  retentionRemove: { role: "admin", audit: "remove retention default", event: ({ path }) => `removed the retention default of ${path}` },
  retentionShow: { role: "operator", ...reading },
  retentionList: {
    role: "viewer",
    viewed: (reply) => ({
      ...reply,
      defaults: reply.defaults.map(withoutPath),
      snapshots: reply.snapshots.map((one) => ({ ...withoutPath(one), snapshot: hidden(one.snapshot), rule: null })),
    }),
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  reduceSet: {
    role: "operator",
    isRepeatable: true,
    audit: "set reduction",
    event: ({ path, dedupe, compress, afterSec }) =>
      withParts(`set the reduction of ${path}`, [
        dedupe && `dedupe ${dedupe}`,
        compress && `compress ${compress}`,
        setting("after", afterSec, formatDuration, "0 s"),
      ]),
  },
  reduceList: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, directories: reply.directories.map(withoutPath) }),
    ...reading,
    isInDashboard: true,
  },
  reduceStatus: { role: "operator", ...reading },
  cacheSet: {
    role: "operator",
    isRepeatable: true,
    audit: "set cache",
    event: ({ path, ttlMs, sizeBytes }) =>
      withParts(`set the cache ${path}`, [setting("ttl", ttlMs, time), setting("size", sizeBytes, formatBytes)]),
  },
  cacheRemove: { role: "admin", audit: "remove cache", event: ({ path }) => `made the cache ${path} an ordinary directory` },
  cacheList: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, caches: reply.caches.map(withoutPath) }),
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  treeDiscard: {
    role: "admin",
    managed: { ...atPath, by: ["manager"] },
    audit: "discard directory",
    event: ({ path }) => `discarded ${path}`,
  },
  snapshotCreate: { role: "operator", isInDashboard: true, isResumable: true, managed: atPath, audit: "create snapshot", event: null },
  snapshotList: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, snapshots: reply.snapshots.map(viewedSnapshot) }),
    ...reading,
    isInDashboard: true,
    timeoutMs: ({ waitMs }) => quickMs + waitMs,
    managed: { by, pathOf: () => null, shown: scopedSnapshots },
  },
  snapshotDelete: {
    role: "admin",
    isInDashboard: true,
    isResumable: true,
    managed: {
      by,
      pathOf: () => null,
      snapshotsOf: ({ name }) => [name],
      demands: ({ path, tenant }) => (tenant === null ? { below: path } : {}),
    },
    audit: "delete snapshot",
    event: null,
  },
  // It gives tenants and retention to whatever has their old paths. A restore job does not call it.
  snapshotRestoreSettings: {
    role: "admin",
    audit: "restore settings",
    event: ({ name }) => `given the directories of the snapshot ${name} their settings again`,
  },
  snapshotDiff: { role: "operator", managed: { ...ofTenant, snapshotsOf: ({ from, to }) => [from, to] }, audit: null },
  scheduleSet: {
    role: "operator",
    managed: inTenant,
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
  scheduleList: {
    role: "viewer",
    viewed: ({ schedules }) => ({ schedules: schedules.map((one) => ({ ...withoutPath(one), failure: hidden(one.failure) })) }),
    // The handler leaves out those of others, because two paths can be shown alike.
    managed: ofTenant,
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  scheduleRemove: {
    role: "admin",
    managed: inTenant,
    isInDashboard: true,
    audit: "remove schedule",
    event: ({ path }) => `removed the snapshot schedule of ${path}`,
  },
};
