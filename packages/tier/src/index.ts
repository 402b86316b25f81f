/** The bucket of an S3 tier: its objects, their encryption, and the patience with its store. */
export { BlobBuilder, blobBytesMax, blobKey, sealedBytesOf } from "./blob.ts";
export { pause } from "./breaker.ts";
export { Bucket } from "./bucket.ts";
export { retained, setAt } from "./catalog.ts";
export type { ConsistentSet, DrillResult, Head, StreamEnd, TierOptions } from "./catalog.ts";
export { dueForDeletion, unitOf } from "./garbage.ts";
export type { Condemned } from "./garbage.ts";
export { Keyring, rotatedKeys } from "./keyring.ts";
export { answerKnock, claim, isAnybodyThere, mustBeFree, readOwner, unlock, writeOwner } from "./owner.ts";
export type { Owner } from "./owner.ts";
export { partKey, readPart, StreamWriter } from "./stream.ts";
export type { ShardRecord } from "./stream.ts";
