/** The ownership controls of a bucket: who owns its new objects, and whether ACLs count. */
import type { InodeNumber } from "@cfs/core";
import type { Interceptor, Operation } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { ownBucket, settingOperations } from "../rules/setting-operations.ts";
import { Setting } from "../rules/setting.ts";
import { durably } from "../store/durably.ts";
import type { Bucket, Store } from "../store/store.ts";
import { superuser } from "../store/walk.ts";
import { xmlDocument } from "../xml/xml-writer.ts";
import { aclHeader, aclSetting, parseAcl } from "./acl.ts";

const ownershipHeader = "x-amz-object-ownership";
const ownerships = ["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"] as const;
type Ownership = (typeof ownerships)[number];

function parseOwnership(text: string, code: "MalformedXML" | "InvalidArgument"): Ownership {
  const ownership = ownerships.find((each) => each === text.trim());
  if (ownership === undefined) throw new S3Error(code, `The object ownership is one of ${ownerships.join(", ")}.`);
  return ownership;
}

const ownershipSetting: Setting<Ownership> = Setting.ofXml("ownership", "OwnershipControls", (root) => {
  const rule = root.only("Rule").requiredChild("Rule").only("ObjectOwnership");
  return parseOwnership(rule.requiredText("ObjectOwnership"), "MalformedXML");
});

function conflictWithAcl(): S3Error {
  const message = "BucketOwnerEnforced turns ACLs off, so the ACL of the bucket must be private. Use a bucket policy instead.";
  return new S3Error("InvalidBucketAclWithObjectOwnership", message);
}

export async function hasAclsOff(bucket: Bucket): Promise<boolean> {
  return (await ownershipSetting.read(bucket))?.value === "BucketOwnerEnforced";
}

export async function mustHaveAclsOn(bucket: Bucket): Promise<void> {
  if (!(await hasAclsOff(bucket))) return;
  const cure = "Use a bucket policy, or choose another ownership with PutBucketOwnershipControls.";
  throw new S3Error("AccessControlListNotSupported", `The bucket does not allow ACLs, because it has BucketOwnerEnforced. ${cure}`);
}

/** Gives the file of a new object to the owner of the bucket, if the controls ask for that. */
export async function applyOwnership(bucket: Bucket, ino: InodeNumber, cannedAcl: string): Promise<void> {
  const { vfs, caller, attributes } = bucket;
  if (caller.uid === attributes.uid) return;
  const ownership = (await ownershipSetting.read(bucket))?.value;
  const isGiven =
    ownership === "BucketOwnerEnforced" || (ownership === "BucketOwnerPreferred" && cannedAcl === "bucket-owner-full-control");
  // A server that rejects it for the owner's quota would still apply the rename behind it.
  if (isGiven) await durably(vfs, () => vfs.setAttributes(ino, { uid: attributes.uid }, superuser));
}

export function ownershipOperations(store: Store): Operation[] {
  return settingOperations(store, {
    setting: ownershipSetting,
    names: ["GetBucketOwnershipControls", "PutBucketOwnershipControls", "DeleteBucketOwnershipControls"],
    missing() {
      throw new S3Error("OwnershipControlsNotFoundError", "The bucket ownership controls were not found.");
    },
    async prepare(bucket, ownership) {
      if (ownership === "BucketOwnerEnforced" && (await aclSetting.read(bucket)) !== null) throw conflictWithAcl();
    },
  });
}

/** Gives a new bucket its controls. */
export function ownershipInterceptor(store: Store): Interceptor {
  const create: Interceptor["intercept"] = async (request, next) => {
    const ownership = parseOwnership(request.headers.get(ownershipHeader) ?? "", "InvalidArgument");
    if (ownership === "BucketOwnerEnforced" && parseAcl(request.headers.get(aclHeader) ?? "private") !== "private") throw conflictWithAcl();
    const response = await next(request);
    const document = xmlDocument("OwnershipControls", { Rule: { ObjectOwnership: ownership } });
    await ownershipSetting.write(await ownBucket(store, request), document);
    return response;
  };
  return {
    headers: { CreateBucket: [ownershipHeader] },
    intercept: (request, next) => (request.headers.has(ownershipHeader) ? create(request, next) : next(request)),
  };
}
