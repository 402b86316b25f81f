/**
 * How a cluster knows its own S3 gateways, under any name and behind any proxy. They send this as
 * `x-amz-id-2`, which is opaque to S3 clients.
 */
import { hash } from "node:crypto";

/** Clients without a key get it too, so it does not tell the id. */
export function gatewayHostId(clusterId: string): string {
  return hash("sha256", `S3 gateway of ${clusterId}`, "base64");
}
