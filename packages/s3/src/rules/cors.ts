/** Answers the questions of browsers by the CORS rules of a bucket. The rules grant no access. */
import type { Interceptor, Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { Store } from "../store/store.ts";
import { corsHeaders, parseCors } from "./cors-rules.ts";
import type { CorsRule } from "./cors-rules.ts";
import { settingOperations } from "./setting-operations.ts";
import { Setting } from "./setting.ts";

const corsSetting = Setting.ofXml("cors", "CORSConfiguration", parseCors);
const vary = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method";

async function rulesOf(store: Store, { caller, bucket }: S3Request): Promise<CorsRule[] | null> {
  return (await corsSetting.read(await store.bucket(caller, bucket)))?.value ?? null;
}

async function preflight(store: Store, request: S3Request): Promise<S3Response> {
  const [origin, method] = [request.headers.get("origin"), request.headers.get("access-control-request-method")];
  if (origin === undefined || method === undefined)
    throw new S3Error("BadRequest", "A preflight request needs the headers Origin and Access-Control-Request-Method.");
  const rules = await rulesOf(store, request);
  const headers = corsHeaders(rules ?? [], origin, method, request.headers.get("access-control-request-headers"));
  if (headers !== null) return { headers: { ...headers, vary } };
  throw new S3Error("AccessForbidden", rules === null ? "CORS is not enabled for this bucket." : "No CORS rule allows this request.");
}

export function corsOperations(store: Store): Operation[] {
  const missing = (): never => {
    throw new S3Error("NoSuchCORSConfiguration", "The CORS configuration does not exist.");
  };
  return [
    ...settingOperations(store, { setting: corsSetting, names: ["GetBucketCors", "PutBucketCors", "DeleteBucketCors"], missing }),
    { name: "Preflight", handle: (request) => preflight(store, request) },
  ];
}

export function corsInterceptor(store: Store): Interceptor {
  const withHeaders: Interceptor["intercept"] = async (request, next) => {
    const origin = request.headers.get("origin") ?? "";
    // The operation reports a missing bucket in its own way.
    const rules = await rulesOf(store, request).catch((reason: unknown) => {
      if (reason instanceof S3Error && reason.code === "NoSuchBucket") return null;
      throw reason;
    });
    if (rules !== null) Object.assign(request.responseHeaders, corsHeaders(rules, origin, request.method), { vary });
    return next(request);
  };
  return {
    intercept(request, next) {
      return !request.headers.has("origin") || request.operation === "Preflight" ? next(request) : withHeaders(request, next);
    },
  };
}
