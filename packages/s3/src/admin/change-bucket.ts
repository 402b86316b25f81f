/**
 * Makes the change of an administrator by the operations of the gateway, without HTTP.
 *
 * Invariant: each request acts as the owner of the bucket, and passes all interceptors. So a Deny
 * holds, and a stored policy or rule does no more than the owner could.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { CachedVfs } from "@cfs/vfs";
import { blockWith } from "../access/public-access.ts";
import type { S3Caller } from "../auth/caller.ts";
import { BucketRoots } from "../gateway/bucket-roots.ts";
import type { OperationName } from "../http/routes.ts";
import { s3Service } from "../operations.ts";
import type { S3Service, ServiceParts } from "../operations.ts";
import { lifecycleSetting } from "../rules/lifecycle.ts";
import { noSuchBucket } from "../store/directories.ts";
import { Store } from "../store/store.ts";
import type { Bucket } from "../store/store.ts";
import { superuser } from "../store/walk.ts";
import { xmlDocument } from "../xml/xml-writer.ts";
import { asCfsError, callerAs, runDirectly, textBody } from "./direct-request.ts";
import { expiryRules, mainSettings, publicPolicy } from "./main-settings.ts";
import type { Expiry } from "./main-settings.ts";

export interface ChangeParts extends Pick<ServiceParts, "clock" | "random" | "logger"> {
  readonly vfs: CachedVfs;
  /** The directory of the tenant, or the root of the file system. */
  readonly top: InodeNumber;
  /** Empty for none. */
  readonly tenant: string;
}

type Wishes = Partial<Expiry> & { readonly hasVersioning?: boolean; readonly isPublic?: boolean };

export type BucketChange = { readonly root: string; readonly name: string } & (
  | { readonly verb: "create"; readonly uid: number; readonly gid: number; readonly hasObjectLock: boolean }
  | ({ readonly verb: "set" } & Wishes)
  | { readonly verb: "delete" }
);

type Step = readonly [operation: OperationName, body?: string, headers?: Readonly<Record<string, string>>];

function send(service: S3Service, caller: S3Caller, bucket: string, [operation, text = "", headers = {}]: Step): Promise<void> {
  return runDirectly(service, { operation, caller, bucket, headers: new Map(Object.entries(headers)), body: textBody(text) });
}

function custom(name: string, what: string): CfsError {
  return new CfsError("EXISTS", `an S3 client has given the bucket ${name} ${what}`, {
    details: { next: "change or remove that with an S3 client" },
  });
}

/** The steps that give access or delete come last, so that an earlier refusal prevents them. */
async function stepsOf(bucket: Bucket, wishes: Wishes): Promise<Step[]> {
  const [{ name }, old] = [bucket, await mainSettings(bucket)];
  const { hasVersioning, isPublic, expireDays = old.expireDays, expireVersionsDays = old.expireVersionsDays } = wishes;
  const steps: Step[] = [];
  if (hasVersioning !== undefined && hasVersioning !== (old.versioning === "Enabled"))
    steps.push(["PutBucketVersioning", xmlDocument("VersioningConfiguration", { Status: hasVersioning ? "Enabled" : "Suspended" })]);
  if (isPublic !== undefined) {
    if (old.access === "custom") throw custom(name, "a policy, an ACL or a block of public access");
    if (isPublic) steps.push(["PutBucketPolicy", publicPolicy(name)]);
    // Single objects can have a public ACL, or get one from a client that always sends it.
    else steps.push(["PutPublicAccessBlock", await blockWith(bucket, "IgnorePublicAcls")], ["DeleteBucketPolicy"]);
  }
  if (wishes.expireDays === undefined && wishes.expireVersionsDays === undefined) return steps;
  if (old.hasCustomRules) throw custom(name, "lifecycle rules");
  const rules = expiryRules({ expireDays, expireVersionsDays });
  // A wrong number changes nothing at all.
  if (rules !== null) lifecycleSetting.parse(rules);
  return [...steps, rules === null ? ["DeleteBucketLifecycle"] : ["PutBucketLifecycleConfiguration", rules]];
}

async function carryOut(service: S3Service, { vfs, top, tenant }: ChangeParts, change: BucketChange): Promise<void> {
  const { name } = change;
  const roots = new BucketRoots(vfs, change.root);
  const root = await (change.verb === "create" ? roots.below(top) : roots.existing(top));
  if (root === null) throw noSuchBucket(name);
  const callerOf = (user: { readonly uid: number; readonly gid: number }): S3Caller => callerAs(user, { vfs, root, tenant });
  if (change.verb === "create")
    return send(service, callerOf(change), name, [
      "CreateBucket",
      "",
      { "x-amz-bucket-object-lock-enabled": String(change.hasObjectLock) },
    ]);
  const bucket = await new Store().bucket(callerOf(superuser), name);
  const steps: Step[] = change.verb === "delete" ? [["DeleteBucket"]] : await stepsOf(bucket, change);
  for (const step of steps) await send(service, callerOf(bucket.attributes), name, step);
}

/** It is durable on return. */
export async function changeBucket(parts: ChangeParts, change: BucketChange): Promise<void> {
  const service = s3Service({ ...parts, region: "us-east-1" });
  try {
    await carryOut(service, parts, change);
  } catch (cause) {
    throw asCfsError(cause, `bucket ${change.name}: `);
  } finally {
    await service.close();
  }
}
