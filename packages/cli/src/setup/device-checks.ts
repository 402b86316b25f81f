/**
 * Checks the raw devices of a host before `cfs setup` changes anything, and asks before a wipe.
 *
 * Invariant: a device is wiped only for a server without drives, and never if it has the data of a
 * drive and belongs to the servers of this host. So a repeated command destroys nothing, also if
 * the kernel has renamed the disks, or a directory is not mounted.
 */
import { CfsError, shellWord } from "@cfs/core";
import { holdFileSystem } from "@cfs/trust";
import { type DeviceWish, mustHaveDevice, type WipeFlags, wipingIfAllowed } from "../input/device-flags.ts";
import type { Ui } from "../output/output.ts";
import { givenNames, isSandboxOpen } from "./device-access.ts";
import { type DeviceNode, mustHaveLastingName, nodeAt, overlap } from "./device-names.ts";
import { findUser } from "./service-user.ts";
import { hasSystemd } from "./systemd.ts";

/** Of one server. */
export interface ServerDrives {
  readonly data: readonly string[];
  readonly devices?: ReadonlyMap<string, DeviceWish>;
}

export interface CheckedDevice extends DeviceNode {
  readonly folder: string;
  readonly isToBeWiped: boolean;
}

interface Candidate {
  readonly folder: string;
  readonly path: string;
  readonly node: DeviceNode;
  /** The refusal that says what is on it; null if it is empty, or the drive's own. */
  readonly content: CfsError | null;
}

/** No directory has this path, so no label on a device counts as its own. */
const noFolder = "/proc/self/no-drive";

/** Throws if the device can be no drive, whatever is on it. */
async function contentOf(folder: string, path: string): Promise<CfsError | null> {
  try {
    await (await import("@cfs/server")).checkDevice(folder, { path, wipe: false });
    return null;
  } catch (reason) {
    if (reason instanceof CfsError && reason.code === "NOT_EMPTY") return reason;
    throw reason;
  }
}

function mustBeThere(path: string): DeviceNode {
  const node = nodeAt(path);
  if (node !== null) return node;
  throw new CfsError("NOT_FOUND", `there is no block device ${path}`, { details: { next: "name a disk or a partition; see: lsblk" } });
}

/** A drive keeps its kind, so its server would not start. */
function notItsKind(folder: string): CfsError {
  return new CfsError("EXISTS", `${folder} is a drive already, without a device`, {
    details: { next: "leave out --device; to move its data to a device, see: cfs setup device --help" },
  });
}

async function candidatesOf({ data, devices }: ServerDrives, isTyped: boolean, uid: number | undefined, ui: Ui): Promise<Candidate[]> {
  const [isNew, found] = [!holdFileSystem(data), [] as Candidate[]];
  for (const folder of data) {
    const path = devices?.get(folder)?.path;
    const identity = await (await import("@cfs/server")).checkDrive(folder);
    if (path !== undefined && identity !== null && identity.device === undefined) throw notItsKind(folder);
    if (identity?.device !== undefined && !isTyped && hasSystemd() && !isSandboxOpen())
      ui.note(`the unit hides the raw device of ${folder} from the server; to change that: cfs setup device DEVICE`);
    // The file of a server can name a device that was replaced long ago.
    if (path === undefined || (!isNew && !isTyped)) continue;
    if (!isNew && nodeAt(path) === null) {
      ui.note(`${path}, the device of ${folder}, is missing`);
      continue;
    }
    const node = mustBeThere(path);
    mustHaveLastingName(node);
    // The server may have it open.
    const isInService = !isNew && node.uid === uid;
    const content = isInService ? null : await contentOf(folder, path);
    // Only its own label makes a device empty for one directory, and filled for all others.
    if (!isNew && !isInService && (content !== null || (await contentOf(noFolder, path)) === null))
      throw new CfsError("EXISTS", `the server of ${folder} has its drives already, and ${path} is not the device of this one`, {
        details: { next: "the kernel may have renamed it; for a new device, see: cfs setup device --help" },
      });
    found.push({ folder, path, node, content });
  }
  return found;
}

function mustBeApart(all: readonly Candidate[]): void {
  for (const [at, { path, node }] of all.entries()) {
    const other = all.slice(0, at).find((earlier) => overlap(earlier.node, node));
    if (other !== undefined) throw new CfsError("INVALID", `${path} and ${other.path} share their space; each drive needs its own device`);
  }
}

function mustNotBeOurs({ path, node, content }: Candidate, uid: number | undefined): void {
  if (content?.text.includes("a drive of cfs") !== true) return;
  const isListed = givenNames().includes(node.lastingName ?? "");
  if (!isListed && node.uid !== uid) return;
  const release = isListed ? `cfs setup device --remove ${shellWord(path)}` : `chown root ${shellWord(path)}`;
  throw new CfsError("EXISTS", `${content.text}, and belongs to the servers of this host`, {
    details: { next: `mount the directory of its drive; if that is gone forever, run this before you use --wipe: ${release}` },
  });
}

/** The devices that the user cfs has to get. It writes nothing. */
export async function checkDevices(
  servers: readonly ServerDrives[],
  flags: WipeFlags & { readonly device?: readonly string[] },
  ui: Ui,
): Promise<CheckedDevice[]> {
  mustHaveDevice(flags, flags.device !== undefined);
  const [uid, all] = [(await findUser(ui.signal))?.uid, [] as Candidate[]];
  for (const server of servers) all.push(...(await candidatesOf(server, flags.device !== undefined, uid, ui)));
  mustBeApart(all);
  for (const one of all) mustNotBeOurs(one, uid);
  // The questions come last, so that no answer is in vain.
  for (const { content } of all)
    await wipingIfAllowed(flags, ui, (wipe) => (content === null || wipe ? Promise.resolve() : Promise.reject(content)));
  return all.map(({ folder, node, content }) => ({ ...node, folder, isToBeWiped: content !== null }));
}

/**
 * For a drive that is added later. What is on the device stays; `cfs admin drive` refuses or wipes
 * it.
 */
export async function checkLaterDevice(path: string, ui: Ui): Promise<DeviceNode> {
  const node = mustBeThere(path);
  mustHaveLastingName(node);
  const content = node.uid === (await findUser(ui.signal))?.uid ? null : await contentOf(noFolder, path);
  if (content !== null) ui.note(`${content.text}; a new drive takes it only with --wipe`);
  return node;
}
