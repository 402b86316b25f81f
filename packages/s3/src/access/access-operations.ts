/** The operations for bucket policies and ACLs. */
import type { Interceptor, Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { ownBucket, settingOperations } from "../rules/setting-operations.ts";
import type { Stored } from "../rules/setting.ts";
import { durably } from "../store/durably.ts";
import type { Bucket, Store } from "../store/store.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { mustOwnVersion } from "../versions/versioned-objects.ts";
import { parseXmlBytes } from "../xml/xml-reader.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { aclHeader, aclOfXml, aclSetting, parseAcl, readObjectAcl, writeObjectAcl, xmlOfAcl } from "./acl.ts";
import type { Acl } from "./acl.ts";
import { policySetting } from "./admission.ts";
import { aclInForce, mustTakeAcl, mustTakePolicy } from "./grants-in-force.ts";
import { mustHaveAclsOn } from "./ownership.ts";
import { isPublic, parsePolicy } from "./policy.ts";

const aclBytesMax = 16 << 10;

function noPolicy(): never {
  throw new S3Error("NoSuchBucketPolicy", "The bucket policy does not exist.");
}

async function wantedAcl(bucket: Bucket, { headers, body }: S3Request, ownerUid: number): Promise<Acl> {
  await mustHaveAclsOn(bucket);
  const [canned, bytes] = [headers.get(aclHeader), await body.bytes(aclBytesMax)];
  if ((canned === undefined) === (bytes.length === 0))
    throw new S3Error("InvalidRequest", `Send an ACL either in ${aclHeader} or as the body.`);
  const acl = canned === undefined ? aclOfXml(parseXmlBytes(bytes, "AccessControlPolicy"), ownerUid) : parseAcl(canned);
  await mustTakeAcl(bucket, acl);
  return acl;
}

/** As at AWS, the answer shows what is in force. */
async function aclResponse(bucket: Bucket, stored: Stored<Acl> | null, ownerUid: number): Promise<S3Response> {
  const acl = await aclInForce(bucket, stored);
  return xmlResponse("AccessControlPolicy", xmlOfAcl(acl?.value ?? "private", ownerUid));
}

const writeBucketAcl = (bucket: Bucket, acl: Acl): Promise<void> => aclSetting.write(bucket, acl === "private" ? null : acl);

/** The owner of the bucket may too, because an ACL grants only what its author can read. */
async function withOwnObject<T>(store: Store, request: S3Request, work: (bucket: Bucket, object: StoredObject) => Promise<T>): Promise<T> {
  const bucket = await store.bucket(request.caller, request.bucket);
  await using open = await store.hooks.open(bucket, request.key, request.query.get("versionId") ?? null);
  mustOwnVersion(bucket, open.object);
  return await work(bucket, open.object);
}

export function accessOperations(store: Store): Operation[] {
  const getStatus = async (request: S3Request): Promise<S3Response> => {
    const policy = (await policySetting.read(await ownBucket(store, request))) ?? noPolicy();
    return xmlResponse("PolicyStatus", { IsPublic: isPublic(policy.value) });
  };
  const getBucketAcl = async (request: S3Request): Promise<S3Response> => {
    const bucket = await ownBucket(store, request);
    return aclResponse(bucket, await aclSetting.read(bucket), bucket.attributes.uid);
  };
  const putBucketAcl = async (request: S3Request): Promise<S3Response> => {
    const bucket = await ownBucket(store, request);
    await writeBucketAcl(bucket, await wantedAcl(bucket, request, bucket.attributes.uid));
    return {};
  };
  const getObjectAcl = (request: S3Request): Promise<S3Response> =>
    withOwnObject(store, request, async (bucket, { attributes }) =>
      aclResponse(bucket, await readObjectAcl(bucket, attributes.ino), attributes.uid),
    );
  const putObjectAcl = (request: S3Request): Promise<S3Response> =>
    withOwnObject(store, request, async (bucket, { attributes }) => {
      const acl = await wantedAcl(bucket, request, attributes.uid);
      await durably(bucket.vfs, () => writeObjectAcl(bucket, attributes.ino, acl));
      return {};
    });
  return [
    ...settingOperations(store, {
      setting: policySetting,
      names: ["GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy"],
      missing: noPolicy,
      async prepare(bucket, _policy, _request, text) {
        const policy = parsePolicy(text, bucket.name);
        // Release 0.3.0 would refuse all requests to a bucket whose policy has such a condition.
        if (/"s3:x-amz-server-side-encryption-/i.test(JSON.stringify(JSON.parse(text)))) await store.keys.mustBeUpgraded();
        return mustTakePolicy(bucket, policy);
      },
      isJson: true,
    }),
    { name: "GetBucketPolicyStatus", handle: getStatus },
    { name: "GetBucketAcl", handle: getBucketAcl },
    { name: "PutBucketAcl", headers: [aclHeader], handle: putBucketAcl },
    { name: "GetObjectAcl", handle: getObjectAcl },
    { name: "PutObjectAcl", headers: [aclHeader], handle: putObjectAcl },
  ];
}

/** Checks the ACL of a new object before its bytes arrive, and gives a new bucket its ACL. */
export function aclInterceptor(store: Store): Interceptor {
  const withAcl = async (request: S3Request, next: Parameters<Interceptor["intercept"]>[1], text: string): Promise<S3Response> => {
    const acl = parseAcl(text);
    if (acl === "private") return next(request);
    if (request.operation !== "CreateBucket") {
      await mustTakeAcl(await store.bucket(request.caller, request.bucket), acl);
      return next(request);
    }
    const response = await next(request);
    await writeBucketAcl(await ownBucket(store, request), acl);
    return response;
  };
  const names = [aclHeader];
  return {
    headers: { CreateBucket: names, PutObject: names, CopyObject: names, CreateMultipartUpload: names },
    intercept(request, next) {
      const text = request.headers.get(aclHeader);
      return text === undefined ? next(request) : withAcl(request, next, text);
    },
  };
}
