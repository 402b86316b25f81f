/** A mount: session with the server, vfs and FUSE; the composition root of `cfs mount`. */
export { guardExit } from "@cfs/native";
export { enrolMachine } from "./enrol-machine.ts";
export { OwnCertificate } from "./own-certificate.ts";
export { queryMount } from "./control-socket.ts";
export type { MountAnswer, MountStatus } from "./control-socket.ts";
export { cacheModes, checkMountpoint, mountCfs, unmountCfs } from "./mount.ts";
export { isOwnFlag, mountFlags } from "./mount-flags.ts";
export type { MountFlag } from "./mount-flags.ts";
export type { CacheMode, Mounted, MountOptions, UnmountOptions } from "./mount.ts";
export type { SessionTroubles } from "./session-troubles.ts";
