/** For tests only: a tier over a bucket in memory. */
export { memoryTier, setOwner } from "./memory-tier.ts";
export * as tierCode from "../tier-code.ts";
export { MemoryStore, S3Store } from "@cfs/object-store";
