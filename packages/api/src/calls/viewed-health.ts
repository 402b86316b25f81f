/**
 * The verdict, the status and the history, as a viewer gets them.
 *
 * Invariant: a text passes only if its kind is listed here as one without names of files. So a new
 * kind of reason, event or detail is hidden until somebody has looked at it.
 */
import type { ClusterEvent, Reason, StatusReply, TierStatus, Verdict } from "../generated/messages.ts";
import { hidden, viewedTier, viewedWait } from "./hidden-names.ts";

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** These speak of servers, drives, mounts and amounts. */
const plainKinds = words(`
  voters-wait logs-contradict writes-at-risk
  domain-down time-jumped clock-wrong upgrade-held
  no-majority drives-silent data-unreadable no-drive space-full reserve-used no-coordinator server-down server-behind server-silent
  server-loses-packets
  drive-lost drive-suspect drive-full space-low data-degraded data-at-risk no-spare-server no-redundancy scrub-overdue replica-differs
  safety-or-space space-unmatched drive-failing drive-degrading drive-hot drive-worn drive-retired disks-unwatched
  writers-wait class-full moving move-blocked auto-saves not-checked repair-waits no-place state-copies no-issuer tenant-full tenant-no-quota
  partly-encrypted server-overloaded mixed-releases in-epochs upgrade-unfinished server-maintenance healing server-draining
  server-drained drive-draining drive-slow mount-detour mount-silent one-parity reencoding reencoding-waits votes-in-one-domain slow-io
  disk-shared numbers-low latency-missed quota-full quota-soft scrub fsck server-joined epoch shards-lost stall restore
`);

/** What a viewer reads instead of a text that can have names. */
const summaries: ReadonlyMap<string, string> = new Map([
  ["shards-dark", "some directories wait for servers that are down"],
  ["server-stopped", "a server has stopped its work"],
  ["repair-failed", "a repair has failed"],
  ["state-damaged", "the metadata has a contradiction"],
  ["worker-stopped", "a defect has stopped a background worker"],
  ["worker-stuck", "background work makes no progress"],
  ["key-locked", "no server can open a key"],
  ["tier", "the S3 tier has trouble"],
  ["origin-fails", "a directory cannot use its bucket"],
  ["origin-conflicts", "a directory keeps files that it has not sent to its bucket"],
  ["notice-fails", "notices do not reach a target"],
  ["notices-not-restored", "the restore has not brought back the targets of notices"],
  ["schedule", "a schedule of snapshots fails"],
  ["lock-overdue", "a file has been due for its lock for over an hour"],
  ["cache-too-large", "a cache is too large"],
  ["discard-waits", "a discarded directory waits"],
  ["setting-unmet", "the drives cannot meet the setting of a directory"],
  ["site-stopped", "a failure holds up the replication of a directory"],
  ["site-lag", "the replication of a directory is behind"],
  ["site-conflicts", "a shared directory has conflicts"],
  ["site-skew", "the clocks of two sites differ"],
  ["site-paused", "the replication of a directory is paused"],
  ["snapshot", "a snapshot was made or deleted"],
  ["trash-purged", "files of the trash were purged before their time"],
  ["conflict", "two changes were in conflict"],
  ["mount-evicted", "a mount has lost its session"],
  ["action", "an administrator has made a change"],
]);

const plainDetails = words(`
  epochs snapshots reduction nodes protection trash scrub healing drains space layout codes journal packing segments reencode reads
  sessions connections inodes shards io memory
`);

const summaryOf = (kind: string): string => summaries.get(kind) ?? `there is a report of the kind ${kind}`;

function viewedReason(reason: Reason): Reason {
  const { code, level, manual, cause, isConsequence } = reason;
  if (plainKinds.has(code)) return reason;
  return {
    code,
    level,
    manual,
    cause,
    isConsequence,
    subject: "",
    text: summaryOf(code),
    advice: "an operator sees the details",
    command: "",
  };
}

export function viewedVerdict(verdict: Verdict): Verdict {
  const distinct = new Map(verdict.reasons.map(viewedReason).map((one) => [JSON.stringify(one), one]));
  return { ...verdict, reasons: [...distinct.values()] };
}

const sentenceOf = ({ text, advice }: Reason): string => (advice === "" ? text : `${text}; ${advice}`);

export function viewedWarnings(reasons: readonly Reason[]): string[] {
  return [...new Set(reasons.filter(({ level }) => level !== "note").map((one) => sentenceOf(viewedReason(one))))];
}

export function viewedEvent(event: ClusterEvent): ClusterEvent {
  const { id, timeMs, level, kind, phase, node } = event;
  if (plainKinds.has(kind)) return event;
  return { id, timeMs, level, kind, phase, node, subject: "", text: `${phase === "end" ? "this is over: " : ""}${summaryOf(kind)}` };
}

/** The parts of the details that can have names. */
interface NamingDetails {
  readonly dark?: object;
  readonly tier?: TierStatus;
  readonly health?: { readonly level: string };
  readonly repair?: { readonly problems: readonly string[] };
}

export function viewedStatus(status: StatusReply): StatusReply {
  const verdict = status.verdict && viewedVerdict(status.verdict);
  const lines = (areNotes: boolean): string[] =>
    (verdict?.reasons ?? []).filter(({ level }) => (level === "note") === areNotes).map(sentenceOf);
  const { dark, tier, health, repair }: NamingDetails = status.details ?? {};
  const details = status.details && {
    ...Object.fromEntries(Object.entries(status.details).filter(([name]) => plainDetails.has(name))),
    ...(dark && { dark: { ...dark, paths: [] } }),
    ...(tier && { tier: viewedTier(tier) }),
    ...(health && { health: { level: health.level, notes: lines(true) } }),
    ...(repair && { repair: { ...repair, problems: repair.problems.map(hidden) } }),
  };
  return { ...status, verdict, warnings: lines(false), waits: status.waits.map(viewedWait), details: details as StatusReply["details"] };
}
