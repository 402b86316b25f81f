/** The troubles of features, by the test that follows their advice. features.test.ts checks it. */
import type { ReasonCode } from "../../packages/server/src/admin/reasons.ts";

export const featureFiles: Readonly<Record<string, readonly ReasonCode[]>> = {
  "features.test.ts": ["lock-overdue", "cache-too-large", "schedule", "latency-missed", "numbers-low", "tier"],
  "upkeep.test.ts": ["drive-degrading", "drive-full", "scrub-overdue", "upgrade-unfinished"],
  "sites.test.ts": ["site-stopped", "site-lag", "site-conflicts", "site-skew"],
  "../notices/restore.test.ts": ["notices-not-restored"],
  "../origin/commands.test.ts": ["origin-fails"],
  "../origin/write-commands.test.ts": ["origin-conflicts"],
};
