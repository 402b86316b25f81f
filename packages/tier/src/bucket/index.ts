/** The bucket of an S3 tier: its objects, their encryption, and the patience with its store. */
export { Bucket } from "./bucket.ts";
export { isSnapshotDue, retained, setAt } from "./catalog.ts";
export type { ConsistentSet, DrillResult, Head, StreamEnd, TierOptions } from "./catalog.ts";
export { dueForDeletion, unitOf } from "./garbage.ts";
export { Keyring, randomHex, rotatedKeys } from "./keyring.ts";
export { claim, Knock, knockWaitMs, mustBeFree, readOwner, unlock, writeLeaseMs, writeOwner } from "./owner.ts";
export type { Owner } from "./owner.ts";
export { partKey, readChains, readPart, recordsOf, sectionsOf, StreamWriter } from "./stream.ts";
export { format as bucketFormat } from "./owner.ts";
