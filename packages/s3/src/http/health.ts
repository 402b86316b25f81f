/**
 * The health checks on the port of the S3 API, also at the paths of MinIO.
 *
 * These paths are names of buckets and objects too. So a check has no signature and no query. It
 * never asks the cluster, because it must answer at once when that does not.
 */
import type { S3Response } from "./operation.ts";
import type { RequestHead } from "./request-head.ts";

/** Whether the check needs the cluster, or only this process. */
const needsClusterByPath: ReadonlyMap<string, boolean> = new Map([
  ["/healthz", true],
  ["/minio/health/live", false],
  ["/minio/health/ready", true],
  ["/minio/health/cluster", true],
  ["/minio/health/cluster/read", true],
]);

export function isHealthCheck({ method, path, query, headers, isHosted }: RequestHead): boolean {
  return needsClusterByPath.has(path) && ["GET", "HEAD"].includes(method) && query.size === 0 && !isHosted && !headers.has("authorization");
}

export function healthOf({ path }: RequestHead, isReady: boolean): S3Response {
  const status = isReady || needsClusterByPath.get(path) === false ? 200 : 503;
  const body = `${JSON.stringify({ status: isReady ? "ok" : "the cluster does not answer" })}\n`;
  return { status, headers: { "content-type": "application/json", "cache-control": "no-store" }, body };
}
