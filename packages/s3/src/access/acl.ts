/**
 * Canned ACLs of buckets and objects. They only add to the permissions of the files: an ACL lets
 * others act as the user who has set it.
 */
import type { InodeNumber } from "@cfs/core";
import { S3Error } from "../http/s3-error.ts";
import { ownerOf } from "../listing/list-query.ts";
import { Setting } from "../rules/setting.ts";
import type { Stored } from "../rules/setting.ts";
import type { Bucket } from "../store/store.ts";
import { readSetting, readStored, writeSetting, writeStored } from "../store/xattrs.ts";
import type { XmlNode } from "../xml/xml-reader.ts";
import type { XmlContent } from "../xml/xml-writer.ts";

export const aclHeader = "x-amz-acl";

const groups = "http://acs.amazonaws.com/groups/global/";
const grantsByAcl = {
  private: [],
  "public-read": ["AllUsers READ"],
  "public-read-write": ["AllUsers READ", "AllUsers WRITE"],
  "authenticated-read": ["AuthenticatedUsers READ"],
} as const;

export type Acl = keyof typeof grantsByAcl;

const listing = ["s3:ListBucket", "s3:ListBucketVersions", "s3:ListBucketMultipartUploads"];
const writing = ["s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"];

export function parseAcl(text: string): Acl {
  if (Object.hasOwn(grantsByAcl, text)) return text as Acl;
  // Clients send these by habit. What the bucket's owner may do follows from the file's mode.
  if (text === "bucket-owner-full-control" || text === "bucket-owner-read") return "private";
  if (text === "aws-exec-read" || text === "log-delivery-write") throw new S3Error("NotImplemented", `The gateway has no ACL ${text}.`);
  throw new S3Error("InvalidArgument", `There is no canned ACL "${text}".`);
}

export const aclSetting: Setting<Acl> = new Setting("acl", parseAcl);

export function letsRead(acl: Acl, isSigned: boolean): boolean {
  return acl === "authenticated-read" ? isSigned : acl !== "private";
}

export function bucketAclAllows(acl: Acl, action: string, isSigned: boolean): boolean {
  return listing.includes(action) ? letsRead(acl, isSigned) : acl === "public-read-write" && writing.includes(action);
}

/**
 * A new bucket has this attribute until a client gives an object a public ACL. Meanwhile no ACL of
 * an object counts, also not of a file that a mount has moved in. So the bucket is known to be
 * private without a look at each object.
 */
export const withoutObjectAcls: string = "no-object-acls";

export async function mayHaveObjectAcls(bucket: Bucket): Promise<boolean> {
  return (await readSetting(bucket, withoutObjectAcls)) === null;
}

export async function readObjectAcl(bucket: Bucket, ino: InodeNumber): Promise<Stored<Acl> | null> {
  return (await mayHaveObjectAcls(bucket)) ? aclSetting.decode(await readStored(bucket.vfs, ino, aclSetting.name)) : null;
}

/** It checks no permission, and does not wait until the server has the ACL. */
export async function writeObjectAcl(bucket: Bucket, ino: InodeNumber, acl: Acl): Promise<void> {
  const { vfs, caller } = bucket;
  if (acl !== "private" && !(await mayHaveObjectAcls(bucket))) await writeSetting(bucket, withoutObjectAcls, null);
  await writeStored(vfs, ino, aclSetting.name, acl === "private" ? null : aclSetting.encode(acl, caller));
}

export function xmlOfAcl(acl: Acl, uid: number): XmlContent {
  const Owner = ownerOf(uid);
  const grantee = (type: string, content: XmlContent): XmlContent => ({
    "@xmlns:xsi": "http://www.w3.org/2001/XMLSchema-instance",
    "@xsi:type": type,
    ...content,
  });
  const others = grantsByAcl[acl]
    .map((grant) => grant.split(" "))
    .map(([group, Permission]) => ({ Grantee: grantee("Group", { URI: `${groups}${group}` }), Permission }));
  return { Owner, AccessControlList: { Grant: [{ Grantee: grantee("CanonicalUser", Owner), Permission: "FULL_CONTROL" }, ...others] } };
}

function notCanned(): S3Error {
  return new S3Error("NotImplemented", "The gateway has only canned ACLs. Use a bucket policy to name a user.");
}

/** Each grant is "GROUP_URI PERMISSION" or "user ID PERMISSION". `uid` is the owner. */
export function aclOfGrants(grants: readonly string[], uid: number): Acl {
  const distinct = new Set(grants.map((grant) => grant.replace(groups, "")));
  // The owner has each permission in any case.
  const others = [...distinct].filter((grant) => !grant.startsWith(`user ${uid} `)).toSorted();
  const found = Object.entries(grantsByAcl).find(([, list]) => list.join("\n") === others.join("\n"));
  if (found === undefined) throw notCanned();
  return found[0] as Acl;
}

/** Some clients send a canned ACL as its list of grants. `uid` is the owner. */
export function aclOfXml(root: XmlNode, uid: number): Acl {
  const list = root.only("Owner", "AccessControlList").requiredChild("AccessControlList").only("Grant");
  const grants = list.elements.map((grant) => {
    const grantee = grant.only("Grantee", "Permission").requiredChild("Grantee");
    return `${grantee.text("URI") ?? `user ${grantee.text("ID") ?? ""}`} ${grant.requiredText("Permission")}`;
  });
  if ((root.child("Owner")?.text("ID") ?? String(uid)) !== String(uid)) throw notCanned();
  return aclOfGrants(grants, uid);
}
