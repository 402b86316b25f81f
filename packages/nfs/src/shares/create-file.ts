/**
 * The three ways to create a regular file.
 *
 * An exclusive create stores the client's verifier in the times of the file, until the client sets
 * them. So any gateway recognises a repeated call, also after a restart.
 */
import type { XdrReader } from "../rpc/xdr-format.ts";
import { statusOf } from "../status.ts";
import type { Time } from "@cfs/vfs";
import type { StatusChange } from "./file-tree.ts";
import type { SharedFile } from "./shared-file.ts";

export interface Creation {
  readonly isGuarded: boolean;
  readonly verifier: { readonly atime: Time; readonly mtime: Time } | null;
  readonly change: StatusChange;
}

/** Some file systems store only 31 bits of seconds. */
export function readVerifier(args: XdrReader): Creation["verifier"] {
  return { mtime: { sec: args.u32() & 0x7fff_ffff, nsec: 0 }, atime: { sec: args.u32() & 0x7fff_ffff, nsec: 0 } };
}

/** A file that is not new can be of any kind, and has not been changed. */
export async function createFile(
  directory: SharedFile,
  name: string,
  creation: Creation,
): Promise<{ readonly file: SharedFile; readonly isNew: boolean }> {
  const { isGuarded, verifier, change } = creation;
  try {
    return { file: await directory.make(name, { kind: "file" }, { ...change, ...verifier }), isNew: true };
  } catch (reason) {
    const status = statusOf(reason);
    if (isGuarded || (status !== "EXIST" && status !== "ROFS")) throw reason;
    const file = await (async () => directory.lookup(name))().catch((missing: unknown) =>
      statusOf(missing) === "NOENT" ? null : Promise.reject(missing),
    );
    if (status === "ROFS" && (file === null || verifier !== null)) throw reason;
    // Another client has removed the file meanwhile.
    if (file === null) return createFile(directory, name, creation);
    if (verifier === null) return { file, isNew: false };
    const { kind, uid, sizeBytes, atime, mtime } = file.status;
    if (kind !== "file" || sizeBytes > 0 || atime.sec !== verifier.atime.sec || mtime.sec !== verifier.mtime.sec) throw reason;
    return { file, isNew: uid === file.caller.uid };
  }
}
