/**
 * The verdict on health: what is wrong, worst first, each with the next step. Pure: facts in,
 * reasons out. reasons.ts has the level of each kind.
 *
 * critical: data is at risk or cannot be written. warning: less redundancy or room than there
 * should be, or something waits for an operator. Notes say what is by design and still worth
 * knowing; they do not make a node unhealthy.
 */
import { fullnessOf, fullText, snapshotsText } from "@cfs/api";
import type { Client, DifferingReplica, DriveEncryption, Reason } from "@cfs/api";
import { diskSuffix, replaceCommand } from "@cfs/api/disk-texts";
import { counted, formatBytes, formatDuration, mountName, replicatorMountpoint } from "@cfs/core";
import { driveName } from "@cfs/drives";
import { differenceTexts } from "@cfs/engine";
import type { ScrubFigures } from "@cfs/engine";
import { domainReasons, withCauses } from "./causes.ts";
import type { CauseFacts } from "./causes.ts";
import { clusterNotes, clusterWarnings, releaseReasons, silentReason } from "./cluster-health.ts";
import type { ClusterFacts } from "./cluster-health.ts";
import { diskReasons } from "./disk-health.ts";
import type { DiskFacts } from "./disk-health.ts";
import { lineOf, reason, reasonOfLine } from "./reasons.ts";
import type { NamedDrive, ReasonCode } from "./reasons.ts";
import { withSafeAdvice } from "./safe-advice.ts";
import { sharedDiskReasons } from "./shared-disks.ts";
import type { PlacedDrive } from "./shared-disks.ts";
import { nearlyFullLines, noQuotaLines } from "./tenant-health.ts";
import type { TenantFigures } from "./tenant-health.ts";
import { workerReasons } from "./worker-health.ts";
import type { WorkerFacts } from "./worker-health.ts";

export interface HealthFacts extends ClusterFacts, WorkerFacts, Pick<CauseFacts, "self" | "darkServers"> {
  readonly encryption?: readonly Pick<DriveEncryption, "state" | "keyIds">[];
  /** Drives of the cluster's table that hold data or should. */
  readonly drives: readonly (DiskFacts &
    PlacedDrive & {
      readonly reason: string;
      readonly isFull?: boolean;
      readonly isSlow?: boolean;
    })[];
  readonly leftDrives?: readonly NamedDrive[];
  /** What the other servers that answer report about themselves. */
  readonly reports: readonly {
    readonly node: number;
    readonly silentMs: number;
    readonly stateCopies: number;
    readonly stateCopiesWanted: number;
  }[];
  /** Fragments of a segment that new data gets, and how many of them may be lost. */
  readonly layout: { readonly k: number; readonly m: number } | null;
  readonly scheduleWarnings?: readonly string[];
  /** For how long an open file has been waiting for its lock, behind its time. */
  readonly retentionOverdueSec?: number;
  /** Empty if it is not known. */
  readonly overduePath?: () => string;
  readonly cacheWarnings?: readonly string[];
  readonly discardWarnings?: readonly string[];
  /** File data that only snapshots hold. */
  readonly heldBytes?: number;
  readonly silentMounts?: readonly Pick<Client, "clientId" | "host" | "mountpoint">[];
  readonly latencyWarnings?: readonly string[];
  readonly quotaCounts?: { readonly soft: number; readonly full: number };
  readonly tenants?: readonly TenantFigures[];
  readonly epochReasons?: readonly Reason[];
  readonly darkReasons?: readonly Reason[];
  readonly upgradeReasons?: readonly Reason[];
  readonly timeReasons?: readonly Reason[];
  readonly collectorReasons?: readonly Reason[];
  readonly noticeReasons?: readonly Reason[];
  readonly siteReasons?: readonly Reason[];
  readonly originReasons?: readonly Reason[];
  /** The cached bytes of origins, which give way to any write. */
  readonly evictableBytes?: number;
  readonly storageReasons?: readonly Reason[];
  readonly numberReasons?: readonly Reason[];
  readonly keyReasons?: readonly Reason[];
  readonly tierWarnings?: readonly string[];
  /** Of each server that serves. */
  readonly scrubs?: readonly Pick<ScrubFigures, "ageMs" | "isOverdue">[];
  readonly differingReplicas?: readonly DifferingReplica[];
  readonly repairQueued: number;
  /** Segments that were written to fewer drives and wait to be re-encoded. */
  readonly reencodeWaiting: number;
  /** Lost fragments that no drive has space for. */
  readonly unplacedFragments: number;
  readonly repairProblems: readonly string[];
  /** With those that are not listed. */
  readonly repairProblemCount?: number;
  /** What the state was found to contradict itself in. */
  readonly damage: readonly string[];
  /** Copies of the state, and how many there should be. */
  readonly stateCopies: number;
  readonly stateCopiesWanted: number;
  readonly availableBytes: number;
  /**
   * Room on each drive, with what is prepared there; how much cfs wants to keep; whether even the
   * ballast had to go.
   */
  readonly rooms: readonly {
    readonly path: string;
    readonly driveId?: string | undefined;
    readonly freeBytes: number;
    readonly reserveBytes: number;
    readonly hasBallast: boolean;
    /** The figures are those of its directory then. */
    readonly hasDevice?: boolean;
  }[];
  /** What `availableBytes` would be on empty drives. */
  readonly emptyBytes: number;
  /** As `df` shows it. */
  readonly fileSpace: { readonly usedBytes: number; readonly availableBytes: number };
  /** The sizes differ so much that the small drives are meant to be full first. */
  readonly areDrivesUnequal?: boolean;
  /** A setting or a limit decides the code of new data, and not the number of drives. */
  readonly isCodeChosen?: boolean;
  /** What each server lacks of io_uring and drive threads, and why. Empty: nothing. */
  readonly slowIo: readonly { readonly node: number; readonly text: string }[];
  /** For how long no drive has answered; null while one does. */
  readonly silentMs: number | null;
  /** Why the node cannot go on, or null. */
  readonly fatal: string | null;
}

export type HealthLevel = "ok" | "warning" | "critical";

export interface Health {
  readonly level: HealthLevel;
  readonly reasons: readonly Reason[];
  /** The same as sentences. Critical ones come first. */
  readonly warnings: readonly string[];
  readonly notes: readonly string[];
}

/** Above this share of the drives in use, people are told. */
const nearFullShare = 0.85;
/** Problems of one kind that are shown; the rest is counted. */
const problemsShown = 5;
/** `cfs admin client list` has all of them. */
const silentMountsMax = 20;
const addDrive = "add a drive: cfs admin drive add DIR";
/** A drive on which a copy keeps failing gets no other one before the next start. */
const copiesAdvice =
  'the server makes the others by itself; if this lasts, free space on its drives, or remove the cause of "a copy of the state failed" in its log and restart it';

/** Deleting files frees nothing that a snapshot has, so people must hear of them. */
function snapshotHints({ heldBytes = 0 }: HealthFacts): string[] {
  return heldBytes === 0 ? [] : [`${snapshotsText(heldBytes)}; see: cfs admin snapshot list`];
}

export function stoppedReason(fatal: string): Reason {
  const advice = "keep its disks, remove that cause, and start the server again";
  return reason("server-stopped", `this server has stopped: ${fatal}`, { advice });
}

function criticalOf(facts: HealthFacts): Reason[] {
  const found: Reason[] = [...(facts.darkReasons ?? [])];
  if (facts.fatal !== null) found.push(stoppedReason(facts.fatal));
  if (facts.silentMs !== null) {
    const text = `no drive has answered for ${Math.round(facts.silentMs / 1000)} s: everything waits and goes on when they do`;
    const advice =
      "as all are silent at once, look at what they share (controller, cable, host, a frozen file system) and into the kernel log";
    found.push(reason("drives-silent", text, { advice }));
  }
  const { unreadableBytes, doubtfulBytes = 0 } = facts.protection;
  if (unreadableBytes + doubtfulBytes > 0) {
    const what = unreadableBytes > 0 ? `${formatBytes(unreadableBytes)} of file data cannot be read` : "some file data may not be readable";
    const text = `${what}, because too many drives are missing`;
    const advice = "keep all their disks, and bring back drives or servers; if they are lost for good, see docs/operating/disasters.md";
    found.push(reason("data-unreadable", text, { advice }));
  }
  if (!facts.layout) found.push(reasonOfLine("no-drive", "no drive is healthy, so nothing can be written; see: cfs admin drive list"));
  if (facts.layout && isFull(facts)) {
    const advice = [`delete files or ${addDrive}`, ...snapshotHints(facts)].join("; ");
    found.push(reason("space-full", "the drives are full, and writes return ENOSPC", { advice }));
  }
  for (const { path, driveId, freeBytes, reserveBytes, hasBallast, hasDevice } of facts.rooms) {
    // Writes of cfs end where the reserve begins: this is the work of others, as a rule.
    if (hasBallast || freeBytes >= reserveBytes) continue;
    const [left, wanted] = [`${Math.floor(freeBytes / (1 << 20))} MiB`, `${Math.ceil(reserveBytes / (1 << 20))} MiB`];
    const disk = diskSuffix(facts.drives.find((one) => one.driveId === driveId)?.disks);
    const text = `${path} has ${left} free, and cfs needs ${wanted} there for its journal and for deletes${disk}`;
    const second = hasDevice ? "make that file system larger, because the device does not help" : "delete files on the mount";
    const advice = `remove files of other programs, or ${second}; if df shows more space, inodes are lacking: df -i`;
    found.push(reason("reserve-used", text, { subject: path, advice }));
  }
  found.push(...repairReasons(facts));
  for (const { node, text, ...next } of differenceTexts(facts.differingReplicas ?? []))
    found.push(reason("replica-differs", text, { subject: node, ...next }));
  if (facts.damage.length > 0) {
    const text = "records of the state contradict each other, so the server keeps all data that may be in use";
    found.push(reason("state-damaged", text, { advice: "repair them: cfs fsck --repair" }));
    found.push(...ofLines("state-damaged", facts.damage, "more contradictions"));
  }
  return found;
}

/** A server that has just got a shard knows only how many there are. */
function repairReasons({ repairProblems, repairProblemCount = repairProblems.length }: HealthFacts): Reason[] {
  const shown = repairProblems.slice(0, problemsShown).map((line) => reasonOfLine("repair-failed", line));
  const more = repairProblemCount - shown.length;
  const pieces = shown.length > 0 ? `${more} more pieces` : counted(more, "piece", "pieces");
  return more > 0 ? [...shown, reason("repair-failed", `${pieces} of file data could not be repaired`)] : shown;
}

function ofLines(code: ReasonCode, lines: readonly string[], rest: string): Reason[] {
  const more = lines.length - problemsShown;
  return (more > 0 ? [...lines.slice(0, problemsShown), `${more} ${rest}`] : lines).map((line) => reasonOfLine(code, line));
}

/** Also for a node that does not serve, which knows only its own drives. */
export function driveReasons(drives: HealthFacts["drives"]): Reason[] {
  return drives.flatMap((drive) => {
    const { driveId: subject, path, state, reason: why } = drive;
    // The error of a start names the file that it has missed.
    const cause = why.replace(/ has no identity\.json: .*/, " is empty, or its disk is not mounted");
    const is = (word: string): string => `${driveName(drive, drives)} is ${word}${cause && `: ${cause}`}${diskSuffix(drive.disks)}`;
    const command = replaceCommand(drive);
    const replace = `replace it: ${command}; keep the old disk until that has ended`;
    if (state === "DRIVE_SUSPECT")
      return [reason("drive-suspect", is("suspect"), { subject, command, advice: `new data avoids it; if this lasts, ${replace}` })];
    if (state !== "DRIVE_FAILED" && state !== "DRIVE_MISSING") return [];
    const back = path === "" ? "bring it back: cfs admin drive add DIR, or" : "it is used again when it is back and right; if it is lost,";
    return [reason("drive-lost", is(state === "DRIVE_FAILED" ? "failed" : "missing"), { subject, command, advice: `${back} ${replace}` })];
  });
}

function scrubReasons({ scrubs = [], servers }: HealthFacts): Reason[] {
  const ages = scrubs.filter(({ isOverdue }) => isOverdue).map(({ ageMs }) => ageMs);
  if (ages.length === 0) return [];
  const text = `the scrub is behind: some data was not checked for ${formatDuration(Math.max(...ages) / 1000)}`;
  // A scrub without all servers does not count as a check.
  if (servers.some(({ isUp, isGivenUp }) => !isUp && !isGivenUp))
    return [reason("scrub-overdue", text, { advice: "it waits until all servers are back", command: "cfs admin node list" })];
  return [reason("scrub-overdue", text, { advice: "to check all data now: cfs admin scrub" })];
}

/** A rebalance goes by the data of cfs alone, and finds no other drive for the widest stripes. */
function fullDriveReasons({ drives, healing }: HealthFacts): Reason[] {
  const full = drives.filter(({ isFull }) => isFull === true);
  const when = healing === null ? "" : "if that lasts when no data moves any more, ";
  const named = full.slice(0, problemsShown).map((drive) => {
    const text = `${driveName(drive, drives)} is full, and new data goes to other drives${diskSuffix(drive.disks)}`;
    const command = replaceCommand(drive);
    const advice = `${when}remove files of other programs from its disk, or replace it with a larger one: ${command}`;
    return reason("drive-full", text, { command, advice: `${advice}; keep the old disk until that has ended` });
  });
  return full.length > problemsShown ? [...named, reason("drive-full", `${full.length - problemsShown} more drives are full`)] : named;
}

function noPlaceReason({ unplacedFragments: count, servers, drives, drains }: HealthFacts): Reason {
  const down = servers.filter(({ isUp }) => !isUp);
  const isAnyGoing =
    drains.length > 0 ||
    down.some(({ isGivenUp }) => isGivenUp) ||
    drives.some(({ state }) => state === "DRIVE_FAILED" || state === "DRIVE_MISSING" || state === "DRIVE_DRAINING");
  if (down.length > 0 && !isAnyGoing) {
    const numbers = down.map(({ number }) => number).join(", ");
    const [who, advice] = down.length === 1 ? [`server ${numbers} is`, "start it"] : [`servers ${numbers} are`, "start them"];
    const text = `${counted(count, "piece of file data waits", "pieces of file data wait")} for a drive while ${who} down`;
    return reason("no-place", text, { advice, command: "cfs admin node list" });
  }
  const pieces = counted(count, "piece of file data has", "pieces of file data have");
  const text = `${pieces} to be rebuilt or moved, and no drive can take ${count === 1 ? "it" : "them"}`;
  return reason("no-place", text, { advice: `replace what is lost, or ${addDrive}` });
}

function noRedundancyReason({ drives }: HealthFacts): Reason {
  if (drives.length <= 1)
    return reason("no-redundancy", "one drive holds all data, without redundancy", { advice: "add a second one: cfs admin drive add DIR" });
  const advice = `bring back or replace the drives that are out of service, or ${addDrive}`;
  return reason("no-redundancy", "too few drives take new data, so it is stored without redundancy", { advice });
}

/** A write that does not fit takes nothing. So a rest below the size of one write can stay. */
function isFull({ availableBytes, evictableBytes = 0, emptyBytes }: HealthFacts): boolean {
  return availableBytes + evictableBytes <= Math.min(1 << 20, emptyBytes / 100);
}

function lowSpaceReason(facts: HealthFacts): Reason {
  const fullness = fullnessOf(facts.fileSpace);
  const full = `the drives are ${fullText(fullness)}`;
  if (fullness.takenBytes > fullness.totalBytes / 2) return reason("space-low", full, { advice: snapshotHints(facts).join() });
  const text = `${full}, but only ${formatBytes(facts.fileSpace.availableBytes)} more fit, because other data takes most of them`;
  return reason("space-low", text, { advice: [...snapshotHints(facts), "see: cfs admin space"].join("; ") });
}

function warningsOf(facts: HealthFacts): Reason[] {
  const found = [
    ...driveReasons(facts.drives),
    ...diskReasons(facts.drives, facts.leftDrives),
    ...workerReasons(facts),
    ...clusterWarnings(facts),
  ];
  for (const { node: subject, silentMs, stateCopies, stateCopiesWanted } of facts.reports) {
    const silent = `no drive of server ${subject} has answered for ${Math.round(silentMs / 1000)} s`;
    if (silentMs > 0) found.push(silentReason(subject, silent));
    if (stateCopies < stateCopiesWanted)
      found.push(
        reason("state-copies", `the state of server ${subject} has ${stateCopies} of ${stateCopiesWanted} copies`, {
          subject,
          advice: copiesAdvice,
        }),
      );
  }
  const lackingBytes = (1 - nearFullShare) * facts.emptyBytes - facts.availableBytes;
  const isLow = lackingBytes > (facts.evictableBytes ?? 0);
  if (!isFull(facts) && (isLow || (!facts.areDrivesUnequal && !facts.evictableBytes))) found.push(...fullDriveReasons(facts));
  if (facts.layout?.m === 0) found.push(noRedundancyReason(facts));
  if (facts.repairQueued > 0)
    found.push(
      reason("repair-waits", `${counted(facts.repairQueued, "piece of file data waits", "pieces of file data wait")} for repair`, {
        advice: "this ends by itself",
      }),
    );
  found.push(...scrubReasons(facts), ...(facts.numberReasons ?? []), ...(facts.keyReasons ?? []));
  if (facts.unplacedFragments > 0) found.push(noPlaceReason(facts));
  if (facts.stateCopies < facts.stateCopiesWanted)
    found.push(reason("state-copies", `the state has ${facts.stateCopies} of ${facts.stateCopiesWanted} copies`, { advice: copiesAdvice }));
  if (!isFull(facts) && isLow) found.push(lowSpaceReason(facts));
  found.push(...ofLines("latency-missed", facts.latencyWarnings ?? [], "more latency targets are missed"));
  found.push(...ofLines("schedule", facts.scheduleWarnings ?? [], "more schedules fail"));
  found.push(...ofLines("cache-too-large", facts.cacheWarnings ?? [], "more caches are too large"));
  found.push(...ofLines("discard-waits", facts.discardWarnings ?? [], "more discarded directories wait"));
  if ((facts.retentionOverdueSec ?? 0) > 3_600) {
    const path = facts.overduePath?.() ?? "";
    const how = path === "" ? "lsof +D on each mount, for each directory with a default" : "lsof with that file on each mount";
    const advice = `a program must close it; to find that program, run ${how}`;
    found.push(
      reason("lock-overdue", `${path === "" ? "a file" : `the file ${path}`} has been due for its lock for over an hour`, { advice }),
    );
  }
  return [...found, ...(facts.tierWarnings ?? []).map((line) => reasonOfLine("tier", line))];
}

function notesOf(facts: HealthFacts): Reason[] {
  const found = [...(facts.timeReasons ?? []), ...(facts.upgradeReasons ?? []), ...clusterNotes(facts)];
  const { full = 0, soft = 0 } = facts.quotaCounts ?? {};
  if (full > 0) found.push(reason("quota-full", `${full === 1 ? "1 quota is" : `${full} quotas are`} used up`));
  if (soft > 0) found.push(reason("quota-soft", `${soft === 1 ? "1 quota is" : `${soft} quotas are`} above a soft limit`));
  found.push(...ofLines("tenant-full", nearlyFullLines(facts.tenants ?? []), "more tenants are nearly full"));
  found.push(...ofLines("tenant-no-quota", noQuotaLines(facts.tenants ?? []), "more tenants have no quota"));
  found.push(...sharedDiskReasons(facts.drives, facts));
  if (facts.layout?.m === 1 && !facts.isCodeChosen) {
    const text = `new data is stored ${facts.layout.k}+1: it survives the loss of one drive`;
    found.push(reason("one-parity", text, { advice: "with six drives it would survive the loss of two" }));
  }
  for (const drive of facts.drives) {
    const subject = drive.driveId;
    const said = (what: string): string => `${driveName(drive, facts.drives)} ${what}${diskSuffix(drive.disks)}`;
    if (drive.isSlow === true && drive.state === "DRIVE_ONLINE")
      found.push(reason("drive-slow", said("has held up writes, so new data avoids it"), { subject }));
    if (drive.state !== "DRIVE_DRAINING" || facts.drains.some(({ node }) => node === drive.node)) continue;
    found.push(reason("drive-draining", said("gives its data to the others"), { subject }));
  }
  for (const mount of (facts.silentMounts ?? []).slice(0, silentMountsMax)) {
    const subject = mount.clientId;
    const step =
      mount.mountpoint === replicatorMountpoint
        ? "it is a session of cfs itself, and ends without your help"
        : `if it will not come back: cfs admin client evict ${subject.slice(0, 8)}`;
    const advice = facts.darkReasons?.length ? "it may wait for a shard, with changes that an eviction would lose" : step;
    found.push(reason("mount-silent", `the mount ${mountName(mount)} is silent, and the others go on without it`, { subject, advice }));
  }
  const { encryption = [] } = facts;
  const plainCount = encryption.filter(({ state }) => state === "plain" || state === "converting").length;
  // The short status has only the first notes, and this one lasts until an operator acts.
  if (plainCount > 0 && encryption.some(({ keyIds }) => keyIds.length > 0))
    found.unshift(
      reason("partly-encrypted", `plain data is left on ${plainCount} of ${counted(encryption.length, "drive")}`, {
        advice: "see: cfs admin encryption status",
      }),
    );
  const waiting = counted(facts.reencodeWaiting, "piece of file data waits", "pieces of file data wait");
  if (facts.reencodeWaiting > 0) found.push(reason("reencoding", `${waiting} to be re-encoded to full redundancy`));
  for (const [text, servers] of Map.groupBy(facts.slowIo, ({ text }) => text)) {
    const subject = servers.map(({ node }) => node).join(", ");
    const who = servers.length === 1 ? `server ${subject} has` : `servers ${subject} have`;
    if (text !== "") found.push(reason("slow-io", `${who} ${text}`, { subject }));
  }
  return found;
}

export function healthOf(all: readonly Reason[]): Health {
  const { critical = [], warning = [], note = [] } = Object.groupBy(all, (one) => one.level);
  const level = critical.length > 0 ? "critical" : warning.length > 0 ? "warning" : "ok";
  return { level, reasons: [...critical, ...warning, ...note], warnings: [...critical, ...warning].map(lineOf), notes: note.map(lineOf) };
}

export function judgeHealth(facts: HealthFacts): Health {
  const { siteReasons = [], storageReasons = [], epochReasons = [] } = facts;
  const found = [
    ...criticalOf(facts),
    ...warningsOf(facts),
    ...releaseReasons(facts),
    ...notesOf(facts),
    ...siteReasons,
    ...(facts.originReasons ?? []),
    ...(facts.collectorReasons ?? []),
    ...(facts.noticeReasons ?? []),
    ...epochReasons,
    ...storageReasons,
  ];
  return healthOf(withCauses(withSafeAdvice([...found, ...domainReasons(found, facts)], facts), facts));
}
