/** The rules of POSIX that do not depend on a server, for other implementations of `Vfs`. */
export { attributesOf, hasPrivileges, isAtimeDue, readTimeOf, setAttributesOf, withSetIdJudged } from "./kernel/attributes.ts";
export { FileLocks } from "./operations/file-locks.ts";
export type { LockService } from "./operations/file-locks.ts";
export { canWrite, HandleTable } from "./hand-over/handles.ts";
export type { FileHandle } from "./hand-over/handles.ts";
export { cookieOf, placeAfter } from "./cache/listing-cookies.ts";
export { quickError, quickErrorOf } from "./ports/quick-error.ts";
export { Seals } from "./operations/seals.ts";
