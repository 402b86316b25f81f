/** The NFS gateway: versions 3, 4.1 and 4.2, for a `Vfs` or an ordinary directory. */
export { DirectoryTree } from "./directory/directory-tree.ts";
export { BufferPool } from "./rpc/buffer-pool.ts";
export { mayExecute, mayRead, mayWrite, superuser } from "./shares/file-tree.ts";
export type { FileId, FileTree } from "./shares/file-tree.ts";
export { Share } from "./shares/share.ts";
export { VfsTree } from "./shares/vfs-tree.ts";
