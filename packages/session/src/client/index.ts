/** The end of a session in the mount. */
export { KeptChanges, keptMemoryBytes, readKept } from "./kept-changes.ts";
export { KeptPlan, KeptPlans } from "./kept-plans.ts";
export { RefusedMemory } from "./refused-memory.ts";
export { replayKept, saveKept } from "./replay.ts";
export type { ReplayParts } from "./replay.ts";
export { SessionQueries } from "./session-queries.ts";
export type { SnapshotEntry } from "../format/view-format.ts";
export type { Answer, ViewQueries } from "./session-queries.ts";
export { electedText, ServerAddresses } from "./server-addresses.ts";
export { SessionClient } from "./session-client.ts";
export type { Refusal, SessionClientOptions, SessionClientParts } from "./session-parts.ts";
export type { OutgoingSegment, SegmentSender, SentSegment } from "./packed-group.ts";
export type { SegmentPiece } from "../writes/write-group.ts";
export type { ListedTrash, TrashPage, TrashQuery } from "../format/trash-format.ts";
export { finalCodes } from "./reconnects.ts";
export { newChildSession } from "../format/child-sessions.ts";
export { graceText } from "../format/grace-text.ts";
