/**
 * The settings of a tier. The first shard stores them as JSON, and they never go into the bucket.
 */
import { CfsError } from "@cfs/core";
import type { KvReader } from "@cfs/namespace";
import type { TierOptions } from "./bucket/catalog.ts";

export interface BucketAddress {
  readonly url: string;
  /** Empty for AWS. */
  readonly endpoint: string;
}

export interface TierSettings extends BucketAddress {
  /** Rises with each change. */
  readonly revision: number;
  readonly dataKeys: readonly string[];
  readonly options: TierOptions;
  /** A cluster that is "reading" does not own the bucket: it is a copy. */
  readonly state: "active" | "paused" | "reading";
  /** Since when the key may lie only on a machine of the cluster. */
  readonly keyUnsavedSinceMs?: number | undefined;
}

export function encodeSettings(settings: TierSettings): Uint8Array {
  return Buffer.from(JSON.stringify(settings));
}

export function decodeSettings(bytes: Uint8Array | null): TierSettings | null {
  return bytes && (JSON.parse(Buffer.from(bytes).toString()) as TierSettings);
}

/** A record beside the shards, while a restore is not complete. */
export const restoreKey = "restore";

/** The tier that a start names. */
export interface StartTier extends BucketAddress {
  /** Is called only if the tier is new. */
  readonly key: () => Promise<string>;
  /** The operator has chosen its place. */
  readonly isKeySaved?: boolean;
}

export function mustBeRestored(store: KvReader): void {
  if (store.get(restoreKey) === null) return;
  throw new CfsError("BUSY", "the restore onto these drives has not ended", {
    details: { next: "run the same cfs repair command again; it goes on where it stopped" },
  });
}
