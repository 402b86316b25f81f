/** A tier over an engine in memory and a store in memory. */
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { EngineBed } from "@cfs/engine/testing";
import { MemoryStore } from "@cfs/object-store";
import { Bucket } from "../bucket/bucket.ts";
import { writeOwner } from "../bucket/owner.ts";
import { encodeSettings } from "../settings.ts";
import { TierContext } from "../tier-context.ts";

const rates = { uploadBytesPerSecond: 0, downloadBytesPerSecond: 0 };
const options = { mode: "tiered", ageMs: 0, intervalMs: 0, retentionMs: 0, drillEveryMs: 0, ...rates } as const;
const settings = { url: "", endpoint: "", revision: 0, dataKeys: ["data key"], options, state: "active" } as const;

/** Its cluster is "own". */
export async function memoryTier(
  bed: EngineBed,
  clock: Clock = systemClock(),
  store: MemoryStore = new MemoryStore(),
): Promise<TierContext> {
  const parts = { clock, random: systemRandom(), logger: silentLogger };
  const host = { ...parts, engine: bed.engine, clusterId: "own", startedMs: clock.monotonicMs(), pool: bed.io.pool, drivePath: () => "" };
  const tier = new TierContext(host, new Bucket({ ...parts, store }, settings.dataKeys), settings);
  await bed.run({ type: "changeTier", changes: [{ kind: "settings", settings: encodeSettings(settings) }] });
  await setOwner(tier, "own");
  return tier;
}

export function setOwner({ bucket }: TierContext, clusterId: string): Promise<void> {
  return writeOwner(new Bucket(bucket), clusterId, "key", settings.dataKeys);
}
