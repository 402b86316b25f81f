/** Runs an operation of the gateway for an administrator, without HTTP and without a signature. */
import { assert, CfsError, shownText } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import type { S3Caller } from "../auth/caller.ts";
import type { S3Request, S3Response } from "../http/operation.ts";
import { routes } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import type { S3Service } from "../operations.ts";

type Fields = Pick<S3Request, "operation" | "caller" | "bucket"> & Partial<S3Request>;

const codes: Readonly<Partial<Record<S3Error["code"], ErrorCode>>> = {
  AccessDenied: "ACCESS_DENIED",
  BucketAlreadyExists: "EXISTS",
  BucketAlreadyOwnedByYou: "EXISTS",
  BucketNotEmpty: "NOT_EMPTY",
  NoSuchBucket: "NOT_FOUND",
  OperationAborted: "BUSY",
};

export function callerAs(
  { uid, gid }: { readonly uid: number; readonly gid: number },
  { vfs, root, tenant }: Pick<S3Caller, "vfs" | "root"> & { readonly tenant: string },
): S3Caller {
  return { accessKey: "admin", user: { uid, gid, pid: 0, groups: [gid] }, vfs, root, tenant: tenant || null, isReadOnly: false };
}

export function textBody(text: string): S3Request["body"] {
  const bytes = Buffer.from(text);
  const pour = (): Promise<never> => Promise.reject(new TypeError("only objects are poured"));
  return { sizeBytes: bytes.length, algorithm: null, bytes: async () => bytes, pour };
}

export function directRequest(fields: Fields): S3Request {
  return {
    id: "admin",
    method: routes[fields.operation].method,
    key: "",
    query: new Map(),
    headers: new Map(),
    body: textBody(""),
    isPublic: false,
    sourceAddress: "127.0.0.1",
    isSecure: true,
    responseHeaders: {},
    isAbandoned: () => false,
    url: () => `/${fields.bucket}`,
    ...fields,
  };
}

/** The request passes all interceptors, so policies and locks hold. */
export async function runDirectly({ operations, interceptors }: S3Service, fields: Fields): Promise<void> {
  const handler = operations.find(({ name }) => name === fields.operation);
  assert(handler !== undefined, "the gateway has this operation");
  const run = interceptors.reduceRight(
    (next, interceptor) => (request: S3Request) => interceptor.intercept(request, next),
    async (request: S3Request): Promise<S3Response> => handler.handle(request),
  );
  await run(directRequest(fields));
}

/** Any other reason than an S3 error stays as it is. */
export function asCfsError(cause: unknown, prefix = ""): unknown {
  if (!(cause instanceof S3Error)) return cause;
  return new CfsError(codes[cause.code] ?? (cause.status < 500 ? "INVALID" : "IO"), shownText(prefix + cause.message), { cause });
}
