/** The messages about the S3 tier. proto/tier.proto explains the fields. */

export interface TierOptionsMessage {
  readonly mode: "cache" | "tiered";
  readonly ageMs: number;
  readonly intervalMs: number;
  readonly retentionMs: number;
  readonly uploadBytesPerSecond: number;
  readonly downloadBytesPerSecond: number;
  readonly drillEveryMs: number;
}

export interface TierSetRequest {
  readonly url?: string | undefined;
  readonly endpoint?: string | undefined;
  readonly key?: string | undefined;
  readonly isNewKey?: boolean;
  readonly isTakeBack?: boolean;
  readonly isPaused?: boolean;
  readonly options?: Partial<TierOptionsMessage> | null;
}

export interface TierStatus {
  readonly url: string;
  readonly endpoint: string;
  readonly state: "active" | "paused" | "reading";
  readonly options: TierOptionsMessage;
  readonly isStoreUp: boolean;
  readonly warnings: readonly string[];
  readonly lagMs: number;
  readonly safeMs: number;
  readonly atRiskBytes: number;
  readonly fullness: number;
  readonly drivesOnlyBytes: number;
  readonly bothBytes: number;
  readonly bucketOnlyBytes: number;
  readonly bucketBytes: number;
  readonly garbageBytes: number;
  readonly lostBytes: number;
  readonly uploadedBytes: number;
  readonly downloadedBytes: number;
  readonly failedRequests: number;
  readonly setCount: number;
  readonly oldestSetMs: number;
  readonly drillMs: number;
  readonly drillProblems: number;
}

export interface TierReply {
  readonly tier: TierStatus | null;
}

export interface TierProgress {
  readonly phase: string;
  readonly doneBytes: number;
  readonly totalBytes: number;
  readonly fileCount: number;
  readonly findings: readonly string[];
}
