/** The S3 tier of an engine. Its other parts are loaded when a tier is set. */
export { decodeSettings, encodeSettings, mustBeRestored, restoreKey } from "./settings.ts";
export type { BucketAddress, StartTier, TierSettings } from "./settings.ts";
export { loadTierEarly, tierHandlers, TierHost } from "./tier-host.ts";
