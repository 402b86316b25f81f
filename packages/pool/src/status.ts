/** The health of a pool: what is missing, what is at risk, and what to do about it. */
import { readdir } from "node:fs/promises";
import type { Disk } from "@cfs/api";
import { diskSuffix, isFailing, retiredDisks, warningText } from "@cfs/api/disk-texts";
import { formatCount, formatDuration, type Name, type WorkWait } from "@cfs/core";
import type { Body } from "./catalog/body.ts";
import type { Drive } from "./drives/drive.ts";
import { reservedPaths } from "./jobs/check-names.ts";
import type { JobProgress } from "./jobs/job.ts";
import type { Commits } from "./parity/commits.ts";
import { readIntents } from "./parity/intent-log.ts";
import { shownPath } from "./paths.ts";
import { type ScrubAge, scrubAgeOf } from "./scrub-age.ts";
import type { Store } from "./store.ts";

const namesMax = 20;
const bodiesPerTurn = 8_192;

export interface DriveStatus {
  readonly name: string;
  readonly role: "data" | "parity";
  readonly path: string;
  readonly state: "ok" | "missing" | "rebuilding" | "draining" | "damaged";
  readonly files: number;
  readonly usedBytes: number;
  readonly freeBytes: number;
  /** Files, or stripes of a parity drive, that the drive does not have. */
  readonly behind: number;
  /** As they were last known. A process of an older release does not report them. */
  readonly disks?: readonly Disk[];
}

export interface PoolStatus {
  /** "failed": files are unreadable, or the pool accepts no changes. */
  readonly health: "ok" | "degraded" | "failed";
  readonly mountpoint: string | null;
  readonly pid: number | null;
  readonly hasPassthrough: boolean;
  /** How many more drives may fail. */
  readonly tolerance: number;
  /** Changes that only the memory has. */
  readonly lag: { readonly bytes: number; readonly seconds: number; readonly secondsMax: number };
  readonly drives: readonly DriveStatus[];
  readonly content: readonly { readonly path: string; readonly problem: string | null }[];
  readonly job: JobProgress | null;
  readonly scrubbedAt: string | null;
  /** A process of an older release does not report it. */
  readonly scrub?: ScrubAge;
  /** Each of these makes the pool unhealthy. */
  readonly problems: readonly string[];
  readonly notes: readonly string[];
}

export interface Running extends Pick<PoolStatus, "mountpoint" | "hasPassthrough" | "job"> {
  readonly commits: Commits;
  readonly waits?: readonly WorkWait[];
}

function listOf({ catalog }: Store, bodies: readonly Body[]): string {
  const names = bodies.slice(0, namesMax).map((body) => catalog.tree.nameOf(body));
  return names.join(", ") + (bodies.length > namesMax ? ` and ${formatCount(bodies.length - namesMax)} more` : "");
}

interface Usage {
  files: number;
  usedBytes: number;
  absentFiles: number;
}

const noUsage = (): Usage => ({ files: 0, usedBytes: 0, absentFiles: 0 });

/** By column. Programs go on meanwhile, and files that they make count in the next status. */
async function usagesOf({ catalog }: Store): Promise<readonly (Usage | undefined)[]> {
  const usages: Usage[] = [];
  let leftCount = catalog.bodies.size;
  for (const { ino, column, usedBytes, isAbsent } of catalog.bodies.values()) {
    if (leftCount === 0) break;
    if (leftCount-- % bodiesPerTurn === 0) await new Promise(setImmediate);
    if (ino === 0) continue;
    const usage = (usages[column] ??= noUsage());
    usage.files++;
    usage.usedBytes += usedBytes;
    usage.absentFiles += Number(isAbsent);
  }
  return usages;
}

function driveStatus({ catalog, space, config, disks }: Store, drive: Drive, usages: readonly (Usage | undefined)[]): DriveStatus {
  const { name, role, index, isDraining, isDamaged } = drive.record;
  const usage = (role === "data" ? usages[index] : undefined) ?? noUsage();
  const usedBytes = role === "data" ? usage.usedBytes : catalog.stripes.records.count * config.blockBytes;
  const behind = role === "data" ? usage.absentFiles : catalog.stripes.staleCount(index);
  const hasDamage = isDamaged || (role === "data" && catalog.damaged.values().some(({ column, ino }) => column === index && ino !== 0));
  const state = !drive.isOnline ? "missing" : behind > 0 ? "rebuilding" : hasDamage ? "damaged" : isDraining ? "draining" : "ok";
  const freeBytes = !drive.isOnline
    ? 0
    : role === "data"
      ? space.availableOn(drive)
      : Math.max(0, drive.freeBytes + drive.fileBytes - usedBytes);
  const figures = { files: usage.files, usedBytes, freeBytes: Math.floor(freeBytes), behind };
  return { name, role, path: drive.path, state, ...figures, disks: disks.of(drive) };
}

type Words = readonly [text: string, advice: string];

function problemOf({ drives }: Store, { name, role, path, state, behind, disks }: DriveStatus): Words[] {
  const disk = diskSuffix(disks);
  const spread = role === "data" ? `; or use the other drives: cfs pool rebuild ${name} --spread` : "";
  const next =
    path === ""
      ? `Name it there again, or give it a new disk: cfs pool replace ${name} DIR`
      : `Connect it or a new disk, then run: cfs pool rebuild ${name}`;
  if (state === "missing") return [[`${name} is missing: ${drives.named(name).problem}${disk}`, next + spread]];
  if (state === "rebuilding")
    return [
      [
        `${name} lacks ${formatCount(behind)} ${role === "data" ? "file" : "stripe"}${behind === 1 ? "" : "s"}${disk}`,
        `A mounted pool rebuilds what it lacks; to follow it: cfs pool rebuild ${name}`,
      ],
    ];
  return state === "damaged" && role === "parity" ? [[`${name} has damaged blocks${disk}`, "Run: cfs pool scrub --repair"]] : [];
}

/** Once the drive is missing, that is its problem. */
function failureOf({ name, state, disks = [] }: DriveStatus): (readonly [code: string, ...Words])[] {
  const [bad, weak] = [disks.filter(isFailing), disks.find(warningText)];
  if (state === "missing") return [];
  const [which, next] =
    disks.length > 1
      ? ["a", "Replace that disk in its array or volume group"]
      : ["the", `Mount a new disk, then run: cfs pool replace ${name} DIR`];
  if (bad.length > 0)
    return [["pool-disk", `${which} disk of ${name} announces its failure: ${bad[0]?.health?.failure}${diskSuffix(bad)}`, next]];
  return weak === undefined ? [] : [["pool-disk-degrading", `${which} disk of ${name} ${warningText(weak)}${diskSuffix([weak])}`, next]];
}

/** A replacement still reads from the old disk while its drive is rebuilding. */
function retiredNotes({ disks }: Store, drives: readonly DriveStatus[]): string[] {
  const next = drives.some(({ state }) => state === "rebuilding") ? "Pull it when the rebuild has ended" : "Unmount it, and pull it";
  return disks.left.flatMap(({ path, disks: known }) => {
    const bad = retiredDisks(known, drives);
    return bad.length === 0 ? [] : `${path} has left the pool, and its failing disk is still in the machine${diskSuffix(bad)}. ${next}`;
  });
}

async function notesOf(store: Store): Promise<string[]> {
  const { drives, catalog } = store;
  const names = (group: readonly Drive[]): string => group.map(({ record }) => record.name).join(", ");
  const shared = [...Map.groupBy(drives.online, ({ device }) => device).values()].filter((group) => group.length > 1);
  const notes = shared.map((group) => `${names(group)} are on one file system, so they would fail together`);
  const uses = drives.online.flatMap((drive) => store.disks.of(drive).flatMap((disk) => (disk.goneMs > 0 ? [] : { drive, disk })));
  for (const [device, group] of Map.groupBy(uses, ({ disk }) => disk.device))
    if (new Set(group.map(({ drive }) => drive.device)).size > 1)
      notes.push(`${names(group.map(({ drive }) => drive))} share the disk ${device}, so they would fail together`);
  for (const { record } of drives.online)
    if (!record.hasOwnDisk)
      notes.push(`${record.name} is on the system disk. If you forgot to mount its disk: cfs pool replace ${record.name} DIR`);
  const { isOverdue, ageMs } = scrubAgeOf(store);
  if (isOverdue) notes.push(`some data was not checked for ${formatDuration(ageMs / 1000)}. To check all of it now: cfs pool scrub`);
  const largestBytes = Math.max(...drives.data.map(({ totalBytes }) => totalBytes));
  const small = drives.parity.filter(({ isOnline, totalBytes }) => isOnline && totalBytes < largestBytes * 0.9);
  if (small.length > 0) notes.push(`no data drive can hold more than fits on ${names(small)}; use the largest drives for parity`);
  for (const drive of drives.data.filter(({ isOnline, record }) => isOnline && !record.mustCheckNames)) {
    const isReserved = reservedPaths(store, drive);
    const isKnown = (name: string): boolean =>
      store.mirror.drivesOf(catalog.tree.root.children?.get(name as Name) ?? catalog.tree.root).includes(drive);
    const foreign = (await readdir(drive.path, "latin1").catch(() => [])).find((name) => !isReserved(name) && !isKnown(name));
    if (foreign !== undefined && drive.names.resultCount === 0)
      notes.push(`${drive.record.name} has files outside of the pool, such as ${shownPath(foreign)}. To add them: cfs pool import`);
  }
  return notes;
}

async function interruption(store: Store): Promise<string> {
  const intents = (
    await Promise.all(store.drives.data.filter(({ isOnline }) => isOnline).map((drive) => readIntents(store, drive)))
  ).flat();
  const files =
    intents.length === 0
      ? ""
      : ` Until then these files may be half written on their drives: ${listOf(
          store,
          intents.map(({ body }) => body),
        )}`;
  return `the pool was not stopped cleanly. The next mount recovers it.${files}`;
}

export interface PoolProblem {
  /** These two stay the same while the problem lasts: for a drive, until it is rebuilt. */
  readonly code: string;
  readonly subject: string;
  readonly isCritical: boolean;
  readonly text: string;
  /** It may be empty. The notice of the end leaves it out. */
  readonly advice: string;
}

/** While more drives are out than the parity covers, a new disk would give up files. */
function keepingDisk(problem: PoolProblem, drives: readonly DriveStatus[]): PoolProblem {
  const drive = drives.find(({ name, state }) => problem.code === "pool-drive" && name === problem.subject && state === "missing");
  if (drive === undefined) return problem;
  const back = drive.path === "" ? "Name it there again" : "Check its cables and mount it";
  return { ...problem, advice: `Keep its disk, because files may need it. ${back}, then run: cfs pool rebuild ${drive.name}` };
}

export function withAdvice({ text, advice }: Pick<PoolProblem, "text" | "advice">): string {
  return advice === "" ? text : `${text}. ${advice}`;
}

export interface Judgement extends Pick<PoolStatus, "drives" | "tolerance"> {
  readonly problems: readonly PoolProblem[];
}

const criticalCodes: readonly string[] = ["pool-unreadable", "pool-read-only"];

/** How many more drives may fail, as people are told. */
export function spareCountOf({ tolerance, drives }: Judgement): number {
  return Math.max(0, tolerance - Number(drives.some(({ state }) => state === "damaged")));
}

/** It reads no drive. */
export async function poolProblems(store: Store, running: Pick<Running, "commits" | "job" | "waits"> | null): Promise<Judgement> {
  const { catalog, content } = store;
  const usages = await usagesOf(store);
  const drives = store.drives.all.map((drive) => driveStatus(store, drive, usages));
  const tolerance = store.drives.parity.length - drives.filter(({ state }) => state === "missing" || state === "rebuilding").length;
  const failure = running?.commits.failure ?? null;
  const problems: PoolProblem[] = [];
  const add = (code: string, subject: string, text: string, advice = ""): void =>
    void problems.push({ code, subject, text, advice, isCritical: criticalCodes.includes(code) });
  for (const drive of drives) for (const words of problemOf(store, drive)) add("pool-drive", drive.name, ...words);
  for (const drive of drives) for (const [code, ...words] of failureOf(drive)) add(code, drive.name, ...words);
  const absent =
    tolerance < 0 ? [...catalog.bodies.values()].filter((body) => body.ino !== 0 && body.usedBytes > 0 && !store.drives.have(body)) : [];
  if (absent.length > 0)
    add("pool-unreadable", "", `more drives are out than the parity covers. These files may be unreadable: ${listOf(store, absent)}`);
  if (failure !== null)
    add("pool-read-only", "", `the pool accepts no changes: ${failure.text}`, "Check the drives, then unmount and mount it");
  else if (running?.commits.isReadOnly === true)
    add(
      "pool-read-only",
      "",
      "the pool is read-only until drives return",
      "Only if they are lost for good, give up their files: cfs pool mount --force",
    );
  const { obstacle } = store.redo;
  if (obstacle !== null) add("pool-read-only", "redo", obstacle.text, String(obstacle.details["next"]));
  const unimported = store.drives.data.filter(({ record }) => record.isImporting === true).map(({ record }) => record.name);
  if (unimported.length > 0 && running?.job?.label !== "import")
    add(
      "pool-import",
      "",
      `the import of ${unimported.join(", ")} has not finished, so some files there have no parity`,
      "Run: cfs pool import",
    );
  for (const { name, leftOut } of catalog.header.drives)
    if (leftOut !== undefined)
      add(
        "pool-import",
        name,
        `the import has left files of ${name} without parity, such as ${leftOut}`,
        "Correct that, and run: cfs pool import",
      );
  if (catalog.damaged.size > 0)
    add("pool-damage", "", `damaged on their drives: ${listOf(store, [...catalog.damaged])}`, "Run: cfs pool scrub --repair");
  if (catalog.stripes.uncoveredCount > 0)
    add(
      "pool-uncovered",
      "",
      `${formatCount(catalog.stripes.uncoveredCount)} unreadable blocks have no parity`,
      "To name their files: cfs pool scrub --repair",
    );
  for (const { path, problem } of content.files)
    if (problem !== null && !store.drives.isOnMissingDrive(path))
      add("pool-content", path, `the content file ${path} is not current: ${problem}`);
  for (const { name, waitedMs, error } of running?.waits?.filter(({ isStuck }) => isStuck) ?? [])
    add(
      "worker-stuck",
      name,
      `the worker ${name} is stuck for ${formatDuration(waitedMs / 1000)}: ${error || "it makes no progress"}`,
      "Look into the log of the pool, and of the kernel",
    );
  return { drives, tolerance, problems: tolerance < 0 ? problems.map((one) => keepingDisk(one, drives)) : problems };
}

/** `running` is null for a pool that no process has open. */
export async function poolStatus(store: Store, running: Running | null): Promise<PoolStatus> {
  const { catalog, content } = store;
  await store.disks.look();
  const judgement = await poolProblems(store, running);
  const { drives, tolerance, problems: found } = judgement;
  const [problems, failure] = [found.map(withAdvice), running?.commits.failure ?? null];
  if (running === null && catalog.header.isInUse) problems.push(await interruption(store));
  const { bytes = 0, ms = 0 } = running?.commits.lag ?? {};
  const { scrubbedSec } = catalog.header;
  return {
    health: failure !== null || tolerance < 0 ? "failed" : problems.length > 0 ? "degraded" : "ok",
    mountpoint: running?.mountpoint ?? null,
    pid: running === null ? null : process.pid,
    hasPassthrough: running?.hasPassthrough ?? false,
    tolerance: spareCountOf(judgement),
    lag: { bytes, seconds: Math.round(ms) / 1000, secondsMax: Math.round(running?.commits.lagMsMax ?? 0) / 1000 },
    drives,
    content: content.files.map(({ path, problem }) => ({
      path,
      problem: problem ?? (store.drives.isOnMissingDrive(path) ? "its drive is missing" : null),
    })),
    job: running?.job ?? null,
    scrubbedAt: scrubbedSec === null ? null : new Date(scrubbedSec * 1000).toISOString(),
    scrub: scrubAgeOf(store),
    problems,
    notes: [...retiredNotes(store, drives), ...(await notesOf(store))],
  };
}
