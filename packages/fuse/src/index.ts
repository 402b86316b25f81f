/** FUSE: a Vfs as a mounted file system of this machine. */
export { startAbortGuard } from "./abort-guard.ts";
export type { Awaited } from "./awaited-change.ts";
export type { Device } from "./device.ts";
export type { Negotiated } from "./init.ts";
export { MeasuredDevice } from "./measured-device.ts";
export { mountFuse } from "./mount.ts";
export type { FuseMount, MountOptions } from "./mount.ts";
export type { SessionOptions } from "./options.ts";
export { FuseSession } from "./session.ts";
export { deviceOfMount, setReadAhead } from "./readahead.ts";
export { notifyThreadsMax } from "./invalidate.ts";
export { forgetInheritedCaches } from "./inherited-caches.ts";
export { expiresLoosely, folioBytesMaxOf } from "./kernel-traits.ts";
export { KeptRequests } from "./kept-requests.ts";
export { typeBitsByKind } from "./protocol.ts";
