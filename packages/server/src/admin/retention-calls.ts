/** The admin calls about retention, on the coordinator. A wrong request changes nothing. */
import type { RetentionDefaultInfo, RetentionInfo, RetentionSetRequest } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, isDraftPath, shownMoment } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { LockStep, Ports } from "@cfs/engine";
import { hasOrigin, isCached, live, nameBytesMax, noLock } from "@cfs/namespace";
import type { RetentionDefault, RetentionLock, Snapshot } from "@cfs/namespace";
import type { Policies } from "../policies/policies.ts";
import { nameOf } from "./snapshot-calls.ts";

export type RetentionPorts = Ports<"views" | "snapshots" | "keep">;

type RetentionCalls = Pick<ServingCalls, `retention${"Set" | "Hold" | "Release" | "Remove" | "Show" | "List"}`>;

/** `path` is bytes. */
type Place = { readonly kind: "file" | "directory"; readonly ino: InodeNumber; readonly directory: InodeNumber; readonly path: string };
type Target = Place | { readonly kind: "snapshot"; readonly name: Name };

const keepSecMax = 36_525 * 86_400;

const secondsOf = (ms: number): number => Math.ceil(ms / 1000);
const shownTarget = (target: Target): string => (target.kind === "snapshot" ? `the snapshot ${target.name}` : shownName(target.path));

function invalid(problem: string, next?: string): never {
  throw new CfsError("INVALID", problem, next === undefined ? {} : { details: { next } });
}

/** The mounts first send what they have, so the path means what their programs see. */
async function targetOf(
  { snapshots, views }: Ports<"views" | "snapshots">,
  { path, snapshot }: { path: string; snapshot: string },
): Promise<Target> {
  if ((path === "") === (snapshot === "")) invalid("name either a path or a snapshot");
  if (snapshot !== "") return { kind: "snapshot", name: nameOf(snapshot) };
  await snapshots.flushMounts();
  try {
    const { root, path: bytes } = await snapshots.directoryNow(path);
    return { kind: "directory", ino: root, directory: root, path: bytes };
  } catch (reason) {
    if (CfsError.from(reason).code !== "NOT_DIRECTORY") throw reason;
    const at = path.lastIndexOf("/");
    const above = await snapshots.directoryNow(path.slice(0, at + 1));
    const name = Buffer.from(path.slice(at + 1)).toString("latin1") as Name;
    const dirent = name === "" || name.length > nameBytesMax ? null : await views.dirent(live, above.root, name);
    if (dirent === null) throw reason;
    const bytes = `${above.path.replace(/\/$/, "")}/${name}`;
    if (dirent.kind !== "file") invalid(`${shownName(bytes)} is no regular file, so it cannot have a lock`);
    return { kind: "file", ino: dirent.ino, directory: above.root, path: bytes };
  }
}

function snapshotInfo({ name, path, lock = noLock }: Snapshot): RetentionInfo {
  return { kind: "snapshot", path: shownName(path), snapshot: name, untilMs: lock.untilSec * 1000, isHeld: lock.isHeld, rule: null };
}

async function defaultInfo({ keep }: Ports<"keep">, setting: RetentionDefault): Promise<RetentionDefaultInfo> {
  const { path, keepSec, afterSec } = await keep.directories.placed(setting);
  return { path: shownName(path), keepMs: keepSec * 1000, afterMs: afterSec * 1000 };
}

/** What keeps locks away from it. Null if nothing does. */
async function lockFreeOf({ views }: Ports<"views">, { ino }: Place): Promise<"a cache" | "an origin" | null> {
  const inode = (await views.inode(live, ino)) ?? { xattrNames: [] };
  return isCached(inode) ? "a cache" : hasOrigin(inode) ? "an origin" : null;
}

async function infoOf(engine: RetentionPorts, target: Target): Promise<RetentionInfo> {
  const { keep, snapshots } = engine;
  if (target.kind === "snapshot") return snapshotInfo(await snapshots.named(target.name));
  const { untilSec, isHeld }: RetentionLock = target.kind === "file" ? await keep.retention.file(target.ino, null) : noLock;
  const defaults = (await lockFreeOf(engine, target)) === null ? keep.directories.settings.defaults : [];
  const setting = await keep.defaults.defaultOf(defaults, target.directory);
  const rule = setting === null ? null : await defaultInfo(engine, setting);
  return { kind: target.kind, path: shownName(target.path), snapshot: "", untilMs: untilSec * 1000, isHeld, rule };
}

async function changeLock(engine: RetentionPorts, target: Target, step: LockStep): Promise<RetentionInfo> {
  if (target.kind === "directory")
    invalid(`${shownTarget(target)} is a directory, and only files and snapshots have a legal hold`, "hold a snapshot of it");
  if (target.kind === "file" && isDraftPath(target.path) && (step.kind === "date" || step.isHeld))
    invalid(`${shownTarget(target)} is unfinished work of cfs, which a lock would stop`, "lock the file when it has its real name");
  const { untilMs } = await infoOf(engine, target);
  if (step.kind === "date" && step.untilSec * 1000 < untilMs) {
    const text = `${shownTarget(target)} is locked until ${shownMoment(untilMs)}, and a date can only grow`;
    throw new CfsError("NOT_PERMITTED", text, { details: { next: "give a later date; --for counts from now" } });
  }
  const lockFree = target.kind === "snapshot" ? null : await lockFreeOf(engine, target);
  if (lockFree !== null) invalid(`${shownTarget(target)} belongs to ${lockFree}, whose files cannot be locked`);
  if (target.kind === "snapshot") await engine.snapshots.changeLock(target.name, step);
  else await engine.keep.retention.file(target.ino, step);
  return infoOf(engine, target);
}

async function setDefault(
  { keep }: Ports<"keep">,
  policies: Policies,
  { ino: root, path }: Place,
  request: RetentionSetRequest,
): Promise<void> {
  if (request.untilMs > 0) invalid(`${shownName(path)} is a directory, whose new files get a period and no fixed date`, "use --for");
  const given = { retention: secondsOf(request.keepMs), "retention.after": secondsOf(request.afterMs) || undefined };
  await policies.put("retention", { root, path }, given);
  if (request.includesExisting) await keep.defaults.arrive(root, [root]);
}

async function set(engine: RetentionPorts, policies: Policies, request: RetentionSetRequest): Promise<RetentionInfo> {
  const { keepMs, untilMs, afterMs, includesExisting } = request;
  if (keepMs > 0 === untilMs > 0) invalid("a lock needs either a period or a date");
  const target = await targetOf(engine, request);
  const { nowSec, beginSec } = engine.keep.retention;
  if (beginSec === null && keepMs > 0 && target.kind !== "directory") {
    const next = "give the lock a date, or see: cfs admin time show";
    throw new CfsError("BUSY", "the clocks have jumped far ahead, and a period from now could be too long for good", { details: { next } });
  }
  const fromSec = (beginSec ?? nowSec) + 1;
  // The clock is rounded down to a second, and no lock may end early.
  const untilSec = keepMs > 0 ? fromSec + secondsOf(keepMs) : secondsOf(untilMs);
  if (untilSec > fromSec + keepSecMax) invalid("a lock lasts for 100 years at most");
  if (untilSec <= nowSec) invalid(`${shownMoment(untilSec * 1000)} is in the past; the server has ${shownMoment(nowSec * 1000)}`);
  if (target.kind === "directory") return setDefault(engine, policies, target, request).then(() => infoOf(engine, target));
  if (afterMs > 0 || includesExisting) invalid(`--after and --existing are for directories, and ${shownTarget(target)} is none`);
  return changeLock(engine, target, { kind: "date", untilSec });
}

export function retentionCalls(engine: RetentionPorts, policies: Policies): RetentionCalls {
  const { keep, snapshots } = engine;
  return {
    retentionSet: (request) => set(engine, policies, request),
    retentionHold: async (request) => changeLock(engine, await targetOf(engine, request), { kind: "hold", isHeld: true }),
    retentionRelease: async (request) => changeLock(engine, await targetOf(engine, request), { kind: "hold", isHeld: false }),
    retentionShow: async (request) => infoOf(engine, await targetOf(engine, request)),
    retentionRemove: async ({ path }) => {
      const target = await targetOf(engine, { path, snapshot: "" });
      if (target.kind !== "directory") invalid(`${shownTarget(target)} is no directory; the date of a file cannot be taken away`);
      await policies.remove("retention", { root: target.ino, path: target.path });
      return infoOf(engine, target);
    },
    retentionList: async () => {
      return {
        defaults: await Promise.all(keep.directories.settings.defaults.map((setting) => defaultInfo(engine, setting))),
        snapshots: (await snapshots.list()).filter(({ lock }) => lock !== undefined).map(snapshotInfo),
        ...(await keep.retention.sums()),
      };
    },
  };
}
