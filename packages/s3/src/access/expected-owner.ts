/** Refuses a request whose bucket has another owner than the client expects. An owner is a uid. */
import type { Interceptor, S3Request } from "../http/operation.ts";
import { type OperationName, routes } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import { copySourceOf } from "../objects/copy-source.ts";
import type { Store } from "../store/store.ts";

const ownerHeader = "x-amz-expected-bucket-owner";
const sourceOwnerHeader = "x-amz-source-expected-bucket-owner";

async function mustBelongTo(store: Store, { caller, headers }: S3Request, bucket: string, header: string): Promise<void> {
  const expected = headers.get(header) ?? "";
  // An account of AWS has 12 digits, so tools may demand leading zeros.
  if (!/^\d{1,12}$/.test(expected)) throw new S3Error("InvalidArgument", `${header} must be the number of a user, such as 000000001000.`);
  if ((await store.bucket(caller, bucket)).attributes.uid !== Number(expected))
    throw new S3Error("AccessDenied", `Access Denied. The bucket ${bucket} does not belong to the user that ${header} names.`);
}

export function expectedOwnerInterceptor(store: Store): Interceptor {
  const checked: Interceptor["intercept"] = async (request, next) => {
    if (request.headers.has(ownerHeader)) await mustBelongTo(store, request, request.bucket, ownerHeader);
    if (request.headers.has(sourceOwnerHeader)) await mustBelongTo(store, request, copySourceOf(request).bucket, sourceOwnerHeader);
    return next(request);
  };
  const headers: Partial<Record<OperationName, readonly string[]>> = {};
  for (const name of Object.keys(routes) as OperationName[]) {
    if (name === "ListBuckets" || name === "CreateBucket") continue;
    headers[name] = routes[name].isCopy ? [ownerHeader, sourceOwnerHeader] : [ownerHeader];
  }
  return {
    headers,
    intercept(request, next) {
      const hasOwner = request.headers.has(ownerHeader) || request.headers.has(sourceOwnerHeader);
      return hasOwner ? checked(request, next) : next(request);
    },
  };
}
