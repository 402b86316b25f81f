/** For tests and benchmarks of FUSE in other packages; never a runtime dependency. */
export { directLockOwner, getattrHandle, notifyCode, opcode, openFlag, openReply, setattrValid } from "../protocol.ts";
export { body, decodeAttributes, decodeDirectory, decodeEntry, initBody, MemoryKernel } from "./kernel.ts";
export type { DecodedAttributes, DecodedEntry, KernelReply } from "./kernel.ts";
export { TreeVfs } from "./tree-vfs.ts";
export type { TreeVfsOptions } from "./tree-vfs.ts";
