/**
 * What the ownership controls and the block of public access leave of ACLs and policies. Each
 * decision and each report of an ACL goes through here. Every ACL but `private` is public.
 */
import type { Stored } from "../rules/setting.ts";
import type { Bucket } from "../store/store.ts";
import type { Acl } from "./acl.ts";
import { hasAclsOff, mustHaveAclsOn } from "./ownership.ts";
import { isPublic } from "./policy.ts";
import type { Policy } from "./policy.ts";
import { isBlocking, mustNotBlock } from "./public-access.ts";

export async function doAclsCount(bucket: Bucket): Promise<boolean> {
  return !(await hasAclsOff(bucket)) && !(await isBlocking(bucket, "IgnorePublicAcls"));
}

/** Null if the ACL does not count. It stays stored, and counts again when the setting goes. */
export async function aclInForce(bucket: Bucket, acl: Stored<Acl> | null): Promise<Stored<Acl> | null> {
  return acl !== null && (await doAclsCount(bucket)) ? acl : null;
}

/** As at AWS, one public statement voids every Allow of its policy. A Deny always holds. */
export async function mayGrant(bucket: Bucket, policy: Policy): Promise<boolean> {
  return !isPublic(policy) || !(await isBlocking(bucket, "RestrictPublicBuckets"));
}

export async function mustTakeAcl(bucket: Bucket, acl: Acl): Promise<void> {
  if (acl === "private") return;
  await mustHaveAclsOn(bucket);
  await mustNotBlock(bucket, "BlockPublicAcls", `The ACL ${acl}`);
}

export async function mustTakePolicy(bucket: Bucket, policy: Policy): Promise<void> {
  if (isPublic(policy)) await mustNotBlock(bucket, "BlockPublicPolicy", "The policy");
}
