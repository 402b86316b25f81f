/**
 * Opens a file again on another connection, whatever its name is by then. Only `cfs agent` uses
 * this, and the npm package does not export it.
 *
 * A key is like a file handle of NFS: the directories above the file are not judged again, but its
 * own rights and the certificate are. It has the time of birth, so it fits no other inode after a
 * restore of the cluster.
 */
import { assert, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Attributes } from "@cfs/vfs";
import type { FileHandle, FileSystem } from "./api.ts";
import { fileHandleOf, filesOfHandles } from "./file-handle.ts";
import { callsOfFileSystems } from "./file-system.ts";
import { OpenFile } from "./open-file.ts";
import { statsOf } from "./stats.ts";

const keyFor = (attributes: Attributes): string => `${attributes.ino}:${statsOf(attributes).birthtimeMs}`;

/** A file of a snapshot has none, because its number ends with the connection. */
export async function keyOf(handle: FileHandle): Promise<string | undefined> {
  const file = filesOfHandles.get(handle);
  assert(file !== undefined, "the library has made the handle");
  return file.ino < 0 ? undefined : keyFor(await file.attributes());
}

/** Fails with ESTALE or ENOENT if the file has been deleted. */
export function openByKey(fs: FileSystem, key: string, flags: number): Promise<FileHandle> {
  const calls = callsOfFileSystems.get(fs);
  assert(calls !== undefined, "the library has made the connection");
  const [{ vfs, caller }, ino] = [calls, Number.parseInt(key, 10) as InodeNumber];
  return calls.run(["open"], () =>
    calls.walk(async (walk) => {
      if (!Number.isSafeInteger(ino) || ino <= 0) throw new CfsError("INVALID", "this is no key of a file");
      const { attributes } = await vfs.getAttributes(ino, false);
      if (attributes.kind !== "file" || attributes.nlink === 0 || keyFor(attributes) !== key)
        throw new CfsError("NOT_FOUND", "the file has been deleted");
      // A chmod does not affect an open file, and the owner could undo it anyway.
      const { handle } = await vfs.open(ino, flags, attributes.uid === caller.uid ? { ...caller, groups: null } : caller);
      return fileHandleOf(calls, new OpenFile(calls, walk, attributes, handle, flags));
    }),
  );
}
