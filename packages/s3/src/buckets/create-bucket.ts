/** CreateBucket: a directory that only its owner can enter, unless the root has a default ACL. */
import type { Name } from "@cfs/core";
import type { NewNode } from "@cfs/vfs";
import { withoutObjectAcls } from "../access/acl.ts";
import type { S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { bucketTagsMax, tagsOfXml } from "../objects/tags.ts";
import { durably } from "../store/durably.ts";
import type { Pairs } from "../store/stored-object.ts";
import { findEntry, hasCode } from "../store/walk.ts";
import { writeStored } from "../store/xattrs.ts";
import { parseXmlBytes } from "../xml/xml-reader.ts";
import { isNewBucketName } from "./bucket-name.ts";

export const newBucket: NewNode = { kind: "directory", mode: 0o777, umask: 0o077, rdev: 0, target: null };
/** The largest tags fit. */
const configurationBytesMax = 128 << 10;

function tagsOfConfiguration(bytes: Buffer): Pairs {
  if (bytes.length === 0) return [];
  // Clients name the region of their profile. The gateway accepts any, as in signatures.
  const tags = parseXmlBytes(bytes, "CreateBucketConfiguration").only("LocationConstraint", "Tags").child("Tags");
  return tags === null ? [] : tagsOfXml(tags, bucketTagsMax);
}

export async function createBucket({ bucket: name, body, caller }: S3Request): Promise<S3Response> {
  const { vfs, root, user } = caller;
  const fields = { BucketName: name };
  if (!isNewBucketName(name)) {
    const rule = "A bucket name has 3 to 63 lower-case letters, digits, dashes and dots, and is no IP address.";
    throw new S3Error("InvalidBucketName", `${rule} A letter or digit stands at both ends and beside each dot.`, { fields });
  }
  const tags = tagsOfConfiguration(await body.bytes(configurationBytesMax));
  try {
    await durably(vfs, async () => {
      const { ino } = (await vfs.makeNode(root, name as Name, newBucket, user)).attributes;
      vfs.forget(ino, 1);
      await writeStored(vfs, ino, withoutObjectAcls, true);
      if (tags.length > 0) await writeStored(vfs, ino, "tags", tags);
    });
  } catch (reason) {
    if (!hasCode(reason, "EXISTS")) throw reason;
    const found = await findEntry(vfs, root, name as Name, user);
    if (found?.kind === "directory" && found.uid === user.uid)
      throw new S3Error("BucketAlreadyOwnedByYou", "You have this bucket already.", { fields });
    throw new S3Error("BucketAlreadyExists", "This name is taken. Choose another one.", { fields });
  }
  return { headers: { location: `/${name}` } };
}
