/** A mount: session with the server, vfs and FUSE; the composition root of `cfs mount`. */
export { handOverVersion } from "@cfs/vfs";
export { queryMount } from "./control-socket.ts";
export { HeldSupervisor } from "./held-supervisor.ts";
export type { MountDescriptors } from "./held-supervisor.ts";
export { isMountOver } from "./supervision.ts";
export { isOwnFlag, mountFlags } from "./mount-flags.ts";
export { cacheModes, checkCachePlace, mountCfs, unmountCfs } from "./mount.ts";
export { upgradeMount } from "./upgrade.ts";
export type { MountAnswer, MountStatus } from "./control-socket.ts";
export type { MountFlag } from "./mount-flags.ts";
export type { CacheMode, Mounted, MountOptions } from "./mount.ts";
export type { Restored, TrashProgress } from "@cfs/client";
export type { TrashItem, TrashListed, TrashTotals } from "./trash/trash-methods.ts";
export type { CachePin } from "./calls/cache-methods.ts";
export type { WarmupProgress, WarmupResult } from "@cfs/client";
