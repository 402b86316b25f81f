/** For tests only: a tier over a bucket in memory. */
export { memoryTier, setOwner } from "./memory-tier.ts";
