/** The rules of POSIX that do not depend on a server, for other implementations of `Vfs`. */
export { attributesOf, hasPrivileges, isAtimeDue, readTimeOf, setAttributesOf, withSetIdJudged } from "./operations/attributes.ts";
export { FileLocks } from "./operations/file-locks.ts";
export type { LockService } from "./operations/file-locks.ts";
export { canWrite, HandleTable } from "./operations/handles.ts";
export type { FileHandle } from "./operations/handles.ts";
export { cookieOf, placeAfter } from "./cache/listing-cookies.ts";
export { quickError, quickErrorOf } from "./commands/quick-error.ts";
export { Seals } from "./leases/seals.ts";
