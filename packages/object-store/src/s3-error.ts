/** Maps the errors of the AWS SDK to CfsErrors that name the cause and the next step. */
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";

type SdkError = NodeJS.ErrnoException & { readonly $metadata?: { readonly httpStatusCode?: number } };

/** 0 if the store did not answer. */
export function statusOf(reason: unknown): number {
  return (reason as SdkError).$metadata?.httpStatusCode ?? 0;
}

const tokenErrors = ["ExpiredToken", "InvalidToken", "TokenRefreshRequired"];
/** Of Ceph, with 403, and of MinIO, with 400. */
const quotaErrors = ["QuotaExceeded", "XMinioAdminBucketQuotaExceeded"];

/** Whether other keys might help. */
export function isRefusal(reason: unknown): boolean {
  return [401, 403].includes(statusOf(reason)) || tokenErrors.includes((reason as SdkError).name);
}

export function fromS3Error(cause: unknown, location: string): CfsError {
  const { name, message, code } = cause as SdkError;
  const status = statusOf(cause);
  const error = (kind: ErrorCode, text: string, next: string): CfsError => new CfsError(kind, text, { cause, details: { next } });
  if (name === "CredentialsProviderError")
    return error("ACCESS_DENIED", `there are no credentials for ${location}`, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  if (name === "NoSuchBucket") return error("NOT_FOUND", `the bucket of ${location} does not exist`, "check its name, or create it");
  if (tokenErrors.includes(name))
    return error(
      "ACCESS_DENIED",
      `${location} refuses the session token (${name})`,
      "renew it in ~/.aws/credentials, or start again with a new one",
    );
  if (name === "SecondLevelDomainForbidden" || name === "PathStyleDomainForbidden")
    return error("IO", `${location} wants the bucket in the host name`, "write the endpoint as https://{bucket}.HOST");
  if (quotaErrors.includes(name)) return error("NO_SPACE", `the quota of ${location} is full`, "raise the quota, or free some space");
  if (name === "AccessDenied")
    return error(
      "ACCESS_DENIED",
      `${location} denies access (${name})`,
      "allow s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket; without the last, the store denies reads of missing objects",
    );
  if (status === 507) return error("NO_SPACE", `${location} is full`, "free some space in the store");
  if (status === 401 || status === 403)
    return error("ACCESS_DENIED", `${location} denies access (${name})`, "check the credentials and the policy of the bucket");
  if (status >= 300 && status < 500 && status !== 408 && status !== 429 && name !== "RequestTimeout" && name !== "BadDigest")
    return error("IO", `${location} rejects the request (HTTP ${status}, ${name})`, "check the endpoint and AWS_REGION");
  return error("UNREACHABLE", `${location} does not answer (${message || code || name})`, "check the endpoint and the network");
}
