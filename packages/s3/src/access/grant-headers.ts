/**
 * Turns `x-amz-grant-` headers into the canned ACL that they equal. It runs before the admission,
 * so policies and the block of public access see one form of an ACL.
 */
import type { Interceptor, S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { Store } from "../store/store.ts";
import { aclHeader, aclOfGrants } from "./acl.ts";

const permissionByHeader: ReadonlyMap<string, string> = new Map([
  ["x-amz-grant-read", "READ"],
  ["x-amz-grant-write", "WRITE"],
  ["x-amz-grant-read-acp", "READ_ACP"],
  ["x-amz-grant-write-acp", "WRITE_ACP"],
  ["x-amz-grant-full-control", "FULL_CONTROL"],
]);
const grantHeaders: readonly string[] = [...permissionByHeader.keys()];

/** In the form that `aclOfGrants` takes. */
function grantsOf({ headers }: S3Request): string[] {
  const grants: string[] = [];
  for (const [name, permission] of permissionByHeader) {
    for (const grantee of headers.get(name)?.split(",") ?? []) {
      const [, type, value] = /^(id|uri|emailAddress)=(.+)$/.exec(grantee.trim().replaceAll('"', "")) ?? [];
      if (value === undefined) throw new S3Error("InvalidArgument", `${name} must be a list such as id="1000", uri="GROUP".`);
      grants.push(`${type === "uri" ? "" : "user "}${value} ${permission}`);
    }
  }
  return grants;
}

export function grantInterceptor(store: Store): Interceptor {
  const withCannedAcl: Interceptor["intercept"] = async (request, next) => {
    const { caller, operation } = request;
    if (request.headers.has(aclHeader)) throw new S3Error("InvalidRequest", `Send either ${aclHeader} or x-amz-grant- headers, not both.`);
    const ownerUid = operation === "CreateBucket" ? caller.user.uid : (await store.bucket(caller, request.bucket)).attributes.uid;
    const headers = new Map([...request.headers].filter(([name]) => !permissionByHeader.has(name)));
    headers.set(aclHeader, aclOfGrants(grantsOf(request), ownerUid));
    return next({ ...request, headers });
  };
  const operations = ["CreateBucket", "PutBucketAcl", "PutObject", "CopyObject", "CreateMultipartUpload", "PutObjectAcl"];
  return {
    headers: Object.fromEntries(operations.map((name) => [name, grantHeaders])),
    intercept(request, next) {
      return grantHeaders.some((name) => request.headers.has(name)) ? withCannedAcl(request, next) : next(request);
    },
  };
}
