/**
 * The settings of a bucket that fit into a form, and the documents of S3 that they stand for.
 *
 * Invariant: any other document counts as custom, so a form never replaces what it cannot show.
 */
import { aclSetting, mayHaveObjectAcls } from "../access/acl.ts";
import { policySetting } from "../access/admission.ts";
import { aclInForce, doAclsCount, mayGrant } from "../access/grants-in-force.ts";
import { S3Error } from "../http/s3-error.ts";
import { lifecycleSetting } from "../rules/lifecycle.ts";
import type { Bucket } from "../store/store.ts";
import { lockSetting } from "../versions/lock-rules.ts";
import { versioningOf } from "../versions/versioning-state.ts";
import type { VersioningState } from "../versions/versioning-state.ts";
import { xmlDocument } from "../xml/xml-writer.ts";

/** 0 means never. */
export interface Expiry {
  readonly expireDays: number;
  readonly expireVersionsDays: number;
}

export interface MainSettings extends Expiry {
  readonly versioning: VersioningState;
  /** "per-object": only objects with a public ACL are public, and there may be some. */
  readonly access: "private" | "per-object" | "public" | "custom";
  readonly hasCustomRules: boolean;
  readonly hasObjectLock: boolean;
}

/** Everybody may read an object whose key they know. Nobody gets a listing by it. */
export function publicPolicy(bucket: string): string {
  const statement = { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: `arn:aws:s3:::${bucket}/*` };
  return JSON.stringify({ Version: "2012-10-17", Statement: [statement] });
}

/** Null if nothing expires. */
export function expiryRules({ expireDays, expireVersionsDays }: Expiry): string | null {
  if (expireDays === 0 && expireVersionsDays === 0) return null;
  return xmlDocument("LifecycleConfiguration", {
    Rule: {
      ID: "cfs-expiry",
      Status: "Enabled",
      Filter: { Prefix: "" },
      Expiration: expireDays === 0 ? { ExpiredObjectDeleteMarker: true } : { Days: expireDays },
      NoncurrentVersionExpiration: expireVersionsDays === 0 ? null : { NoncurrentDays: expireVersionsDays },
    },
  });
}

async function accessOf(bucket: Bucket): Promise<MainSettings["access"]> {
  if ((await aclInForce(bucket, await aclSetting.read(bucket))) !== null) return "custom";
  const policy = await policySetting.read(bucket);
  if (policy === null) return (await mayHaveObjectAcls(bucket)) && (await doAclsCount(bucket)) ? "per-object" : "private";
  return policy.text === publicPolicy(bucket.name) && (await mayGrant(bucket, policy.value)) ? "public" : "custom";
}

export async function mainSettings(bucket: Bucket): Promise<MainSettings> {
  const rules = await lifecycleSetting.read(bucket);
  const expiry = { expireDays: rules?.value[0]?.days ?? 0, expireVersionsDays: rules?.value[0]?.noncurrentDays ?? 0 };
  const hasCustomRules = (rules?.text ?? null) !== expiryRules(expiry);
  return {
    ...(hasCustomRules ? { expireDays: 0, expireVersionsDays: 0 } : expiry),
    hasCustomRules,
    versioning: await versioningOf(bucket),
    access: await accessOf(bucket),
    hasObjectLock: (await lockSetting.read(bucket)) !== null,
  };
}

/** For a reader that has the extended attributes of a bucket, but no session. Null if damaged. */
export async function storedSettings(
  name: string,
  attributes: readonly string[],
  read: (attribute: string) => Promise<string | null>,
): Promise<MainSettings | null> {
  // A `Setting` reads through these two alone.
  const vfs: Pick<Bucket["vfs"], "lacksXattr" | "getXattr"> = {
    lacksXattr: (_, attribute) => !attributes.includes(attribute),
    getXattr: async (_, attribute) => Buffer.from((await read(attribute)) ?? ""),
  };
  try {
    return await mainSettings({ name, vfs } as Bucket);
  } catch (reason) {
    if (reason instanceof S3Error) return null;
    throw reason;
  }
}
