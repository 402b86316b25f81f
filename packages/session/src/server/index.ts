/** The end of the sessions in the server. */
export type * from "./ports.ts";
export { ReadOnlySessions } from "./read-only-sessions.ts";
export type { ReadableShard } from "./read-only-sessions.ts";
export { RequestHandler } from "./request-handler.ts";
export { SessionServer } from "./session-server.ts";
export type { WatchedMount } from "./link-load.ts";
export type { ConflictReport, SessionInfo } from "./session-info.ts";
export type { SessionServerParts } from "./session-server.ts";
export { Sharing } from "./sharing.ts";
export { UnlinkedFiles } from "./unlinked-files.ts";
export { openSessionIn } from "./shard-logs.ts";
export type { SharingWait } from "../locks/lock-waits.ts";
export type { LockedFile } from "../locks/lock-table.ts";
export type { TakenLocks } from "../locks/suspended-locks.ts";
export type { NamedMount } from "./flushes.ts";
export type { ListedTrash, TrashPage, TrashQuery } from "../format/trash-format.ts";
