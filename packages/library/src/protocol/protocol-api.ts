/**
 * The public types for the server of a protocol. Unlike `FileSystem`, a `Vfs` serves many users on
 * one connection, names files by nodes, and follows no link. Errors are those of `node:fs`.
 *
 * Invariant: later releases only add to this file. The npm package ships it as its declarations.
 */
import type { FileHandle, ListedFile, StatFs, Stats, TimeLike } from "../api.ts";

/** Who asks. An id that the certificate does not grant acts as nobody. */
export interface User {
  readonly uid: number;
  readonly gid: number;
  /** Up to 1,024 further groups. */
  readonly groups?: readonly number[] | undefined;
}

/** 1 to 255 bytes without "/" and NUL, and neither "." nor "..". */
export type FileName = string | Uint8Array;

/** A file or directory, wherever it moves. Dispose of each: it can keep a deleted file's space. */
export interface VfsNode extends Disposable {
  readonly kind: "file" | "directory" | "symlink" | "fifo" | "socket" | "block" | "character";
}

/** Fields that are left out do not change. */
export interface NewAttributes {
  readonly mode?: number | undefined;
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
  readonly atime?: TimeLike | undefined;
  readonly mtime?: TimeLike | undefined;
}

export interface Vfs extends AsyncDisposable {
  /** Disposing of it has no effect. */
  readonly root: VfsNode;
  lookup(parent: VfsNode, name: FileName, user: User): Promise<VfsNode>;
  stat(node: VfsNode): Promise<Stats>;
  statfs(node: VfsNode): Promise<StatFs>;
  access(node: VfsNode, mode: number, user: User): Promise<void>;
  setAttributes(node: VfsNode, attributes: NewAttributes, user: User): Promise<void>;
  list(directory: VfsNode, user: User): AsyncIterable<ListedFile<Buffer>>;
  readlink(node: VfsNode): Promise<Buffer>;

  /** The handle acts as the user, and outlives the node. */
  open(node: VfsNode, flags: string | number, user: User): Promise<FileHandle>;
  /** Fails if the name is taken. The handle can read and write. */
  create(parent: VfsNode, name: FileName, mode: number, user: User): Promise<FileHandle>;
  mkdir(parent: VfsNode, name: FileName, mode: number, user: User): Promise<void>;
  symlink(parent: VfsNode, name: FileName, target: string | Uint8Array, user: User): Promise<void>;
  link(parent: VfsNode, name: FileName, node: VfsNode, user: User): Promise<void>;
  unlink(parent: VfsNode, name: FileName, user: User): Promise<void>;
  rmdir(parent: VfsNode, name: FileName, user: User): Promise<void>;
  rename(parent: VfsNode, name: FileName, newParent: VfsNode, newName: FileName, user: User): Promise<void>;

  /** Makes all changes so far durable. Only the `sync` of a handle knows whose write failed. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** A client of your protocol, for `checkProtocol`. A path is a list of names. Failures reject. */
export interface ProtocolClient {
  read(path: readonly string[]): Promise<Uint8Array>;
  /** Creates or replaces the file, and resolves when the protocol calls it durable. */
  write?(path: readonly string[], bytes: Uint8Array): Promise<void>;
  list?(path: readonly string[]): Promise<readonly string[]>;
  remove?(path: readonly string[]): Promise<void>;
  /** Also stops the server. */
  close(): Promise<void>;
}

/** Starts your server on `vfs.root`, and returns a client that is signed in as the user. */
export type StartProtocol = (vfs: Vfs, user: User) => Promise<ProtocolClient>;
