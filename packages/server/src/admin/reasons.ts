/**
 * Each kind of reason that the verdict can have: how bad it is, what to run next, the page with its
 * cure, and what the history says when it is over. docs/operating/health.md has the same list.
 */
import type { Client, Disk, Drive, Reason, SpaceSample } from "@cfs/api";
import { collectorCommand, diskSuffix } from "@cfs/api/disk-texts";
import type { DrainDetails } from "@cfs/cluster";
import { mountName } from "@cfs/core";
import { driveName } from "@cfs/drives";

export interface NamedDrive extends Pick<Drive, "driveId" | "node" | "path" | "device"> {
  /** With a raw device, those below that. */
  readonly disks?: readonly Disk[];
}

/** What the end of a state is told from. */
export interface Scene {
  readonly servers: readonly { readonly number: number; readonly isUp: boolean }[];
  readonly drives: readonly (NamedDrive & Pick<Drive, "state">)[];
  readonly leftDrives?: readonly NamedDrive[];
  readonly drains: readonly DrainDetails[];
  readonly mounts: readonly Pick<Client, "clientId" | "host" | "mountpoint" | "isSuspended">[];
}

/** What the coordinator sees. */
export interface Sight {
  readonly reasons: readonly Reason[];
  readonly scene: Scene;
  /** The census knows the drives as they are. */
  readonly isCurrent: boolean;
  readonly space: Omit<SpaceSample, "timeMs">;
}

// prettier-ignore
export type ReasonCode =
  | "voters-wait" | "logs-contradict"
  | "no-majority" | "shards-dark" | "server-stopped" | "drives-silent" | "data-unreadable" | "no-drive" | "space-full" | "reserve-used"
  | "repair-failed" | "state-damaged" | "no-coordinator" | "server-down" | "server-behind" | "server-silent" | "drive-lost"
  | "server-loses-packets"
  | "drive-suspect" | "drive-full" | "space-low" | "data-degraded" | "data-at-risk" | "no-spare-server" | "no-redundancy"
  | "scrub-overdue" | "domain-down" | "drive-failing" | "drive-hot" | "drive-worn" | "drive-retired" | "disks-unwatched"
  | "drive-degrading" | "replica-differs" | "numbers-low" | "writers-wait"
  | "time-jumped" | "clock-wrong" | "notice-fails" | "notices-not-restored"
  | "setting-unmet" | "class-full" | "moving" | "move-blocked" | "auto-saves" | "safety-or-space" | "space-unmatched"
  | "not-checked" | "repair-waits" | "no-place" | "state-copies" | "no-issuer" | "worker-stopped" | "worker-stuck" | "tier" | "schedule"
  | "lock-overdue" | "cache-too-large" | "discard-waits" | "tenant-full" | "tenant-no-quota" | "partly-encrypted"
  | "server-overloaded" | "mixed-releases" | "in-epochs" | "upgrade-unfinished" | "upgrade-held"
  | "site-stopped" | "site-lag" | "site-conflicts" | "site-skew" | "site-paused" | "server-maintenance"
  | "healing" | "server-draining" | "server-drained" | "drive-draining" | "drive-slow" | "mount-detour" | "mount-silent"
  | "one-parity" | "reencoding" | "reencoding-waits" | "votes-in-one-domain" | "slow-io" | "latency-missed" | "quota-full" | "quota-soft"
  | "key-locked" | "disk-shared" | "origin-fails" | "origin-conflicts";

/** With one of these, a server that judges by itself says that nobody serves. */
export const outageCodes: readonly ReasonCode[] = ["voters-wait", "logs-contradict", "no-majority", "no-coordinator"];

interface Story {
  /** The history waits for so long before it believes a change. */
  readonly holdMs: number;
  /** Null while the reason is only hidden by another one. */
  readonly end: (subject: string, scene: Scene) => string | null;
  /** Whether `other` is worse and takes the place of this reason, so that the state is not over. */
  readonly isReplacedBy?: (other: Reason, subject: string) => boolean;
}

interface Kind {
  readonly level: Reason["level"];
  readonly page: string;
  readonly command: string;
  /** Absent where the history would only repeat another event. */
  readonly story?: Story;
}

const lasting = (text: string): Story => ({ holdMs: 10_000, end: (subject) => text.replace("%", () => subject) });
const sudden = (end: Story["end"] | string): Story => ({ holdMs: 0, end: typeof end === "string" ? lasting(end).end : end });

function unless(story: Story, ...worse: readonly ReasonCode[]): Story {
  return { ...story, isReplacedBy: ({ code }) => worse.includes(code as ReasonCode) };
}

function unlessDown(story: Story): Story {
  return { ...story, isReplacedBy: (other, subject) => other.code === "server-down" && other.subject === subject };
}

/** A rack or a zone has hosts, and a host has servers. */
const sizeOf = (unit: string): number => (unit === "server" ? 0 : unit === "host" ? 1 : 2);

const atRisk: Story = {
  ...lasting("the loss of one % would lose no data any more"),
  isReplacedBy: (other, unit) =>
    other.code === "data-unreadable" || (other.code === "data-at-risk" && sizeOf(other.subject) < sizeOf(unit)),
};

function serverEnd(subject: string, { servers }: Scene): string | null {
  const server = servers.find(({ number }) => String(number) === subject);
  if (server === undefined) return `server ${subject} was given up`;
  return server.isUp ? `server ${subject} is back` : null;
}

function driveEnd(what: string, ...states: readonly Drive["state"][]): Story["end"] {
  return (subject, { drives, leftDrives }) => {
    const drive = drives.find(({ driveId }) => driveId === subject);
    const disk = diskSuffix((drive ?? leftDrives?.find(({ driveId }) => driveId === subject))?.disks);
    if (drive === undefined) return `drive ${subject.slice(0, 8)} has left the cluster${disk}`;
    return ["DRIVE_ONLINE", ...states].includes(drive.state) ? `${driveName(drive, drives)} ${what}${disk}` : null;
  };
}

function drainEnd(subject: string, { drains }: Scene): string {
  const isSafe = drains.some((drain) => String(drain.node) === subject && drain.isSafe);
  return isSafe ? `server ${subject} is drained` : `the drain of server ${subject} has ended`;
}

function mountEnd(subject: string, { mounts }: Scene): string | null {
  const mount = mounts.find(({ clientId }) => clientId === subject);
  if (mount === undefined) return `the silent mount ${subject.slice(0, 8)} is gone`;
  return mount.isSuspended ? null : `the mount ${mountName(mount)} is back`;
}

const [nodes, drives, add, scrub] = ["cfs admin node list", "cfs admin drive list", "cfs admin drive add DIR", "cfs admin scrub"];
const [down, mayFail, out] = ["servers.md#a-server-is-down", "servers.md#what-may-fail", "servers.md#take-a-server-out"];
const [fails, full, check] = ["drives.md#when-a-drive-fails", "drives.md#full-drives", "drives.md#check-the-data"];
const codes = "space.md#what-the-status-says";
const [announces, disks] = ["disks.md#when-a-disk-warns", "cfs admin drive list --long"];
const redundancy = "drives.md#redundancy";

const kinds: Readonly<Record<ReasonCode, Kind>> = {
  "no-majority": { level: "critical", page: down, command: nodes, story: { ...lasting("server % reaches a majority again"), holdMs: 2_000 } },
  "shards-dark": { level: "critical", page: "servers.md#some-directories-wait", command: nodes, story: sudden("all shards work again") },
  "voters-wait": { level: "critical", page: "servers.md#after-a-power-cut", command: nodes, story: sudden("no shard waits for a server that is away any more") },
  "logs-contradict": { level: "critical", page: "disasters.md#journals-contradict-each-other", command: nodes, story: sudden("no journals contradict each other any more") },
  "server-stopped": { level: "critical", page: down, command: "cfs doctor" },
  "drives-silent": { level: "critical", page: fails, command: "dmesg", story: sudden("the drives answer again") },
  "data-unreadable": { level: "critical", page: fails, command: drives, story: { ...lasting("all file data can be read again"), holdMs: 2_000 } },
  "no-drive": { level: "critical", page: fails, command: drives, story: lasting("drives take new data again") },
  "space-full": { level: "critical", page: full, command: add, story: { ...lasting("the drives have space again"), holdMs: 2_000 } },
  "reserve-used": { level: "critical", page: full, command: drives, story: lasting("% has its reserve again") },
  "repair-failed": { level: "critical", page: check, command: scrub, story: lasting("the damaged file data is repaired or deleted") },
  "state-damaged": { level: "critical", page: check, command: "cfs fsck --repair", story: lasting("no contradiction in the state is known any more") },
  "replica-differs": { level: "critical", page: "servers.md#the-metadata-of-a-server-differs", command: scrub, story: sudden("no metadata of server % is known to differ any more") },
  "no-coordinator": { level: "warning", page: down, command: nodes },
  "server-down": { level: "warning", page: down, command: nodes, story: sudden(serverEnd) },
  "domain-down": { level: "warning", page: down, command: nodes },
  "server-behind": { level: "warning", page: down, command: nodes },
  "server-loses-packets": { level: "warning", page: "servers.md#a-server-is-half-dead", command: "ip link", story: unlessDown(sudden("server % does not lose large packets any more")) },
  "server-overloaded": { level: "warning", page: "servers.md#an-overloaded-server", command: "cfs top", story: unlessDown(sudden("server % is not overloaded any more")) },
  "upgrade-unfinished": { level: "warning", page: "upgrade.md#who-runs-which-release", command: nodes },
  "mixed-releases": { level: "note", page: "upgrade.md#who-runs-which-release", command: nodes },
  "upgrade-held": { level: "note", page: "upgrade.md#the-hold", command: "cfs admin upgrade show", story: lasting("the upgrade is no longer held") },
  "in-epochs": { level: "note", page: "servers.md#a-fail-over-pauses-old-mounts", command: "" },
  "server-silent": { level: "warning", page: fails, command: "dmesg", story: unlessDown(lasting("the drives of server % do not hang any more")) },
  "drive-lost": { level: "warning", page: fails, command: drives, story: sudden(driveEnd("works again", "DRIVE_SUSPECT")) },
  "drive-suspect": { level: "warning", page: fails, command: drives, story: sudden(driveEnd("is not suspect any more")) },
  "drive-failing": { level: "warning", page: announces, command: disks, story: sudden(driveEnd("has no failing disk any more", "DRIVE_SUSPECT")) },
  "drive-hot": { level: "warning", page: announces, command: disks, story: sudden(driveEnd("has no hot disk any more", "DRIVE_SUSPECT")) },
  "disks-unwatched": { level: "warning", page: "disks.md#when-the-collector-stops", command: collectorCommand, story: sudden("the disks are checked again, or their check was switched off") },
  "drive-degrading": { level: "warning", page: announces, command: disks, story: { ...sudden(driveEnd("has no degrading disk any more", "DRIVE_SUSPECT")), isReplacedBy: (other, subject) => other.code === "drive-failing" && other.subject === subject } },
  "drive-worn": { level: "note", page: announces, command: disks },
  "drive-retired": { level: "note", page: "disks.md#find-the-disk", command: disks },
  "drive-full": { level: "warning", page: "servers.md#full-servers", command: drives },
  "space-low": { level: "warning", page: full, command: add, story: unless(lasting("the drives are not nearly full any more"), "space-full") },
  "data-degraded": { level: "warning", page: fails, command: drives, story: unless(lasting("no file data lacks redundancy any more"), "data-unreadable") },
  "data-at-risk": { level: "warning", page: mayFail, command: nodes, story: atRisk },
  "no-spare-server": { level: "warning", page: mayFail, command: nodes },
  "no-redundancy": { level: "warning", page: redundancy, command: add },
  "not-checked": { level: "warning", page: mayFail, command: "cfs admin status" },
  "repair-waits": { level: "warning", page: check, command: "cfs admin workers" },
  "numbers-low": { level: "warning", page: "limits.md#numbers-that-end", command: "cfs sync OLDMOUNT NEWMOUNT --check" },
  "scrub-overdue": { level: "warning", page: "drives.md#the-automatic-scrub", command: scrub, story: lasting("the scrub is not behind any more") },
  "no-place": { level: "warning", page: fails, command: add, story: lasting("all file data has a place again") },
  "state-copies": { level: "warning", page: fails, command: drives },
  "no-issuer": { level: "warning", page: "security.md#back-up-the-authority", command: nodes, story: lasting("a server can issue certificates again") },
  "key-locked": { level: "warning", page: "security.md#keys-that-no-server-opens", command: "", story: lasting("% is not locked any more") },
  "worker-stopped": { level: "warning", page: "workers.md#after-a-defect", command: "cfs admin workers", story: sudden("the worker % is not stopped any more") },
  "worker-stuck": { level: "warning", page: "workers.md#stuck-work", command: "cfs admin workers", story: unless(lasting("the worker % is not stuck any more"), "shards-dark") },
  "tier": { level: "warning", page: "tier.md#when-something-fails", command: "cfs admin tier status", story: { ...lasting("the S3 tier has no trouble any more"), holdMs: 3_000 } },
  "origin-fails": { level: "warning", page: "origins.md#when-the-bucket-fails", command: "cfs admin origin status", story: lasting("no request of % to its bucket fails any more") },
  "origin-conflicts": { level: "warning", page: "write-back.md#conflicts", command: "cfs admin origin status", story: lasting("% has no conflicts any more") },
  "schedule": { level: "warning", page: "snapshots.md#schedules", command: "cfs admin snapshot schedule --list", story: lasting("no schedule of snapshots fails any more") },
  "latency-missed": { level: "warning", page: "rates.md#latency-targets", command: "cfs top --once", story: lasting("no latency target is missed any more") },
  "lock-overdue": { level: "warning", page: "retention.md#a-default-for-new-files", command: "cfs admin retention list", story: lasting("no file is overdue for its lock any more") },
  "cache-too-large": { level: "warning", page: "caches.md#when-files-go", command: "cfs admin cache list", story: lasting("no cache is too large any more") },
  "discard-waits": { level: "warning", page: "discard.md#what-stays", command: "cfs admin workers", story: lasting("no discarded directory waits any more") },
  "setting-unmet": { level: "warning", page: codes, command: "cfs policy list", story: lasting("% has no unmet setting any more") },
  "class-full": { level: "note", page: codes, command: "cfs admin space", story: lasting("the class % does not spill any more") },
  "writers-wait": { level: "note", page: codes, command: add },
  "moving": { level: "note", page: codes, command: "cfs admin space" },
  "move-blocked": { level: "note", page: codes, command: "cfs admin space" },
  "safety-or-space": { level: "note", page: codes, command: "cfs admin safety" },
  "space-unmatched": { level: "note", page: codes, command: add },
  "auto-saves": { level: "note", page: codes, command: "cfs policy set / redundancy=auto" },
  "site-stopped": { level: "warning", page: "sites.md#when-something-fails", command: "cfs admin site status", story: lasting("no failure holds up the replication of % any more") },
  "site-lag": { level: "warning", page: "sites.md#watch-it", command: "cfs admin site status" },
  "site-conflicts": { level: "warning", page: "sites.md#conflicts", command: "cfs admin site conflicts" },
  "site-skew": { level: "warning", page: "sites.md#clocks", command: "cfs doctor", story: lasting("the clocks of the sites of % agree again") },
  "notice-fails": { level: "warning", page: "notices.md#when-a-target-fails", command: "cfs admin notify list", story: lasting("no notice to % fails any more") },
  "notices-not-restored": { level: "warning", page: "notices.md#after-a-restore", command: "cfs admin notify list", story: lasting("each target of the lost cluster was added again, or removed") },
  "time-jumped": { level: "note", page: "time.md#after-a-jump", command: "cfs admin time confirm", story: lasting("the time is no longer in doubt") },
  "clock-wrong": { level: "note", page: "time.md#one-wrong-clock", command: "cfs admin time show", story: unlessDown(lasting("the clock of server % is right again")) },
  "site-paused": { level: "note", page: "sites.md#watch-it", command: "cfs admin site resume" },
  "healing": { level: "note", page: fails, command: "cfs admin workers", story: sudden("no data is being rebuilt or moved any more") },
  "server-maintenance": { level: "note", page: "servers.md#maintenance", command: "", story: sudden("the maintenance of server % has ended") },
  "server-draining": { level: "note", page: out, command: "", story: sudden(drainEnd) },
  "quota-full": { level: "note", page: "quotas.md#at-the-limit", command: "cfs admin quota list" },
  "quota-soft": { level: "note", page: "quotas.md#soft-limits", command: "cfs admin quota list" },
  "tenant-full": { level: "note", page: "tenants.md#watch-them", command: "cfs admin quota list" },
  "tenant-no-quota": { level: "note", page: "tenants.md#watch-them", command: "cfs admin tenant list" },
  "server-drained": { level: "note", page: out, command: "" },
  "drive-draining": { level: "note", page: "drives.md#commands", command: "", story: sudden(driveEnd("takes data again")) },
  "partly-encrypted": { level: "note", page: "encryption.md#convert-a-cluster", command: "cfs admin encryption status" },
  "drive-slow": { level: "note", page: fails, command: drives },
  "mount-detour": { level: "note", page: "servers.md#a-mount-does-not-reach-one-server", command: "cfs admin client list", story: lasting("all mounts reach server % directly again") },
  "mount-silent": { level: "note", page: "outages.md#a-machine-that-will-not-come-back", command: "cfs admin client list", story: sudden(mountEnd) },
  "disk-shared": { level: "note", page: "drives.md#drives-that-share-a-disk", command: disks },
  "one-parity": { level: "note", page: redundancy, command: "" },
  "reencoding": { level: "note", page: redundancy, command: "" },
  "reencoding-waits": { level: "note", page: full, command: add, story: lasting("re-encoding does not wait for space any more") },
  "votes-in-one-domain": { level: "note", page: "servers.md#racks-and-zones", command: nodes },
  "slow-io": { level: "note", page: "doctor.md", command: "cfs doctor" },
}; // prettier-ignore

export const reasonCodes: readonly string[] = Object.keys(kinds);

/** Undefined for a kind of a later release. */
export function kindOf(code: string): Kind | undefined {
  return Object.hasOwn(kinds, code) ? kinds[code as ReasonCode] : undefined;
}

export interface Particulars {
  readonly subject?: string | number;
  readonly advice?: string;
  /** Default: that of the kind. */
  readonly command?: string;
}

export function reason(code: ReasonCode, text: string, { subject = "", advice = "", command }: Particulars = {}): Reason {
  const kind = kinds[code];
  const manual = `docs/operating/${kind.page}`;
  return {
    code,
    level: kind.level,
    subject: String(subject),
    text,
    advice,
    command: command ?? kind.command,
    manual,
    cause: "",
    isConsequence: false,
  };
}

/** For parts that report whole sentences of the form "what; what to do". */
export function reasonOfLine(code: ReasonCode, line: string): Reason {
  const [text = "", ...rest] = line.split("; ");
  const command = /: (cfs [a-z -]+)$/.exec(line)?.[1];
  return reason(code, text, { advice: rest.join("; "), ...(command !== undefined && { command }) });
}

/** As `warnings` and `notes` of the status have it. */
export function lineOf({ text, advice }: Reason): string {
  return advice === "" ? text : `${text}; ${advice}`;
}
