/**
 * Makes the folders of a new server that serves S3, so that its first start is one command.
 *
 * A folder is also missing or empty when its disk is not mounted. A new file system there would
 * hide all data. So no folder is made that a server has used, and none is made or taken that
 * belongs on a disk which is not there.
 */
import { hash } from "node:crypto";
import {
  closeSync,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, relative } from "node:path";
import { CfsError, shellWord } from "@cfs/core";
import { holdFileSystem } from "@cfs/trust";

export interface Machine {
  readonly home: string;
  /** The files that list what should be mounted, and what is. */
  readonly fstab: string;
  readonly mounts: string;
  /** Directories that have only mount points. */
  readonly diskPlaces: readonly string[];
}

export const machineOf = (home: string): Machine => ({
  home,
  fstab: "/etc/fstab",
  mounts: "/proc/self/mounts",
  diskPlaces: ["/mnt", "/media", "/run/media", "/run/mount"],
});

const noteOf = (home: string, path: string): string => join(home, ".cfs", `used-${hash("sha256", path).slice(0, 32)}`);
const isWithin = (inner: string, outer: string): boolean => `${inner}/`.startsWith(`${outer}/`);

/** A symbolic link counts, also if it leads nowhere. */
function isThere(path: string): boolean {
  try {
    return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
  } catch {
    // The server reports what is wrong with such a path.
    return true;
  }
}

const deepestThere = (path: string): string => (isThere(path) ? path : deepestThere(dirname(path)));

/** The file has the form of fstab. The root is left out, because it is always there. */
function mountPointsIn(file: string): string[] {
  const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n") : [];
  const points = lines.filter((line) => !/^\s*#/.test(line)).map((line) => line.trim().split(/\s+/)[1] ?? "");
  const plain = points.map((point) =>
    point.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8))),
  );
  return plain.map((point) => point.replace(/\/+$/, "")).filter((point) => point.startsWith("/"));
}

function realPathOf(path: string): string {
  const there = deepestThere(path);
  return existsSync(there) ? join(realpathSync(there), relative(there, path)) : path;
}

function mountPointsOver(path: string, { mounts }: Machine): string[] {
  const real = realPathOf(path);
  return mountPointsIn(mounts).filter((point) => isWithin(real, point));
}

/** Also for a folder that exists, because a mount point stays behind as an empty one. */
function mustHaveItsDisk(machine: Machine, path: string): void {
  const [note, real, mounted] = [noteOf(machine.home, path), realPathOf(path), mountPointsOver(path, machine)];
  for (const [list, otherwise] of [
    [machine.fstab, `name another folder, or take its line out of ${machine.fstab}`],
    [note, `for a new, empty file system without it: rm ${shellWord(note)}`],
  ] as const) {
    const absent = mountPointsIn(list)
      .map(realPathOf)
      .find((point) => isWithin(real, point) && !mounted.includes(point));
    if (absent !== undefined)
      throw new CfsError("NOT_FOUND", `${path} belongs on the disk at ${absent}, which is not mounted`, {
        details: { next: `mount that disk; or ${otherwise}` },
      });
  }
}

/** Null if nothing speaks against making the folder. */
function signOfAbsentDisk({ home, diskPlaces }: Machine, path: string): string | null {
  if (existsSync(noteOf(home, path))) return "a server has had its data there";
  const [there, real] = [deepestThere(path), realPathOf(path)];
  if (!existsSync(there)) return `the link ${there} leads nowhere`;
  const place = diskPlaces.find((one) => isWithin(real, one));
  const isOnNoDisk = place !== undefined && statSync(there).dev === statSync(deepestThere(dirname(place))).dev;
  return isOnNoDisk ? `no disk is mounted for it in ${place}` : null;
}

/** A power cut must not take the name of a folder that has data by then. */
function makeDurably(path: string): void {
  const there = deepestThere(path);
  try {
    mkdirSync(dirname(path), { recursive: true });
    mkdirSync(path, { recursive: true, mode: 0o700 });
    for (let at = path; at !== there; at = dirname(at)) {
      const descriptor = openSync(dirname(at), "r");
      fsyncSync(descriptor);
      closeSync(descriptor);
    }
  } catch (cause) {
    throw new CfsError("ACCESS_DENIED", `${path} does not exist, and cannot be made (${(cause as NodeJS.ErrnoException).code})`, {
      cause,
      details: { next: "name a folder that this user may write, such as --data ~/cfs" },
    });
  }
}

/** Returns the folders that it has made. Beside a drive with data, a missing one is never new. */
export function makeDataFolders(machine: Machine, data: readonly string[]): string[] {
  if (holdFileSystem(data)) return [];
  for (const path of data) mustHaveItsDisk(machine, path);
  const missing = data.filter((path) => !isThere(path));
  for (const path of missing) {
    const sign = signOfAbsentDisk(machine, path);
    if (sign === null) continue;
    const next = `mount the disk that belongs there; for a new, empty file system: mkdir -p ${shellWord(path)}`;
    throw new CfsError("NOT_FOUND", `${path} does not exist, and ${sign}`, { details: { next } });
  }
  for (const path of missing) makeDurably(path);
  return missing;
}

/** Returns why it has failed, or null. A server runs without these notes. */
export function noteDataFolders(machine: Machine, data: readonly string[]): string | null {
  const escaped = (path: string): string => path.replaceAll(/[ \t\n\\]/g, (mark) => `\\${mark.charCodeAt(0).toString(8).padStart(3, "0")}`);
  try {
    mkdirSync(join(machine.home, ".cfs"), { recursive: true, mode: 0o700 });
    // The note of a drive that is missing now must stay as it is.
    for (const path of data.filter((one) => holdFileSystem([one]))) {
      const lines = mountPointsOver(path, machine).map((point) => `disk ${escaped(point)}\n`);
      writeFileSync(noteOf(machine.home, path), `# a server has used ${escaped(path)}\n${lines.join("")}`, { mode: 0o600, flush: true });
    }
    return null;
  } catch (reason) {
    return CfsError.from(reason).text;
  }
}
