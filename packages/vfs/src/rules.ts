/** The rules of POSIX that do not depend on a server, for other implementations of `Vfs`. */
export { attributesOf, hasPrivileges, isAtimeDue, readTimeOf, setAttributesOf, withSetIdJudged } from "./attributes.ts";
export { FileLocks } from "./file-locks.ts";
export type { LockService } from "./file-locks.ts";
export { canWrite, HandleTable } from "./handles.ts";
export type { FileHandle } from "./handles.ts";
export { cookieOf, placeAfter } from "./listing-cookies.ts";
export { quickError, quickErrorOf } from "./quick-error.ts";
export { Seals } from "./seals.ts";
