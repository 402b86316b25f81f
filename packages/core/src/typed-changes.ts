/**
 * The readers of the values that both a command and a form of the dashboard take, so that one
 * spelling has one meaning. A browser loads this file, so it imports nothing of Node.
 */
import { parseDuration } from "./typed-durations.ts";
import { countBetween, parseRate, parseSize } from "./typed-numbers.ts";
import { orNoLimit, orNone, within } from "./typed-values.ts";

export { hostNameOf } from "./host-label.ts";
export { policyTable, type PolicyName } from "./setting-table.ts";
export { type NamedSetting, parseSettings, policyNames, settingNamed, settingsOf } from "./settings.ts";
export { nameByTime, snapshotName } from "./snapshot-names.ts";
export { tenantGrant } from "./tenant-grant.ts";
export { parseDuration } from "./typed-durations.ts";
export { parseOwnerId } from "./typed-numbers.ts";
export { UsageError, within } from "./typed-values.ts";

type Reader = (text: string) => number;

const keepMax = 1_999;

/** Timers end at 24 days. */
export const parseGrace: Reader = within(parseDuration, "1s", "168h");
export const parseKeep: Reader = countBetween(1, keepMax);
export const parseKeepDaily: Reader = orNone(countBetween(0, keepMax));
/** 0 means never. */
export const parseExpiryDays: Reader = orNone(countBetween(0, 1_000_000));

/** Decimal sizes such as 20GB are rarely whole blocks, so they are rounded up. */
export function parseVolumeSize(text: string): number {
  return /[kmgt]b\s*$/i.test(text) ? Math.ceil(parseSize(text) / 4096) * 4096 : parseSize(text);
}

/** The limits of a tenant or a machine. 0 means none. */
export const limitReaders: Readonly<Record<"rate" | "ops" | "weight" | "latency", Reader>> = {
  rate: orNoLimit(parseRate),
  ops: orNoLimit(countBetween(0, 10_000_000)),
  weight: orNone(countBetween(0, 10_000)),
  latency: orNoLimit((text) => Math.min(parseDuration(text), 0xffff_ffff)),
};

const limitRanges = [
  ["bytesPerSec", 64 << 10, 2 ** 40, "a rate is from 64K to 1T a second"],
  ["opsPerSec", 10, 10_000_000, "a limit of operations is from 10 to 10,000,000 a second"],
  ["weight", 1, 10_000, "a weight is from 1 to 10,000"],
  ["latencyMs", 1, 60_000, "a latency target is from 1ms to 60s"],
] as const;

/** Null if all are in their ranges. */
export function problemOfLimits(limits: Readonly<Record<"bytesPerSec" | "opsPerSec" | "weight" | "latencyMs", number>>): string | null {
  const broken = limitRanges.find(([field, min, max]) => limits[field] !== 0 && (limits[field] < min || limits[field] > max));
  return broken === undefined ? null : `${broken[3]}, or 0 for none`;
}
