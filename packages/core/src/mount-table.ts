/**
 * What the kernel says is mounted (/proc/self/mounts, proc_pid_mounts(5)), and where a path leads
 * without asking any cfs mount.
 *
 * Invariant: nothing here touches a path on a cfs mount. A mount whose process died answers
 * ENOTCONN, and one whose server is away answers not at all: whoever looks there to learn that
 * waits for ever.
 */
import { readFileSync, readlinkSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { CfsError } from "./errors.ts";

export interface MountEntry {
  readonly source: string;
  readonly mountpoint: string;
  /** "fuse.SUBTYPE" also where the kernel says "fuseblk.SUBTYPE". */
  readonly type: string;
  /** The kernel says so. It reports sync(2) and umount(2) only to such a FUSE mount. */
  readonly hasBlockDevice?: true;
  readonly options: string;
  /** Of a cfs mount that shows a directory below the root. `source` has only its servers. */
  readonly subdir?: string;
}

/** The source of a cfs mount is SERVERS or, as for NFS, SERVERS:/DIRECTORY. */
export function splitSource(text: string): Pick<MountEntry, "source" | "subdir"> {
  const [, source, subdir] = /^([^/]+):(\/.*)$/s.exec(text) ?? [];
  return source === undefined || subdir === undefined ? { source: text } : { source, subdir };
}

/** Spaces and the like are written as octal escapes there. */
export function unescapeOctal(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)));
}

export function listMounts(text: string = readFileSync("/proc/self/mounts", "utf8")): MountEntry[] {
  const entries: MountEntry[] = [];
  for (const line of text.split("\n")) {
    const [source, mountpoint, shownType, options] = line.split(" ");
    if (source !== undefined && mountpoint !== undefined && shownType !== undefined) {
      const type = shownType.replace(/^fuseblk\./, "fuse.");
      const origin = type === "fuse.cfs" ? splitSource(unescapeOctal(source)) : { source: unescapeOctal(source) };
      entries.push({
        ...origin,
        mountpoint: unescapeOctal(mountpoint),
        type,
        options: options ?? "",
        ...(type !== shownType && { hasBlockDevice: true }),
      });
    }
  }
  return entries;
}

/** The cfs mounts of this machine. */
export function listCfsMounts(): MountEntry[] {
  return listMounts().filter(({ type }) => type === "fuse.cfs");
}

/** The mount on top at exactly this path; null where nothing is mounted. */
export function mountAt(path: string, mounts: readonly MountEntry[] = listMounts()): MountEntry | null {
  return mounts.findLast(({ mountpoint }) => mountpoint === path) ?? null;
}

export interface Place {
  /** Without symbolic links, as far as no cfs mount had to be asked. */
  readonly path: string;
  /** The cfs mount that the path is on; null when it is on none. */
  readonly mount: MountEntry | null;
}

/** As many as the kernel follows. */
const linksMax = 40;
/** The kernel looks up no longer path. This bounds the cost of each name. */
const pathLengthMax = 4096;

/** Where a path leads, also a relative one. Names that do not exist are kept as they are. */
export function placeOf(path: string, mounts: readonly MountEntry[] = listMounts()): Place {
  // The next name is the last one.
  const names = namesOf(path.startsWith("/") ? path : `${resolve()}/${path}`).reverse();
  let at = "/";
  let links = 0;
  for (let name = names.pop(); name !== undefined; name = names.pop()) {
    if (name === "..") {
      at = dirname(at);
      continue;
    }
    const next = join(at, name);
    const mount = mountAt(next, mounts);
    if (mount?.type === "fuse.cfs" || next.length > pathLengthMax) return { path: join(next, names.reverse().join("/")), mount };
    const target = linkAt(next);
    if (target === null) {
      at = next;
      continue;
    }
    links++;
    if (links > linksMax) throw new CfsError("SYMLINK_LOOP", `${path} leads through more than ${linksMax} symbolic links`);
    names.push(...namesOf(target).reverse());
    if (target.startsWith("/")) at = "/";
  }
  return { path: at, mount: null };
}

/**
 * A drive inside a mount of cfs would wait for a server that waits for the drive. Says so without
 * touching the mount.
 */
export function mustBeOutsideCfs(paths: readonly string[], mounts?: readonly MountEntry[]): void {
  for (const path of paths) {
    const { mount } = placeOf(path, mounts);
    if (mount === null) continue;
    throw new CfsError("INVALID", `${path} is inside the cfs mount at ${mount.mountpoint}; a drive must be on a local file system`);
  }
}

function namesOf(path: string): string[] {
  return path.split("/").filter((name) => name !== "" && name !== ".");
}

function linkAt(path: string): string | null {
  try {
    return readlinkSync(path);
  } catch {
    // No link, or not there, or not to be read: whoever uses the path hears of it.
    return null;
  }
}

/** Both paths are normal. A directory is inside itself. */
export function isInside(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory === "/" ? "/" : `${directory}/`);
}
