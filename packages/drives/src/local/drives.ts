/**
 * The drives of a node at start: new ones are made only when all are new, otherwise each must be of this node.
 *
 * Beside the drives that are named, those come along that joined while the server ran, and those that were removed stay out
 * (present-drives.ts). With `isDegraded`, drives that cannot be used are left out as long as one can.
 * A first start that was stopped anywhere is ended by the next one: before any drive has an identity it begins anew, after that it goes on.
 * Invariant: nothing is written to any directory before all of them were looked at.
 */
import { readdir } from "node:fs/promises";
import { resolve } from "node:path";
import { CfsError, mustBeOutsideCfs, shellWord } from "@cfs/core";
import type { ClusterId, Logger, NodeId, Random } from "@cfs/core";
import { checkNew, devicesOf, Drive, finishFormat, notADirectory, openDrives as openExisting, readIdentity } from "@cfs/storage";
import type { DeviceWish, DriveIdentity, DriveOwner, DriveParts, PreparedDrive } from "@cfs/storage";
import { usualPlan } from "../state/copy-plan.ts";
import type { CopyPlan } from "../state/copy-plan.ts";
import { readRegistry } from "./drive-registry.ts";
import { mustBeFit, notItsDevice } from "./new-drives.ts";
import { presentDrives } from "./present-drives.ts";

export interface UnusableDrive {
  readonly path: string;
  readonly reason: string;
}

export interface OpenDrives {
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** Number of this node in the cluster. */
  readonly node: number;
  /** In the order of the command line; drives come and go while the server runs. */
  readonly list: Drive[];
  /** What the command line or the configuration has. */
  readonly named: readonly string[];
  /** True when the drives were made just now. */
  readonly isNew: boolean;
  /** What was named and is left out. */
  readonly unusable: readonly UnusableDrive[];
  /** Where journal and state lay at the start. */
  readonly plan: CopyPlan;
  /** "drive 0a1b2c3d, last seen at /srv/d2", as far as that is known. */
  nameOf(driveId: string): string;
  close(): void;
}

export interface OpenDrivesParts extends DriveParts {
  readonly logger: Logger;
}

export interface OpenDrivesOptions {
  /** Go on without drives that cannot be used. */
  readonly isDegraded: boolean;
  /** If the caller has looked for the present drives: the directories that led to them. */
  readonly named?: readonly string[];
  /** Whose new drives are. Default: of a new file system. */
  readonly newOwner?: () => Promise<DriveOwner>;
  /** For new drives, by their directories. A drive that exists finds its device by itself. */
  readonly devices?: ReadonlyMap<string, DeviceWish> | undefined;
}

interface Look {
  readonly path: string;
  /** Null when the directory is there and holds no identity. */
  readonly identity: DriveIdentity | null;
  /** Why it cannot be used. */
  readonly error: CfsError | null;
}

export async function openDrives(parts: OpenDrivesParts, data: readonly string[], options: OpenDrivesOptions): Promise<OpenDrives> {
  if (data.length === 0) throw new CfsError("INVALID", "a server needs at least one drive: --data DIR");
  const named = data.map((path) => resolve(path));
  const twice = named.find((path, index) => named.indexOf(path) !== index);
  if (twice !== undefined) throw new CfsError("INVALID", `${twice} is given twice with --data`);
  mustBeOutsideCfs(named);
  const paths = await presentDrives(named);
  const looks = await Promise.all(paths.map((path) => look(parts, path)));
  const isNew = looks.every(({ identity, error }) => identity === null && error === null);
  if (isNew) await mustBeFit(paths);
  for (const { path, identity } of looks)
    if (identity !== null && identity.device === undefined && options.devices?.has(path) === true) throw notItsDevice(path, identity);
  const { list: opened, unusable } = isNew
    ? { list: await format(parts, paths, options), unusable: [] }
    : await openKnown(parts, await finished(parts, looks), options);
  const { list, refused } = await admitAll(parts, opened, options);
  const [first] = list;
  if (!first) throw new CfsError("INVALID", "no drive was opened");
  const { clusterId, nodeId, node } = first.identity;
  const recorded = await readRegistry(paths, nodeId);
  return {
    clusterId,
    nodeId,
    node,
    list,
    named: options.named ?? named,
    isNew,
    plan: recorded?.plan ?? usualPlan,
    unusable: [...unusable, ...refused],
    nameOf: (driveId) => {
      const path = recorded?.drives.find((entry) => entry.driveId === driveId)?.path;
      return `drive ${driveId.slice(0, 8)}${path === undefined ? "" : `, last seen at ${path}`}`;
    },
    close: () => {
      for (const drive of list) drive.close();
    },
  };
}

/** What the other drives have of journal and state is old. A node must not vote or serve from it. */
export function mustHaveHome(drives: OpenDrives): void {
  const { homeIds } = drives.plan;
  if (homeIds.length === 0 || drives.list.some(({ driveId }) => homeIds.includes(driveId))) return;
  const names = homeIds.map((id) => drives.nameOf(id)).join("; ");
  const next =
    "bring such a drive back, and start again; if none is left, keep the other drives as they are, " +
    'and see "Journal and state" in docs/operating/drives.md';
  throw new CfsError("NO_DEVICE", `each drive with the journal and the state of this server is missing: ${names}`, { details: { next } });
}

/** Only when all are open, because a start that is refused must encrypt no drive. */
async function admitAll(
  { keys, logger }: OpenDrivesParts,
  drives: readonly Drive[],
  { isDegraded }: OpenDrivesOptions,
): Promise<{ list: Drive[]; refused: UnusableDrive[] }> {
  if (keys?.isOn === true && drives.some(({ identity }) => identity.wraps === undefined))
    logger.warn("encrypting the journal and the state of plain drives", { next: "for their file data: cfs admin encryption convert" });
  const errors = new Map<Drive, CfsError>();
  await Promise.all(drives.map(async (drive) => keys?.admit(drive).catch((reason: unknown) => errors.set(drive, CfsError.from(reason)))));
  const [first] = errors.values();
  if (first !== undefined && (!isDegraded || errors.size === drives.length)) {
    for (const drive of drives) drive.close();
    throw first;
  }
  for (const drive of errors.keys()) drive.close();
  const refused = [...errors].map(([{ path }, { text }]) => ({ path, reason: text }));
  for (const one of refused) logger.warn("starting without a drive that cannot be used", one);
  return { list: drives.filter((drive) => !errors.has(drive)), refused };
}

async function look({ io }: DriveParts, path: string): Promise<Look> {
  try {
    if (!(await readdir(path)).includes("identity.json")) return { path, identity: null, error: null };
    return { path, identity: await readIdentity(io, path), error: null };
  } catch (reason) {
    return { path, identity: null, error: reason instanceof CfsError ? reason : directoryError(path, reason) };
  }
}

export function directoryError(path: string, reason: unknown): CfsError {
  const code = (reason as NodeJS.ErrnoException).code;
  if (code === "ENOENT")
    return new CfsError("NOT_FOUND", `${path} does not exist`, {
      cause: reason,
      details: { next: `make it (mkdir -p ${shellWord(path)}), or mount the drive that belongs there` },
    });
  if (code === "ENOTDIR") return notADirectory(path, reason);
  return new CfsError(code === "EACCES" ? "ACCESS_DENIED" : "IO", `${path} cannot be read (${code ?? "unknown"})`, { cause: reason });
}

/** Drives that were being made when the first start was stopped are made to their end. */
async function finished(parts: OpenDrivesParts, looks: readonly Look[]): Promise<readonly Look[]> {
  const owner = looks.find(({ identity }) => identity !== null)?.identity;
  if (!owner) return looks;
  return Promise.all(
    looks.map(async (one) => {
      if (one.identity !== null || one.error !== null) return one;
      const identity = await finishFormat(parts, one.path, owner);
      if (identity !== null) parts.logger.info("completed a new drive that an interrupted start had begun", { path: one.path });
      return { ...one, identity };
    }),
  );
}

async function openKnown(
  parts: OpenDrivesParts,
  looks: readonly Look[],
  { isDegraded }: OpenDrivesOptions,
): Promise<{ list: Drive[]; unusable: UnusableDrive[] }> {
  const owner = looks.find(({ identity }) => identity !== null)?.identity;
  if (owner === null || owner === undefined)
    throw looks.find(({ error }) => error !== null)?.error ?? new CfsError("INVALID", "no drive can be used");
  return isDegraded ? openUsable(parts, looks, owner) : { list: await openNamed(parts, looks), unusable: [] };
}

async function openNamed(parts: OpenDrivesParts, wanted: readonly Look[]): Promise<Drive[]> {
  const unusable = wanted.find(({ error }) => error !== null);
  if (unusable?.error) throw withStep(unusable.error);
  try {
    return await openExisting(
      parts,
      wanted.map(({ path }) => path),
      null,
    );
  } catch (reason) {
    // An empty directory, as where a drive is not mounted; or a raw device that is missing.
    throw ["NOT_FOUND", "NO_DEVICE"].includes(CfsError.from(reason).code) && !("next" in CfsError.from(reason).details)
      ? withStep(CfsError.from(reason))
      : reason;
  }
}

/** The commands that mend a drive need a server that runs. */
function withStep(error: CfsError): CfsError {
  if (isRefusedAlways(error)) return error;
  return new CfsError(error.code, error.text, {
    cause: error,
    details: { next: "repair it, or start without it: --degraded; then use cfs admin drive add (when it is back) or replace" },
  });
}

/** Mistakes that `--degraded` does not pass over: a drive of others, one in use, one of a newer format. */
function isRefusedAlways({ code }: CfsError): boolean {
  return code === "INVALID" || code === "BUSY" || code === "NOT_SUPPORTED";
}

/** Each by itself: what cannot be opened is told and left out. Drives of other clusters and nodes are a mistake in any case. */
async function openUsable(
  parts: OpenDrivesParts,
  wanted: readonly Look[],
  owner: DriveIdentity,
): Promise<{ list: Drive[]; unusable: UnusableDrive[] }> {
  const list: Drive[] = [];
  const unusable: UnusableDrive[] = [];
  let locked: CfsError | null = null;
  try {
    for (const { path, error: failed } of wanted) {
      try {
        if (failed) throw failed;
        list.push(await Drive.open(parts, path, owner));
      } catch (reason) {
        const error = CfsError.from(reason);
        if (isRefusedAlways(error)) throw error;
        if (error.code === "NO_KEY") locked = error;
        const message = error.text;
        parts.logger.warn("starting without a drive that cannot be used", { path, reason: message });
        unusable.push({ path, reason: message });
      }
    }
    // One drive may have missed a rotation. A key that opens none is the wrong one.
    if (locked !== null && list.every(({ identity }) => identity.wraps === undefined)) throw locked;
  } catch (reason) {
    for (const drive of list) drive.close();
    throw reason;
  }
  return { list, unusable };
}

export function newId(random: Random): string {
  return Buffer.from(random.bytes(new Uint8Array(16))).toString("hex");
}

async function checkDevices({ io }: DriveParts, devices: ReadonlyMap<string, DeviceWish> = new Map()): Promise<void> {
  const pathByNumber = new Map<string, string>();
  for (const [folder, wish] of devices) {
    const number = await devicesOf(io).check(folder, wish);
    const other = pathByNumber.get(number);
    if (other !== undefined) throw new CfsError("INVALID", `${wish.path} is the same device as ${other}; each drive needs its own`);
    pathByNumber.set(number, wish.path);
  }
}

async function format(parts: OpenDrivesParts, paths: readonly string[], { newOwner, devices }: OpenDrivesOptions): Promise<Drive[]> {
  const { io, random, logger } = parts;
  for (const path of paths) await checkNew(io, path);
  await checkDevices(parts, devices);
  const owner = (await newOwner?.()) ?? { clusterId: newId(random) as ClusterId, nodeId: newId(random) as NodeId, node: 1 };
  const prepared: PreparedDrive[] = [];
  const drives: Drive[] = [];
  try {
    for (const path of paths) prepared.push(await Drive.prepare(parts, path, owner, devices?.get(path)));
    for (const drive of prepared) drives.push(await drive.commit());
  } catch (reason) {
    for (const drive of prepared) drive.cancel();
    throw reason;
  }
  const what = (owner.node ?? 1) === 1 ? "created a new file system" : "this node is new in the file system";
  logger.info(what, { clusterId: owner.clusterId, node: owner.node ?? 1, drives: drives.length });
  return drives;
}
