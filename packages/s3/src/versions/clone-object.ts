/** A second file for an object, which shares its data and has all its attributes. */
import type { InodeNumber } from "@cfs/core";
import { openInode } from "../store/open-object.ts";
import { stageIn } from "../store/staged-file.ts";
import type { StagedFile } from "../store/staged-file.ts";
import type { Bucket } from "../store/store.ts";
import { encodeRecord, recordName } from "../store/stored-object.ts";
import { readParts } from "../store/stored-parts.ts";
import { superuser } from "../store/walk.ts";

/** The clone has no name, and no lock. It counts in the quotas of its owner and of `directory`. */
export async function cloneObject(bucket: Bucket, ino: InodeNumber, directory: InodeNumber): Promise<StagedFile> {
  const { vfs } = bucket;
  await using source = await openInode({ ...bucket, caller: superuser }, ino);
  const { object } = source;
  const { uid, gid, mode, mtime, sizeBytes } = object.attributes;
  const { attributes } = await vfs.getAttributes(directory, false);
  const clone = await stageIn({ ...bucket, caller: { ...superuser, uid, gid } }, attributes, { beside: ino });
  try {
    await clone.appendFrom(source, 0, sizeBytes);
    // The directory's default ACL must not open the clone to more users than the source.
    for (const name of await vfs.listXattr(clone.ino, superuser)) await vfs.removeXattr(clone.ino, name, superuser);
    await vfs.setAttributes(clone.ino, { gid, mode: mode & 0o777, mtime }, superuser);
    for (const name of await vfs.listXattr(ino, superuser))
      await vfs.setXattr(clone.ino, name, await vfs.getXattr(ino, name), 0, false, superuser);
    // The ETag of a file without a record comes from its inode, so the clone needs one.
    const record = encodeRecord({ ...object, parts: await readParts(vfs, object) }, sizeBytes, mtime, object.versionId);
    // But only the old record tells that an edited file is no plain object.
    if (object.encrypted !== null || !object.wasEncrypted) await vfs.setXattr(clone.ino, recordName, record, 0, false, superuser);
    await vfs.sync(clone.handle, false);
    return clone;
  } catch (reason) {
    await clone.close();
    throw reason;
  }
}
