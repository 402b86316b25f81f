/**
 * What each call of an administrator has done, in the words and units of the commands. Pure.
 *
 * Invariant: a sentence names its fields one by one, so a key or a token never gets into it.
 */
import type { AdminService, QuotaTarget, TenantLimits, TierOptions } from "@cfs/api";
import { formatBytes, formatCount, formatDuration, shownMoment } from "@cfs/core";

type RequestOf<Name extends keyof AdminService> = ReturnType<AdminService[Name]["request"]["decode"]>;
type ReplyOf<Name extends keyof AdminService> = ReturnType<AdminService[Name]["reply"]["decode"]>;
/** It follows "an administrator has". */
type Sentence = (request: never, reply: never) => string;
type Part = string | false | undefined;

const time = (ms: number): string => (ms > 0 && ms < 1_000 ? `${ms} ms` : formatDuration(ms / 1000));
const rate = (bytes: number): string => `${formatBytes(bytes)}/s`;
const forced = (force: boolean): string => (force ? ", by force" : "");
/** An address can have a password or a token in it. */
const publicPart = (url: string): string => url.replace(/(?<=:\/\/)[^/]*@/, "").replace(/[?#].*/s, "");
const shared = (path: string): string => (path === "" ? "the shared directories" : path);
const locked = ({ path, snapshot }: RequestOf<"retentionHold">): string => (snapshot === "" ? path : `the snapshot ${snapshot}`);

/** Nothing for a value that stays as it was. */
function setting(name: string, value: number | undefined, format: (value: number) => string, zero = "none"): Part {
  return value !== undefined && `${name} ${value === 0 ? zero : format(value)}`;
}

function withParts(head: string, parts: readonly Part[]): string {
  const given = parts.filter((part) => typeof part === "string" && part !== "");
  return given.length === 0 ? head : `${head}: ${given.join(", ")}`;
}

function limitParts(limits: { readonly [Field in keyof TenantLimits]?: number | undefined } | null | undefined): Part[] {
  return [
    setting("rate", limits?.bytesPerSec, rate),
    setting("operations", limits?.opsPerSec, (count) => `${formatCount(count)}/s`),
    setting("weight", limits?.weight, formatCount, "as usual"),
    setting("latency target", limits?.latencyMs, time),
  ];
}

function quotaName(target: QuotaTarget | null | undefined): string {
  return target?.kind === "directory" ? target.path : `${target?.kind} ${target?.id}`;
}

function tierParts(options: TierOptions | null | undefined): Part[] {
  return [
    options?.mode !== undefined && `mode ${options.mode}`,
    setting("age", options?.ageMs, time, "0 s"),
    setting("interval", options?.intervalMs, time, "0 s"),
    setting("retention", options?.retentionMs, time, "0 s"),
    setting("upload limit", options?.uploadBytesPerSecond, rate),
    setting("download limit", options?.downloadBytesPerSecond, rate),
    setting("drills", options?.drillEveryMs, (ms) => `every ${time(ms)}`, "never"),
    setting("snapshot age", options?.snapshotAgeMs, time, "never"),
  ];
}

function tierText({ url, endpoint, isNewKey, isPaused, isTakeBack, options }: RequestOf<"tierSet">): string {
  const deeds = [
    isTakeBack === true && "taken the bucket back",
    isNewKey === true && "replaced the key of the S3 tier",
    isPaused !== undefined && `${isPaused ? "paused" : "resumed"} the S3 tier`,
  ].filter((deed) => deed !== false);
  const place = [url && `bucket ${publicPart(url)}`, endpoint && `endpoint ${publicPart(endpoint)}`];
  return withParts(deeds.join(" and ") || "set the S3 tier", [...place, ...tierParts(options)]);
}

function retentionText(request: RequestOf<"retentionSet">, { kind }: ReplyOf<"retentionSet">): string {
  const { keepMs, untilMs, afterMs, includesExisting } = request;
  const period = untilMs === 0 ? `for ${time(keepMs)}` : `until ${shownMoment(untilMs)}`;
  if (kind !== "directory") return `locked ${locked(request)} ${period}`;
  const wait = afterMs === 0 ? "" : `, ${time(afterMs)} after their last change`;
  return `set ${request.path} to lock ${includesExisting ? "all its" : "new"} files ${period}${wait}`;
}

const ofServers = {
  "add drive": ({ path, node }: RequestOf<"driveAdd">) => `added the drive ${path}${node === 0 ? "" : ` to server ${node}`}`,
  "remove drive": ({ driveId, force }: RequestOf<"driveRemove">) => `begun to remove the drive ${driveId}${forced(force)}`,
  "replace drive": ({ oldDriveId, newPath }: RequestOf<"driveReplace">) => `begun to replace the drive ${oldDriveId} by ${newPath}`,
  "rotate drive key": (_: unknown, { rotatedCount }: ReplyOf<"encryptionRotate">) => `given ${formatCount(rotatedCount)} drives a new key`,
  "encrypt drives": (_: unknown, reply: ReplyOf<"encryptionConvert"> | undefined) =>
    `encrypted ${formatBytes(reply?.doneBytes ?? 0)} of plain data`,
  "drain node": ({ number, undo }: RequestOf<"nodeDrain">) => `${undo ? "ended" : "begun"} the drain of server ${number}`,
  "remove node": ({ number, force }: RequestOf<"nodeRemove">) => `removed server ${number}${forced(force)}`,
  "start maintenance": ({ number, durationSec, force }: RequestOf<"maintenanceStart">) =>
    `put server ${number} into maintenance for ${formatDuration(durationSec)}${forced(force)}`,
  "stop maintenance": ({ number }: RequestOf<"maintenanceStop">) => `ended the maintenance of server ${number}`,
  "start worker": ({ name }: RequestOf<"workerStart">) => `started the worker ${name}`,
  rebalance: () => "asked for a rebalance",
  "reset index": ({ rebuild }: RequestOf<"indexReset">) => (rebuild ? "begun to rebuild the index" : "stopped the index"),
  "set tier": tierText,
  "remove tier": (_: unknown, reply: ReplyOf<"tierRemove"> | undefined) =>
    reply?.findings.length ? "tried to remove the S3 tier, but some data could not be fetched" : "removed the S3 tier",
};

const ofAccess = {
  "set rate": (request: RequestOf<"rateSet">) => withParts(`set the limits of ${request.client || "background work"}`, limitParts(request)),
  "create tenant": ({ name, path, limits }: RequestOf<"tenantCreate">) =>
    withParts(`given ${path} to the new tenant ${name}`, limitParts(limits)),
  "set tenant": ({ name, limits }: RequestOf<"tenantSet">) => withParts(`set the limits of the tenant ${name}`, limitParts(limits)),
  "remove tenant": ({ name }: RequestOf<"tenantRemove">) => `removed the tenant ${name}`,
  "create access key": ({ name, uid, gid, groups, tenant, isReadOnly }: RequestOf<"keyCreate">, { key }: ReplyOf<"keyCreate">) =>
    withParts(`created the access key ${key.accessKey}`, [
      name && `name ${name}`,
      `user ${uid}`,
      `groups ${[gid, ...groups].join(" ")}`,
      tenant && `tenant ${tenant}`,
      isReadOnly && "read only",
    ]),
  "revoke access key": ({ accessKey }: RequestOf<"keyRevoke">) => `revoked the access key ${accessKey}`,
};

const ofDirectories = {
  "set quota": ({ target, bytes, inodes, softBytes, softInodes, graceSec }: RequestOf<"quotaSet">) =>
    withParts(`set the quota of ${quotaName(target)}`, [
      setting("size", bytes?.value, formatBytes),
      setting("inodes", inodes?.value, formatCount),
      setting("soft size", softBytes?.value, formatBytes),
      setting("soft inodes", softInodes?.value, formatCount),
      setting("grace", graceSec?.value, formatDuration),
    ]),
  "remove quota": ({ target }: RequestOf<"quotaRemove">) => `removed the quota of ${quotaName(target)}`,
  "set trash": ({ path, keepMs }: RequestOf<"trashSet">) =>
    keepMs === 0 ? `turned the trash of ${path} off` : `set the trash of ${path} to keep files for ${time(keepMs)}`,
  "set retention": retentionText,
  "set legal hold": (request: RequestOf<"retentionHold">) => `put a legal hold on ${locked(request)}`,
  "release legal hold": (request: RequestOf<"retentionRelease">) => `released the legal hold of ${locked(request)}`,
  "remove retention default": ({ path }: RequestOf<"retentionRemove">) => `removed the retention default of ${path}`,
  "set reduction": ({ path, dedupe, compress, afterSec }: RequestOf<"reduceSet">) =>
    withParts(`set the reduction of ${path}`, [
      dedupe && `dedupe ${dedupe}`,
      compress && `compress ${compress}`,
      setting("after", afterSec, formatDuration, "0 s"),
    ]),
  "set cache": ({ path, ttlMs, sizeBytes }: RequestOf<"cacheSet">) =>
    withParts(`set the cache ${path}`, [setting("ttl", ttlMs, time), setting("size", sizeBytes, formatBytes)]),
  "remove cache": ({ path }: RequestOf<"cacheRemove">) => `made the cache ${path} an ordinary directory`,
  "set schedule": ({ path, everyMs, keepCount, keepDailyCount }: RequestOf<"scheduleSet">) =>
    withParts(`set the snapshot schedule of ${path}`, [
      `every ${time(everyMs)}`,
      `keep ${formatCount(keepCount)}`,
      keepDailyCount > 0 && `keep ${formatCount(keepDailyCount)} daily ones`,
    ]),
  "remove schedule": ({ path }: RequestOf<"scheduleRemove">) => `removed the snapshot schedule of ${path}`,
  "restore settings": ({ name }: RequestOf<"snapshotRestoreSettings">) =>
    `given the directories of the snapshot ${name} their settings again`,
  "set feed": ({ keepMs, eventsMax, turnOff }: RequestOf<"feedSet">) =>
    turnOff
      ? "turned the feed off"
      : withParts("set the feed", [
          keepMs > 0 && `keep events for ${time(keepMs)}`,
          eventsMax > 0 && `${formatCount(eventsMax)} events at most`,
        ]),
  "add webhook": ({ name, url, path }: RequestOf<"webhookAdd">) =>
    `added the webhook ${name}, which sends changes in ${path} to ${publicPart(url)}`,
  "remove webhook": ({ name }: RequestOf<"webhookRemove">) => `removed the webhook ${name}`,
};

function linkParts({
  addresses,
  conduit = "",
  listen = "",
}: Pick<RequestOf<"siteSet">, "addresses"> & Partial<Record<"conduit" | "listen", string>>): Part[] {
  return [listen && `listen on ${listen}`, addresses.length > 0 && `reached at ${addresses.join(" ")}`, conduit && `conduit ${conduit}`];
}

const ofSites = {
  "create site token": (request: RequestOf<"siteToken">) =>
    withParts(`invited another site to ${request.path}`, [request.isOneWay && "one way", ...linkParts(request)]),
  "add site": (request: RequestOf<"siteAdd">) =>
    withParts(`begun to replicate ${request.path} with another site`, [
      request.isOneWay && "one way",
      request.isMerged && "merged with its files",
      setting("bandwidth", request.bytesPerSec || undefined, rate),
      ...linkParts(request),
    ]),
  "set site": (request: RequestOf<"siteSet">) =>
    withParts(`set the replication of ${shared(request.path)}`, [
      setting("bandwidth limit", request.bytesPerSec, rate),
      request.role && `role ${request.role}`,
      ...linkParts(request),
    ]),
  "promote site": ({ path }: RequestOf<"sitePromote">) => `let ${shared(path)} take writes on this site`,
  "rotate site keys": ({ path }: RequestOf<"siteRotate">) => `asked for new keys for ${shared(path)}`,
  "remove site": ({ path }: RequestOf<"siteRemove">) => `ended the replication of ${shared(path)}`,
  "pause site": ({ path }: RequestOf<"sitePause">) => `paused the replication of ${shared(path)}`,
  "resume site": ({ path }: RequestOf<"siteResume">) => `resumed the replication of ${shared(path)}`,
  "resolve conflict": ({ id, keep }: RequestOf<"siteResolve">) =>
    `resolved the conflict ${id} with the version of ${keep === "mine" ? "this" : "the other"} site`,
};

/** By the name that the call has in the audit log. */
export const sentenceByDeed: ReadonlyMap<string, Sentence> = new Map(
  Object.entries({ ...ofServers, ...ofAccess, ...ofDirectories, ...ofSites }),
);
