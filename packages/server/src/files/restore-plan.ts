/** Finds the source and the target of a restore, and refuses one that cannot or may not run. */
import type { RestorePlanReply, RestoreRequest } from "@cfs/api";
import { CfsError, isReservedName, serviceFolderOn, serviceFolderRefusal, shellWord } from "@cfs/core";
import type { Name } from "@cfs/core";
import { isTopAt } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { hasOrigin, isCached, isRetained, live } from "@cfs/namespace";
import type { Inode, Snapshot } from "@cfs/namespace";
import type { ListedTrash } from "@cfs/session/server";
import type { Caller } from "@cfs/trust";
import { TenantRealm } from "../policies/tenant-realm.ts";
import { pairsOf } from "../sites/pair-book.ts";
import { deletedAt, entryIdOf, parseEntryId } from "./deleted-entries.ts";
import { above, mustBeListed, namesOf, Reach, spelled, topOf, wayTo } from "./reach.ts";
import type { ReachPorts, Way } from "./reach.ts";
import { isRootAdmin, mustExposeNothing } from "./restore-borders.ts";

interface Places {
  readonly path: string;
  readonly target: string;
  /** To the target. */
  readonly present: Way;
  /** Root restores a whole snapshot, and so chooses by itself who can read the result. */
  readonly mayGoAnywhere: boolean;
}

interface Source {
  readonly from: Inode;
  /** From the root down to `from`. */
  readonly line: readonly Inode[];
  readonly timeMs: number;
  readonly effect: RestorePlanReply["effect"];
  /** Both are null for the last deletes in a directory that exists. */
  readonly snapshot: Snapshot | null;
  readonly entry: ListedTrash | null;
}

export interface Plan extends Places, Source {
  /** With all that the caller has left open, so that it means the same later. */
  readonly request: RestoreRequest;
}

export const unfinishedMark = "user.cfs.unfinished-clone";

function exists(target: string): CfsError {
  return new CfsError("EXISTS", `${spelled(target)} exists`, { details: { next: "restore it under another name (--to PATH)" } });
}

function mustBeUnused({ target, present: { end }, mayGoAnywhere }: Places): void {
  if (end === null) return;
  if (!mayGoAnywhere || end.kind !== "directory" || target === "") throw exists(target);
  if (end.entryCount > 0)
    throw new CfsError("NOT_EMPTY", `${spelled(target)} is not empty`, { details: { next: "name a new or an empty directory" } });
}

async function inSnapshot(reach: Reach, snapshot: Snapshot, places: Places): Promise<Source> {
  const { path, target, present, mayGoAnywhere } = places;
  const { line, end: from } = await reach.wayIn(snapshot, path);
  mustBeListed(line.at(-1), snapshot);
  if (from === null) {
    const next = `see what it has: cfs admin ls --snapshot ${snapshot.name}`;
    throw new CfsError("NOT_FOUND", `the snapshot ${snapshot.name} has no ${spelled(path)}`, { details: { next } });
  }
  const source = { from, line, snapshot, entry: null, timeMs: snapshot.timeMs };
  const { end } = present;
  if (end === null) return { ...source, effect: "create" };
  if ((from.kind === "directory") !== (end.kind === "directory")) throw exists(target);
  if (target !== path) {
    // Anybody can set the mark on a directory of their own.
    const isUnfinished = end.xattrNames.includes(unfinishedMark) && (mayGoAnywhere || [0, from.uid].includes(end.uid));
    if (!isUnfinished) mustBeUnused(places);
    return { ...source, effect: "fill" };
  }
  if (end.kind === "directory" || !isRetained(end)) return { ...source, effect: "replace" };
  throw new CfsError("NOT_PERMITTED", `retention has locked ${spelled(path)}`, { details: exists(target).details });
}

async function inTrash(reach: Reach, entryId: string, { path, target, present }: Places): Promise<Source> {
  const { trash, views } = reach.engine;
  const id = entryId === "" ? null : parseEntryId(entryId, namesOf(path).at(-1) ?? ("." as Name));
  const { end } = present;
  // With an id: an earlier run has brought the directory back, and has ended before its entries.
  if (end?.kind === "directory" && (id === null ? target === path : id.ino === end.ino))
    return { from: end, line: present.line, snapshot: null, entry: null, timeMs: 0, effect: "fill" };
  const missing = new CfsError("NOT_FOUND", `the trash has no ${id === null ? "" : "such version of "}${spelled(path)}`, {
    details: { next: "see what it has: cfs admin trash list; and what snapshots have: cfs admin versions PATH" },
  });
  const entry = id === null ? (await deletedAt(reach, path))[0] : await trash.entry(id);
  if (entry?.path !== path || entry.timeUs < reach.sinceMs * 1000) throw missing;
  if (end !== null) throw exists(target);
  // A missing directory comes back in its newest version, which can be that of another user.
  const homes = present.line.length < namesOf(path).length ? await deletedAt(reach, above(path)) : [];
  if ((homes.find(({ kind }) => kind === "directory")?.ino ?? entry.parent) !== entry.parent)
    throw new CfsError("NOT_FOUND", `${spelled(above(path))} was deleted more than once`, {
      details: { next: "restore that directory first" },
    });
  const from = await views.inode(live, entry.ino);
  if (from === null) throw missing;
  const line = [from];
  for (let ino: Inode["parent"] = entry.parent; line.length <= namesOf(path).length;) {
    const directory: Inode | null = ino === 0 ? null : await views.inode(live, ino);
    if (directory === null) throw missing;
    line.unshift(directory);
    ino = directory.parent;
  }
  return { from, line, snapshot: null, entry, timeMs: Math.floor(entry.timeUs / 1000), effect: "create" };
}

function mustHavePlace({ path, target, present, mayGoAnywhere }: Places): void {
  const names = namesOf(target);
  const own = mayGoAnywhere ? undefined : [...namesOf(path), ...names].find(isReservedName);
  if (own !== undefined || (target !== path && names.at(-1) === ".snapshots"))
    throw new CfsError("NOT_PERMITTED", `the name ${spelled(own ?? ".snapshots")} belongs to cfs itself`, {
      details: { next: "restore the directory above it, or choose another name" },
    });
  if (present.line.some(hasOrigin))
    throw new CfsError("READ_ONLY", `${spelled(target)} belongs to a directory that shows a bucket, so no restore can go there`, {
      details: { next: "restore it to a place outside (--to PATH)" },
    });
  const last = present.line.at(-1);
  const reached = spelled(`/${names.slice(0, present.line.length - 1).join("/")}`);
  if (present.end === null && last?.kind !== "directory")
    throw new CfsError("NOT_DIRECTORY", `${reached} is a ${last?.kind} now`, { details: { next: "move it away first" } });
  if (target !== path && present.line.length < names.length)
    throw new CfsError("NOT_FOUND", `the directory of ${spelled(target)} does not exist`, { details: { next: "restore it in place" } });
  if (present.line.some(isCached) && !(mayGoAnywhere && target !== path))
    throw new CfsError("BUSY", `${spelled(target)} is in a cache, which would delete the restored files`, {
      details: { next: "make it an ordinary directory first: cfs admin cache remove" },
    });
}

/** A folder that is gone has no service running on it, so it may come back as a whole. */
async function mustSpareServices(engine: Ports<"shards" | "views">, { path, target, present }: Places): Promise<void> {
  const names = namesOf(target);
  const folder = await serviceFolderOn(names, (top) => isTopAt(engine, top));
  if (folder === null || (folder.length === names.length && target === path && present.end === null)) return;
  throw serviceFolderRefusal(spelled(`/${folder.join("/")}`));
}

function mustBeNoCopy(engine: Ports<"shards">, { present }: Places): void {
  const copy = pairsOf(engine).find(({ role, root }) => role === "copy" && present.line.some(({ ino }) => ino === root));
  if (copy !== undefined)
    throw new CfsError("NOT_PERMITTED", `${copy.path} is a one-way copy of another site, which would undo the restore`, {
      details: { next: "restore on that site; if it is lost, first run: cfs admin site promote" },
    });
}

export async function planRestore(engine: ReachPorts, asked: RestoreRequest, caller: Caller): Promise<Plan> {
  if (asked.snapshot === "" ? asked.path === "" : asked.entryId !== "" || asked.sinceMs !== 0)
    throw new CfsError("INVALID", "a restore needs either a snapshot, or the path of something in the trash");
  const reach = await Reach.of(engine, caller);
  const snapshot = asked.snapshot === "" ? null : await reach.snapshot(asked.snapshot);
  const path = reach.path(asked.path, snapshot);
  const target = asked.to === "" ? path : reach.path(asked.to);
  const mayGoAnywhere = snapshot !== null && path === topOf(snapshot) && isRootAdmin(caller);
  const places = { path, target, present: await wayTo(engine, live, target), mayGoAnywhere };
  // Who names a target expects that nothing is replaced.
  if (asked.to !== "" && target === path) mustBeUnused(places);
  mustHavePlace(places);
  await mustSpareServices(engine, places);
  // Root gets a note instead, because it could write there on a mount too.
  if (!mayGoAnywhere) mustBeNoCopy(engine, places);
  const source = await (snapshot === null ? inTrash(reach, asked.entryId, places) : inSnapshot(reach, snapshot, places));
  const entryId = source.entry === null ? asked.entryId : entryIdOf(source.entry);
  const request = {
    snapshot: asked.snapshot,
    path: spelled(path),
    to: target === path ? "" : spelled(target),
    entryId,
    sinceMs: asked.sinceMs,
  };
  const plan = { ...places, ...source, request };
  // Without both, each entry goes back into the very directory that it has left.
  const hasSource = source.snapshot !== null || source.entry !== null;
  if (hasSource && !mayGoAnywhere) await mustExposeNothing(engine, plan);
  const keepsPresent = snapshot !== null && target === path && (source.effect === "replace" || source.from.kind === "directory");
  if (keepsPresent) await (await TenantRealm.of(engine, caller))?.mustHaveRoomForSnapshots(1);
  return plan;
}

export function commandOf({ snapshot, path, to, entryId, sinceMs }: RestoreRequest): string {
  const words = snapshot === "" ? ["trash", "restore", path] : ["snapshot", "restore", snapshot, "--path", path];
  if (entryId !== "") words.push("--id", entryId);
  if (sinceMs !== 0) words.push("--since", new Date(sinceMs).toISOString().replace(/\.\d+/, ""));
  if (to !== "") words.push("--to", to);
  return `cfs admin ${words.map(shellWord).join(" ")}`;
}
