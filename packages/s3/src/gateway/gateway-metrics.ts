/** The metrics of an S3 gateway. No label names a key, a bucket or an object. */
import type { CallFigures, CallGroup } from "@cfs/core";
import type { FrontEndMetrics } from "@cfs/metrics";
import type { CipherCounts } from "../encryption/object-keys.ts";
import type { Answer, S3Server } from "../http/s3-server.ts";
import type { KeyList } from "./key-list.ts";
import type { TenantRates } from "./tenant-rates.ts";

export interface MeasuredParts {
  readonly server: Pick<S3Server, "connectionCount">;
  readonly keys: KeyList;
  readonly cipherCounts: CipherCounts;
  readonly rates: TenantRates | null;
}

const groups: Readonly<Record<string, CallGroup>> = {
  GetObject: "read",
  PutObject: "write",
  UploadPart: "write",
  CopyObject: "write",
  UploadPartCopy: "write",
};

/** A series that begins with 1 shows no increase, so the alert needs these zeros. */
const alertedCodes: readonly string[] = ["InternalError", "InsufficientCapacity", "ServiceUnavailable"];

export function countAnswer(calls: CallFigures, { operation, code, seconds, receivedBytes, sentBytes }: Answer): void {
  const group = groups[operation ?? ""] ?? "metadata";
  calls.count(operation ?? "Unknown", group, seconds * 1000, code);
  if (code !== null) return;
  if (group === "read") calls.readBytes += sentBytes;
  if (group === "write") calls.writtenBytes += receivedBytes;
}

export function addGatewayMetrics({ set, calls }: FrontEndMetrics, { server, keys, rates, cipherCounts }: MeasuredParts): void {
  for (const code of alertedCodes) calls.errors.set(code, calls.errors.get(code) ?? 0);
  set.gauge("cfs_s3_connections", "Open connections", () => server.connectionCount);
  set.gauge("cfs_s3_keys", "Access keys that the gateway knows", () => keys.count);
  set.gauge("cfs_s3_locked_keys", "Access keys and named keys whose secret no server opens", () => keys.lockedCount);
  set.gauge("cfs_s3_keys_age_seconds", "Time since the cluster has confirmed the access keys", () => keys.ageMs / 1000);
  set.counter("cfs_s3_encrypted_bytes_total", "Bytes encrypted for SSE-C and aws:kms", () => cipherCounts.encryptedBytes);
  set.counter("cfs_s3_decrypted_bytes_total", "Bytes decrypted for SSE-C and aws:kms", () => cipherCounts.decryptedBytes);
  set.counter("cfs_s3_decrypt_failures_total", "Reads of encrypted objects whose files were changed", () => cipherCounts.damagedCount);
  set.counter("cfs_s3_held_seconds_total", "Time that requests have waited for the limits of tenants", () => (rates?.heldMs ?? 0) / 1000);
}
