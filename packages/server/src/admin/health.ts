/**
 * Health: what is wrong, worst first, each with the next step. Pure: facts in, sentences out.
 *
 * critical: data is at risk or cannot be written. warning: less redundancy or room than there
 * should be, or something waits for an operator. Notes say what is by design and still worth
 * knowing; they do not make a node unhealthy.
 */
import type { Drive } from "@cfs/api";
import { formatBytes } from "@cfs/core";
import { driveName } from "@cfs/drives";
import { clusterNotes, clusterWarnings } from "./cluster-health.ts";
import type { ClusterFacts } from "./cluster-health.ts";

export interface HealthFacts extends ClusterFacts {
  /** Drives of the cluster's table that hold data or should. */
  readonly drives: readonly (Pick<Drive, "driveId" | "node" | "path" | "state" | "reason"> & {
    readonly isFull?: boolean;
    readonly isSlow?: boolean;
  })[];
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
  /** File data that only snapshots hold. */
  readonly heldBytes?: number;
  readonly tierWarnings?: readonly string[];
  readonly stoppedWorkers?: readonly { readonly node: number; readonly name: string }[];
  readonly repairQueued: number;
  /** Segments that were written to fewer drives and wait to be re-encoded. */
  readonly reencodeWaiting: number;
  /** Lost fragments that no drive has space for. */
  readonly unplacedFragments: number;
  readonly repairProblems: readonly string[];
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
    readonly freeBytes: number;
    readonly reserveBytes: number;
    readonly hasBallast: boolean;
  }[];
  readonly rawTotalBytes: number;
  readonly rawFreeBytes: number;
  readonly ioDescription: string;
  readonly ioKind: string;
  /** For how long no drive has answered; null while one does. */
  readonly silentMs: number | null;
  /** Why the node cannot go on, or null. */
  readonly fatal: string | null;
}

export type HealthLevel = "ok" | "warning" | "critical";

export interface Health {
  readonly level: HealthLevel;
  /** Critical ones first. */
  readonly warnings: readonly string[];
  readonly notes: readonly string[];
}

/** Above this share of the drives in use, people are told. */
const nearFullShare = 0.85;
/** Problems of one kind that are shown; the rest is counted. */
const problemsShown = 5;

/** Deleting files frees nothing that a snapshot has, so people must hear of them. */
function snapshotHint({ heldBytes = 0 }: HealthFacts): string {
  return heldBytes === 0 ? "" : `; only snapshots hold ${formatBytes(heldBytes)}, see: cfs admin snapshot list`;
}

function criticalOf(facts: HealthFacts): string[] {
  const found: string[] = [];
  if (facts.fatal !== null) found.push(`this server has stopped: ${facts.fatal}`);
  if (facts.silentMs !== null) {
    found.push(
      `no drive has answered for ${Math.round(facts.silentMs / 1000)} s: everything waits and goes on when they do; as all are silent at once, look at what they share (controller, cable, host, a frozen file system) and into the kernel log`,
    );
  }
  const { unreadableBytes } = facts.protection;
  if (unreadableBytes > 0)
    found.push(
      `${formatBytes(unreadableBytes)} of file data cannot be read, because too many drives are missing; bring back drives or servers`,
    );
  if (!facts.layout) found.push("no drive is healthy, so nothing can be written; see: cfs admin drive list");
  if (facts.layout && facts.availableBytes <= 0) {
    found.push(`the drives are full, and writes return ENOSPC; delete files or add a drive: cfs admin drive add DIR${snapshotHint(facts)}`);
  }
  for (const { path, freeBytes, reserveBytes, hasBallast } of facts.rooms) {
    // Writes of cfs end where the reserve begins: this is the work of others, as a rule.
    if (hasBallast || freeBytes >= reserveBytes) continue;
    const [left, wanted] = [freeBytes, reserveBytes].map((bytes) => `${Math.floor(bytes / (1 << 20))} MiB`);
    found.push(
      `${path} has ${left} free, and cfs needs ${wanted} there for its journal and for deletes; remove files of other programs, or delete files on the mount`,
    );
  }
  found.push(...shortened(facts.repairProblems, "more fragments could not be repaired"));
  if (facts.damage.length > 0) {
    found.push(
      "records of the state contradict each other, so the server keeps all data that may be in use; repair them: cfs fsck --repair",
    );
    found.push(...shortened(facts.damage, "more contradictions"));
  }
  return found;
}

function shortened(lines: readonly string[], rest: string): string[] {
  const more = lines.length - problemsShown;
  return more > 0 ? [...lines.slice(0, problemsShown), `${more} ${rest}`] : [...lines];
}

/** Also for a node that does not serve, which knows only its own drives. */
export function driveWarnings(drives: HealthFacts["drives"]): string[] {
  return drives.flatMap((drive) => {
    const { driveId, path, state, reason } = drive;
    const is = (word: string): string => `${driveName(drive, drives)} is ${word}${reason === "" ? "" : `: ${reason}`}`;
    const replace = `replace it: cfs admin drive replace ${driveId.slice(0, 8)} NEWDIR`;
    if (state === "DRIVE_SUSPECT") return [`${is("suspect")}; new data avoids it; if this lasts, ${replace}`];
    if (state !== "DRIVE_FAILED" && state !== "DRIVE_MISSING") return [];
    const back = path === "" ? "bring it back: cfs admin drive add DIR, or" : "it is used again when it is back and right; if it is lost,";
    return [`${is(state === "DRIVE_FAILED" ? "failed" : "missing")}; ${back} ${replace}`];
  });
}

export function workerWarnings(stopped: NonNullable<HealthFacts["stoppedWorkers"]>): string[] {
  return stopped.map(({ node, name }) => `the worker ${name} of server ${node} is stopped after a defect of cfs; see: cfs admin workers`);
}

function warningsOf(facts: HealthFacts): string[] {
  const found = [...driveWarnings(facts.drives), ...workerWarnings(facts.stoppedWorkers ?? []), ...clusterWarnings(facts)];
  for (const { node, silentMs, stateCopies, stateCopiesWanted } of facts.reports) {
    if (silentMs > 0) found.push(`no drive of server ${node} has answered for ${Math.round(silentMs / 1000)} s; look into its kernel log`);
    if (stateCopies < stateCopiesWanted) found.push(`the state of server ${node} has ${stateCopies} of ${stateCopiesWanted} copies`);
  }
  const full = facts.availableBytes > 0 ? facts.drives.filter(({ isFull }) => isFull === true) : [];
  found.push(
    ...shortened(
      full.map((drive) => `${driveName(drive, facts.drives)} is full, and new data goes to other drives`),
      "more drives are full",
    ),
  );
  if (facts.layout?.m === 0) found.push("one drive holds all data, without redundancy; add a second one: cfs admin drive add DIR");
  if (facts.repairQueued > 0) found.push(`${facts.repairQueued} fragments wait for repair`);
  if (facts.unplacedFragments > 0) {
    found.push(
      `${facts.unplacedFragments} fragments are lost or have to move, and no drive can take them; replace what is lost, or add a drive: cfs admin drive add DIR`,
    );
  }
  if (facts.stateCopies < facts.stateCopiesWanted) found.push(`the state has ${facts.stateCopies} of ${facts.stateCopiesWanted} copies`);
  const usedShare = facts.rawTotalBytes > 0 ? 1 - facts.rawFreeBytes / facts.rawTotalBytes : 0;
  if (facts.availableBytes > 0 && usedShare > nearFullShare)
    found.push(`the drives are ${Math.floor(usedShare * 100)} % full${snapshotHint(facts)}`);
  found.push(...shortened(facts.scheduleWarnings ?? [], "more schedules fail"));
  return found;
}

function notesOf(facts: HealthFacts): string[] {
  const found = clusterNotes(facts);
  if (facts.layout?.m === 1) {
    found.push(
      `new data is stored ${facts.layout.k}+1: it survives the loss of one drive; with six drives it would survive the loss of two`,
    );
  }
  for (const drive of facts.drives) {
    if (drive.isSlow === true && drive.state === "DRIVE_ONLINE")
      found.push(`${driveName(drive, facts.drives)} has held up writes, so new data avoids it`);
    if (drive.state !== "DRIVE_DRAINING" || facts.drains.some(({ node }) => node === drive.node)) continue;
    found.push(`${driveName(drive, facts.drives)} gives its data to the others`);
  }
  if (facts.reencodeWaiting > 0) found.push(`${facts.reencodeWaiting} segments wait to be re-encoded to full redundancy`);
  if (facts.ioKind === "threads") found.push(`the server uses threads for disk access, which is slower: ${facts.ioDescription}`);
  return found;
}

export function judgeHealth(facts: HealthFacts): Health {
  const critical = criticalOf(facts);
  const warnings = [...warningsOf(facts), ...(facts.tierWarnings ?? [])];
  const level = critical.length > 0 ? "critical" : warnings.length > 0 ? "warning" : "ok";
  return { level, warnings: [...critical, ...warnings], notes: notesOf(facts) };
}
