/**
 * The files below /.volumes of a cluster, by paths of the form DIRECTORY/FILE. Only root can use
 * them.
 */
import { constants } from "node:fs";
import { CfsError, gatewayFolders, rootInode } from "@cfs/core";
import type { ErrorCode, InodeNumber, Name } from "@cfs/core";
import { seekData, seekHole } from "@cfs/namespace";
import { namesIn } from "@cfs/vfs";
import type { Awaitable, Caller, GuardedVfs } from "@cfs/vfs";

export const root: Caller = { uid: 0, gid: 0, pid: 0, groups: null };
export const plainWrite = { killSetId: false, fromPageCache: false } as const;
/** FALLOC_FL_PUNCH_HOLE with FALLOC_FL_KEEP_SIZE. */
export const punchHole = 3;
const topName = gatewayFolders.volumes;

export interface VolumeFile extends AsyncDisposable {
  readonly ino: InodeNumber;
  readonly handle: number;
}

/**
 * Null if `work` fails with one of the codes. STALE_HANDLE can mean that a file is gone, or that
 * the session has ended. Another attempt shows which.
 */
export async function unless<T>(codes: readonly ErrorCode[], work: () => Awaitable<T>, attempts = 3): Promise<T | null> {
  try {
    return await work();
  } catch (reason) {
    const { code } = CfsError.from(reason);
    if (codes.includes(code)) return null;
    if (code === "STALE_HANDLE" && attempts > 1) return unless(codes, work, attempts - 1);
    throw reason;
  }
}

/** The codes for something that another process has removed. */
export const gone: readonly ErrorCode[] = ["NOT_FOUND", "NO_DATA"];

async function lookup(vfs: GuardedVfs, parent: InodeNumber, name: string): Promise<InodeNumber> {
  const { ino } = (await vfs.lookup(parent, name as Name, root)).attributes;
  vfs.forget(ino, 1);
  return ino;
}

async function ensure(
  vfs: GuardedVfs,
  parent: InodeNumber,
  name: string,
  kind: "file" | "directory",
  beside?: InodeNumber,
): Promise<InodeNumber> {
  const found = await unless(["NOT_FOUND"], () => lookup(vfs, parent, name));
  if (found !== null) return found;
  const node = {
    kind,
    mode: kind === "file" ? 0o600 : 0o700,
    umask: 0,
    rdev: 0,
    target: null,
    ...(beside === undefined ? {} : { beside }),
  };
  const made = await unless(["EXISTS"], () => vfs.makeNode(parent, name as Name, node, root));
  if (made !== null) vfs.forget(made.attributes.ino, 1);
  await vfs.whenDurable();
  return lookup(vfs, parent, name);
}

export function directoryOf(path: string): string {
  return path.slice(0, path.indexOf("/"));
}

export function nameOf(path: string): string {
  return path.slice(path.indexOf("/") + 1);
}

export class VolumeFiles {
  readonly vfs: GuardedVfs;
  readonly top: InodeNumber;
  readonly checkLeases: () => void;

  private constructor(vfs: GuardedVfs, top: InodeNumber, checkLeases: () => void) {
    this.checkLeases = checkLeases;
    this.vfs = vfs;
    this.top = top;
  }

  static async open(vfs: GuardedVfs, checkLeases: () => void): Promise<VolumeFiles> {
    const top = await ensure(vfs, vfs.root ?? rootInode, topName, "directory");
    const { kind, uid } = (await vfs.getAttributes(top)).attributes;
    if (kind === "directory" && uid === 0) return new VolumeFiles(vfs, top, checkLeases);
    throw new CfsError("EXISTS", `/${topName} in the file system is not a directory of root`, {
      details: { next: "rename it in a mount" },
    });
  }

  directory(name: string): Promise<InodeNumber> {
    this.checkLeases();
    return lookup(this.vfs, this.top, name);
  }

  /** `beside`: an inode whose shard it goes to. */
  makeDirectory(name: string, beside?: InodeNumber): Promise<InodeNumber> {
    return ensure(this.vfs, this.top, name, "directory", beside);
  }

  async removeIfEmpty(name: string): Promise<void> {
    await unless(["NOT_EMPTY", ...gone], () => this.vfs.removeDirectory(this.top, name as Name, root));
  }

  async list(directory: string): Promise<string[]> {
    return (await namesIn(this.vfs, await this.directory(directory), root)).filter((name) => !name.startsWith("."));
  }

  async find(path: string): Promise<InodeNumber> {
    return lookup(this.vfs, await this.directory(directoryOf(path)), nameOf(path));
  }

  async open(path: string, mode: "read" | "write" | "create"): Promise<VolumeFile> {
    const { vfs } = this;
    const ino =
      mode === "create" ? await ensure(vfs, await this.directory(directoryOf(path)), nameOf(path), "file") : await this.find(path);
    const { handle } = await vfs.open(ino, constants.O_NOATIME | (mode === "read" ? constants.O_RDONLY : constants.O_RDWR), root);
    return { ino, handle, [Symbol.asyncDispose]: async () => vfs.release(handle) };
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths)
      await unless(gone, async () => this.vfs.unlink(await this.directory(directoryOf(path)), nameOf(path) as Name, root));
    await this.vfs.whenDurable();
  }

  /** A mark is an extended attribute whose name says what it means. */
  async mark(ino: InodeNumber, name: string, value = ""): Promise<void> {
    await this.vfs.setXattr(ino, name, Buffer.from(value), 0, false, root);
  }

  async xattrNames(ino: InodeNumber, prefix: string): Promise<string[]> {
    return (await this.vfs.listXattr(ino, root)).filter((name) => name.startsWith(prefix));
  }

  async removeXattrs(ino: InodeNumber, names: readonly string[]): Promise<void> {
    for (const name of names) await unless(["NO_DATA"], () => this.vfs.removeXattr(ino, name, root));
  }

  /** Infinity if there is none. */
  async next(what: "data" | "hole", { handle }: VolumeFile, offsetBytes: number): Promise<number> {
    return (await unless(["NO_DEVICE"], () => this.vfs.seek(handle, offsetBytes, what === "data" ? seekData : seekHole))) ?? Infinity;
  }
}
