/**
 * The open files of all programs. A forked child uses the handle of its parent, and a file that an
 * earlier agent had open is opened again by its key, or in a snapshot by its path.
 *
 * Invariant: a program never gets another inode than it has opened, or one that lacks its writes.
 */
import { randomUUID } from "node:crypto";
import { constants } from "node:fs";
import { crc32 } from "node:zlib";
import { CfsError } from "@cfs/core";
import type { FileHandle, FileSystem } from "@cfs/library";
import { openByKey } from "@cfs/library/file-keys";
import { unlessCode } from "./call.ts";
import type { Call } from "./call.ts";
import type { FileName, WriteMark } from "./requests.ts";

const filesMax = 65_536;

/** Without those that create or truncate. */
export function accessOf(flags: string): number {
  const access = flags.includes("+") ? constants.O_RDWR : flags === "r" ? constants.O_RDONLY : constants.O_WRONLY;
  return access | (flags.includes("a") ? constants.O_APPEND : 0);
}

export async function reopen(fs: FileSystem, { path, file }: FileName, flags: string): Promise<FileHandle> {
  const opening = file.key === undefined ? fs.open(path, accessOf(flags)) : openByKey(fs, file.key, accessOf(flags));
  const handle = await unlessCode(["ENOENT", "ENOTDIR", "EISDIR", "ESTALE"], opening);
  if (handle !== null && String((await handle.stat({ bigint: true })).ino) === file.ino) return handle;
  await handle?.close();
  throw new CfsError("STALE_HANDLE", "cfs agent had to open the file again, but it was replaced or deleted");
}

/** Changes reach the servers in their order, so the last write stands for all. */
async function mustHave(fs: FileSystem, name: FileName, { end, lengthBytes, crc }: WriteMark): Promise<void> {
  await using handle = await reopen(fs, name, "r");
  const { buffer } = await handle.read(Buffer.alloc(lengthBytes), { position: end - lengthBytes });
  if ((await handle.stat()).size < end || crc32(buffer) !== crc)
    throw new CfsError("IO", "after a restart of cfs agent, the file lacks the last write of this program; write it again");
}

export class OpenFiles {
  readonly #files = new Map<string, { readonly handle: FileHandle; readonly owners: Set<string> }>();

  mustHaveRoom(): void {
    if (this.#files.size >= filesMax) throw new CfsError("NO_MEMORY", `the programs of this agent have ${filesMax} open files; close some`);
  }

  add(handle: FileHandle, owner: string, id: string = randomUUID()): string {
    this.#files.set(id, { handle, owners: new Set([owner]) });
    return id;
  }

  has(id: string): boolean {
    return this.#files.has(id);
  }

  async handleOf(name: FileName, { fs, owner }: Call): Promise<FileHandle> {
    const { id, flags } = name.file;
    if (name.unsynced !== undefined && this.#files.get(id)?.owners.has(owner) !== true) await mustHave(fs, name, name.unsynced);
    for (;;) {
      const known = this.#files.get(id);
      known?.owners.add(owner);
      if (known !== undefined) return known.handle;
      this.mustHaveRoom();
      const handle = await reopen(fs, name, flags);
      if (this.has(id)) await handle.close();
      else this.add(handle, owner, id);
    }
  }

  async release(id: string, owner: string): Promise<void> {
    const known = this.#files.get(id);
    if (known?.owners.delete(owner) !== true || known.owners.size > 0) return;
    this.#files.delete(id);
    await known.handle.close();
  }

  /** The process has ended, so nobody is left to get an error. */
  async releaseAll(owner: string): Promise<void> {
    await Promise.allSettled([...this.#files.keys()].map((id) => this.release(id, owner)));
  }
}
