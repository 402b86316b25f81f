/** The NFS gateway: versions 3, 4.1 and 4.2, for a `Vfs` or an ordinary directory. */
export { DirectoryTree } from "./directory/directory-tree.ts";
export { DiskThread } from "./directory/disk-thread.ts";
export { poolThreadsPerDisk } from "./directory/pool-share.ts";
export { ThreadedTree } from "./directory/threaded-tree.ts";
export { canActAsOthers } from "./directory/system-calls.ts";
export type { LockRecords } from "./locks/grace.ts";
export { NfsServer } from "./nfs-server.ts";
export type { ClientReport, NfsReport } from "./nfs-server.ts";
export { BufferPool } from "./rpc/buffer-pool.ts";
export { andThen, mayExecute, mayRead, mayWrite, superuser } from "./shares/file-tree.ts";
export type { FileId, FileTree } from "./shares/file-tree.ts";
export { Share } from "./shares/share.ts";
export { VfsTree } from "./shares/vfs-tree.ts";
