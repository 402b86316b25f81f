/**
 * The calls that change names.
 *
 * Invariants: a change is durable before its reply, because a container ends with its program, and
 * the agent with it. A repeated call touches only the inodes in its note. So it never removes or
 * moves a file that has taken the name since.
 */
import { dirname } from "node:path/posix";
import { CfsError } from "@cfs/core";
import type { FileSystem } from "@cfs/library";
import { renameToNew } from "@cfs/library/replacements";
import { unlessCode } from "./call.ts";
import type { Call, Handlers } from "./call.ts";
import type { Requests } from "./requests.ts";

export function parentOf(path: Buffer): Buffer {
  return Buffer.from(dirname(path.toString("latin1")), "latin1");
}

async function inodeAt(fs: FileSystem, path: Buffer): Promise<string> {
  return String((await fs.lstat(path, { bigint: true })).ino);
}

export async function isAt(fs: FileSystem, path: Buffer, ino: string | undefined): Promise<boolean> {
  return ino !== undefined && ino === (await unlessCode(["ENOENT", "ENOTDIR"], inodeAt(fs, path)));
}

/** `fs.sync` would also report the failed writes of other programs. */
export async function sync(fs: FileSystem, path: Buffer): Promise<void> {
  await using handle = await unlessCode(["ENOENT", "EACCES", "ENXIO"], fs.open(path));
  await (handle ?? fs).sync();
}

/** Users of fsspec expect of a new file what a bucket does. */
export async function withParents<Value>(fs: FileSystem, path: Buffer, create: () => Promise<Value>): Promise<Value> {
  const made = await unlessCode(["ENOENT"], create());
  if (made !== null) return made;
  await fs.mkdir(parentOf(path), { recursive: true });
  return create();
}

/** Its note follows the change: an earlier one would let two callers claim the same new name. */
export async function makeOnce({ fs, channel }: Call, path: Buffer, note: string | undefined, make: () => Promise<unknown>): Promise<void> {
  if (!(await isAt(fs, path, note))) {
    await make();
    await channel.sendMore({ note: await unlessCode(["ENOENT"], inodeAt(fs, path)) });
  }
  await sync(fs, parentOf(path));
}

async function renameOnce({ path, target, note }: Requests["rename"], { fs, channel }: Call, rename: () => Promise<void>): Promise<void> {
  if (note === undefined) await channel.sendMore({ note: await inodeAt(fs, path) });
  if (note === undefined || (await isAt(fs, path, note))) await withParents(fs, target, rename);
  else if (!(await isAt(fs, target, note)))
    throw new CfsError("STALE_HANDLE", "another program moved or deleted the file while cfs agent restarted; the rename may have happened");
  await sync(fs, parentOf(target));
}

export const nameCalls: Handlers<"mkdir" | "remove" | "rename" | "renameToNew" | "copy" | "chmod" | "touch"> = {
  async mkdir({ path, makesParents, mayExist, note }, call) {
    const { fs } = call;
    if (!mayExist) await makeOnce(call, path, note, () => (makesParents ? withParents(fs, path, () => fs.mkdir(path)) : fs.mkdir(path)));
    else if ((await fs.mkdir(path, { recursive: true })) !== undefined) await sync(fs, parentOf(path));
  },

  async remove({ paths, kind, note }, { fs, channel }) {
    const inodes = note ?? (await Promise.all(paths.map((path) => inodeAt(fs, path))));
    await channel.sendMore({ note: inodes });
    for (const [index, path] of paths.entries()) {
      channel.signal.throwIfAborted();
      if (note !== undefined && !(await isAt(fs, path, note[index]))) continue;
      await (kind === "tree" ? fs.rm(path, { recursive: true }) : kind === "file" ? fs.unlink(path) : fs.rmdir(path));
    }
    const parents = new Map(paths.map(parentOf).map((parent) => [parent.toString("latin1"), parent]));
    for (const parent of parents.values()) await sync(fs, parent);
  },

  rename: (request, call) => renameOnce(request, call, () => call.fs.rename(request.path, request.target)),
  renameToNew: (request, call) => renameOnce(request, call, () => renameToNew(call.fs, request.path, request.target)),

  async copy({ path, target }, { fs }) {
    if ((await fs.stat(path)).isDirectory()) await fs.mkdir(target, { recursive: true });
    else await withParents(fs, target, () => fs.copyFile(path, target));
    await sync(fs, target);
  },

  async chmod({ path, mode }, { fs }) {
    await fs.chmod(path, mode);
    await sync(fs, path);
  },

  async touch({ path }, { fs }) {
    await fs.utimes(path, new Date(), new Date());
    await sync(fs, path);
  },
};
