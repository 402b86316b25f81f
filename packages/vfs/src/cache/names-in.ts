/** Lists a directory for code that uses a `Vfs` as its own storage. */
import { constants } from "node:fs";
import type { InodeNumber, Name } from "@cfs/core";
import type { Caller, DirectoryEntry, Vfs } from "../ports/vfs.ts";

/** All names, with "." and "..". The access time stays as it is. */
export async function namesIn(vfs: Vfs, directory: InodeNumber, caller: Caller): Promise<Name[]> {
  const { handle } = await vfs.openDirectory(directory, constants.O_NOATIME, caller);
  const entries: DirectoryEntry[] = [];
  try {
    for (let count = -1; count < entries.length;) {
      count = entries.length;
      await vfs.readDirectory(handle, entries.at(-1)?.cookie ?? 0, false, (entry) => entries.push(entry) > 0);
    }
  } finally {
    vfs.releaseDirectory(handle);
  }
  return entries.map(({ name }) => name);
}
