/** What a draft needs to take the place of a file. Only `cfs agent` uses this. */
import { constants } from "node:fs";
import { assert, unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { FileHandle, FileSystem, Path } from "./api.ts";
import { pathBytes } from "./arguments.ts";
import type { Calls } from "./calls.ts";
import { filesOfHandles } from "./file-handle.ts";
import { callsOfFileSystems } from "./file-system.ts";
import { rename } from "./name-calls.ts";

const aclName = "system.posix_acl_access";
const renameNoReplace = 1;

function callsOf(fs: FileSystem): Calls {
  const calls = callsOfFileSystems.get(fs);
  assert(calls !== undefined, "the library has made the connection");
  return calls;
}

function inodeOf(handle: FileHandle): InodeNumber {
  const file = filesOfHandles.get(handle);
  assert(file !== undefined, "the library has made the handle");
  return file.ino;
}

/** Copies the ACL, and the attributes of users if the caller may read them. */
export function copyXattrs(fs: FileSystem, source: FileHandle, target: FileHandle): Promise<void> {
  const [calls, from, to] = [callsOf(fs), inodeOf(source), inodeOf(target)];
  const { vfs, caller } = calls;
  return calls.run(["setxattr"], async () => {
    await calls.pace();
    const names = await vfs.listXattr(from, caller);
    const ofUsers = names.filter((name) => name.startsWith("user."));
    const mayRead = ofUsers.length > 0 && (await unless(["ACCESS_DENIED"], () => vfs.access(from, constants.R_OK, caller))) !== null;
    // The ACL comes last, because it can take away the right to set the others.
    for (const name of [...(mayRead ? ofUsers : []), ...names.filter((one) => one === aclName)]) {
      const value = await unless(["NO_DATA"], () => vfs.getXattr(from, name));
      if (value !== null) await vfs.setXattr(to, name, value, 0, false, caller);
    }
    // The default of the directory must not open the file to more users.
    if (!names.includes(aclName) && (await vfs.listXattr(to, caller)).includes(aclName)) await vfs.removeXattr(to, aclName, caller);
  });
}

/** As `rename`, but it fails with EEXIST if the target exists. */
export function renameToNew(fs: FileSystem, source: Path, target: Path): Promise<void> {
  const calls = callsOf(fs);
  return calls.change(["rename", source, target], () =>
    calls.walk((walk) => rename(calls, walk, pathBytes(source), pathBytes(target), renameNoReplace)),
  );
}
