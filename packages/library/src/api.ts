/**
 * The public types of the library. A call that `node:fs/promises` has behaves as it does there.
 *
 * Invariant: later releases only add to this file. It imports nothing but Node's own types, because
 * the npm package ships it as its declarations.
 */
import type { ReadStream, WriteStream } from "node:fs";

export interface ConnectOptions {
  /** HOST:PORT, or several with commas. Default: by the token, CFS_SERVER, or this machine. */
  readonly server?: string | undefined;
  /** From `cfs admin token create --client`. Without one, the user's own certificate counts. */
  readonly token?: string | undefined;
  /** Certificates are in `.cfs` of this directory. Default: the home of the user. */
  readonly home?: string | undefined;
  /** What `cfs admin client list` shows, up to 200 bytes. */
  readonly name?: string | undefined;
  readonly readOnly?: boolean | undefined;
  /** Changes and closes resolve before the servers have them, so `sync` before the process ends. */
  readonly writeBehind?: boolean | undefined;
  /** Default: that of the process when it connects. */
  readonly umask?: number | undefined;
  /** A cache of file data on a local disk. Mounts and programs of one user can share it. */
  readonly cache?: { readonly directory: string; readonly sizeBytes: number } | undefined;
  /** Gets the lines that a mount would write to its log, as JSON. Default: nothing is logged. */
  readonly log?: ((line: string) => void) | undefined;
}

/** From the root of the file system, or of the tenant. Bytes are for names that are not UTF-8. */
export type Path = string | Uint8Array;
export type Mode = number | string;
/** A number counts seconds since 1970. */
export type TimeLike = number | string | Date;
export type Chunk = string | NodeJS.ArrayBufferView;
export type Data = Chunk | Iterable<Chunk> | AsyncIterable<Chunk>;

/** As in `node:fs`: `code` is a name such as "ENOENT", and `errno` is negative. */
export interface FileError extends Error {
  readonly code: string;
  readonly errno: number;
  readonly syscall: string;
  readonly path?: string;
  readonly dest?: string;
}

export interface Abortable {
  readonly signal?: AbortSignal | undefined;
}

export interface FileType {
  isFile(): boolean;
  isDirectory(): boolean;
  isSymbolicLink(): boolean;
  isBlockDevice(): boolean;
  isCharacterDevice(): boolean;
  isFIFO(): boolean;
  isSocket(): boolean;
}

export interface Stats<Count = number> extends FileType {
  readonly dev: Count;
  readonly ino: Count;
  readonly mode: Count;
  readonly nlink: Count;
  readonly uid: Count;
  readonly gid: Count;
  readonly rdev: Count;
  readonly size: Count;
  readonly blksize: Count;
  readonly blocks: Count;
  readonly atimeMs: Count;
  readonly mtimeMs: Count;
  readonly ctimeMs: Count;
  readonly birthtimeMs: Count;
  readonly atimeNs: bigint;
  readonly mtimeNs: bigint;
  readonly ctimeNs: bigint;
  readonly birthtimeNs: bigint;
  readonly atime: Date;
  readonly mtime: Date;
  readonly ctime: Date;
  readonly birthtime: Date;
}

export interface StatFs {
  readonly bsize: number;
  readonly blocks: number;
  readonly bfree: number;
  readonly bavail: number;
  readonly files: number;
  readonly ffree: number;
}

export interface Dirent<Text = string> extends FileType {
  readonly name: Text;
  readonly parentPath: string;
}

export interface Dir extends AsyncIterable<Dirent>, AsyncDisposable {
  readonly path: string;
  read(): Promise<Dirent | null>;
  close(): Promise<void>;
}

export interface DirOf<Text> extends AsyncIterable<Dirent<Text>>, AsyncDisposable {
  readonly path: string;
  read(): Promise<Dirent<Text> | null>;
  close(): Promise<void>;
}

export interface ListedFile<Text = string> {
  readonly name: Text;
  /** As from `lstat`. */
  readonly stats: Stats;
}

export interface OpenDirOptions {
  readonly recursive?: boolean | undefined;
  readonly bufferSize?: number | undefined;
}

export interface RemoveOptions {
  readonly recursive?: boolean | undefined;
  readonly force?: boolean | undefined;
  readonly maxRetries?: number | undefined;
  /** In milliseconds. Each retry waits so much longer than the one before. */
  readonly retryDelay?: number | undefined;
}

export interface ReadFileOptions extends Abortable {
  readonly flag?: string | number | undefined;
}

export interface WriteFileOptions extends ReadFileOptions {
  readonly encoding?: BufferEncoding | null | undefined;
  readonly mode?: Mode | undefined;
  /** Return only when the data is durable. */
  readonly flush?: boolean | undefined;
}

export interface StreamOptions extends Abortable {
  readonly flags?: string | undefined;
  readonly mode?: number | undefined;
  readonly encoding?: BufferEncoding | undefined;
  readonly start?: number | undefined;
  readonly highWaterMark?: number | undefined;
  readonly autoClose?: boolean | undefined;
}

export type ReadStreamOptions = BufferEncoding | (StreamOptions & { readonly end?: number | undefined });
export type WriteStreamOptions = BufferEncoding | (StreamOptions & { readonly flush?: boolean | undefined });
export type AsText = BufferEncoding | { readonly encoding?: BufferEncoding | null | undefined };
export type AsBytes = "buffer" | { readonly encoding: "buffer" };

/** Null or -1: the position of the handle, which then moves on. */
export type Position = number | bigint | null;

export interface BufferRange {
  readonly offset?: number | null | undefined;
  readonly length?: number | null | undefined;
  readonly position?: Position | undefined;
}

export interface FileHandle extends AsyncDisposable {
  /** It reads fewer bytes than asked only at the end of the file. */
  read<T extends NodeJS.ArrayBufferView>(
    buffer: T,
    offset?: number | null,
    length?: number | null,
    position?: Position,
  ): Promise<{ bytesRead: number; buffer: T }>;
  read<T extends NodeJS.ArrayBufferView>(buffer: T, range: BufferRange): Promise<{ bytesRead: number; buffer: T }>;
  read<T extends NodeJS.ArrayBufferView = Buffer>(range?: BufferRange & { readonly buffer?: T }): Promise<{ bytesRead: number; buffer: T }>;
  readv<T extends readonly NodeJS.ArrayBufferView[]>(buffers: T, position?: Position): Promise<{ bytesRead: number; buffers: T }>;
  /** It writes fewer bytes than given only if an error stops it, which the next write meets. */
  write<T extends NodeJS.ArrayBufferView>(
    buffer: T,
    offset?: number | null,
    length?: number | null,
    position?: Position,
  ): Promise<{ bytesWritten: number; buffer: T }>;
  write<T extends NodeJS.ArrayBufferView>(buffer: T, range: BufferRange): Promise<{ bytesWritten: number; buffer: T }>;
  write(text: string, position?: Position, encoding?: BufferEncoding): Promise<{ bytesWritten: number; buffer: string }>;
  writev<T extends readonly NodeJS.ArrayBufferView[]>(buffers: T, position?: Position): Promise<{ bytesWritten: number; buffers: T }>;
  readFile(options?: Abortable & { readonly encoding?: null }): Promise<Buffer>;
  readFile(options: BufferEncoding | (Abortable & { readonly encoding: BufferEncoding })): Promise<string>;
  writeFile(data: Data, options?: BufferEncoding | WriteFileOptions): Promise<void>;
  appendFile(data: Data, options?: BufferEncoding | WriteFileOptions): Promise<void>;
  createReadStream(options?: ReadStreamOptions): ReadStream;
  createWriteStream(options?: WriteStreamOptions): WriteStream;
  stat(options?: { readonly bigint?: false }): Promise<Stats>;
  stat(options: { readonly bigint: true }): Promise<Stats<bigint>>;
  truncate(length?: number): Promise<void>;
  chmod(mode: Mode): Promise<void>;
  chown(uid: number, gid: number): Promise<void>;
  utimes(atime: TimeLike, mtime: TimeLike): Promise<void>;
  sync(): Promise<void>;
  datasync(): Promise<void>;
  /** Waits until the writes are durable, and reports their errors. See `writeBehind`. */
  close(): Promise<void>;
}

export interface FileRange {
  readonly path: Path;
  /** Default 0. */
  readonly position?: number | undefined;
  /** Default: up to the end of the file, or of `buffer`. */
  readonly length?: number | undefined;
  /** The result is then a view of its start. */
  readonly buffer?: Uint8Array | undefined;
}

export interface ReadFilesOptions extends Abortable {
  /** Gives at least so much memory to an item without a buffer. Its error fails the item. */
  readonly allocate?: ((sizeBytes: number, index: number) => Uint8Array | Promise<Uint8Array>) | undefined;
}

/** As from `Promise.allSettled`. */
export type Outcome<Value> =
  | { readonly status: "fulfilled"; readonly value: Value }
  | { readonly status: "rejected"; readonly reason: FileError };

/** Files that a call on a tree has left out. */
export interface Problems {
  readonly problemCount: number;
  /** The first 100. */
  readonly problems: readonly { readonly path: string; readonly code: string; readonly message: string }[];
}

export interface Cloned extends Problems {
  readonly madeCount: number;
  readonly clonedBytes: number;
}

export interface Warmed extends Problems {
  readonly fileCount: number;
  readonly cachedBytes: number;
  readonly fetchedBytes: number;
}

export interface Snapshot {
  readonly name: string;
  /** Its directory. The files are in `.snapshots/NAME` there. */
  readonly path: string;
  readonly timeMs: number;
}

/** A line of `cfs watch --json`. */
export interface Change {
  /** created, linked, renamed, exchanged, deleted, written, attributes; gap if changes are lost. */
  readonly kind: string;
  /** Give it as `since` to go on behind this change. */
  readonly position: string;
  readonly path?: string;
  readonly from?: string;
  /** The exact bytes of a path that is not UTF-8. */
  readonly pathBase64?: string;
  readonly fromBase64?: string;
  readonly type?: string;
  readonly timeMs?: number;
  readonly inode?: number;
  readonly uid?: number;
}

export interface ChangesOptions extends Abortable {
  /** A position or a time. Default: now. */
  readonly since?: string | Date | undefined;
  /** False: end at the present. */
  readonly follow?: boolean | undefined;
}

export interface Changes extends AsyncIterable<Change> {
  /** Behind all changes that were given so far. */
  readonly position: string;
}

/** The calls that `node:fs` has too. */
export interface NodeCalls {
  open(path: Path, flags?: string | number, mode?: Mode): Promise<FileHandle>;
  readFile(path: Path, options?: ReadFileOptions & { readonly encoding?: null }): Promise<Buffer>;
  readFile(path: Path, options: BufferEncoding | (ReadFileOptions & { readonly encoding: BufferEncoding })): Promise<string>;
  writeFile(path: Path, data: Data, options?: BufferEncoding | WriteFileOptions): Promise<void>;
  appendFile(path: Path, data: Data, options?: BufferEncoding | WriteFileOptions): Promise<void>;
  createReadStream(path: Path, options?: ReadStreamOptions): ReadStream;
  createWriteStream(path: Path, options?: WriteStreamOptions): WriteStream;
  /** The copy shares the data of its source where it can. */
  copyFile(source: Path, target: Path, mode?: number): Promise<void>;
  truncate(path: Path, length?: number): Promise<void>;

  stat(path: Path, options?: { readonly bigint?: false }): Promise<Stats>;
  stat(path: Path, options: { readonly bigint: true }): Promise<Stats<bigint>>;
  lstat(path: Path, options?: { readonly bigint?: false }): Promise<Stats>;
  lstat(path: Path, options: { readonly bigint: true }): Promise<Stats<bigint>>;
  statfs(path: Path): Promise<StatFs>;
  statfs(path: Path, options: { readonly bigint: true }): Promise<{ readonly [Field in keyof StatFs]: bigint }>;
  access(path: Path, mode?: number): Promise<void>;
  chmod(path: Path, mode: Mode): Promise<void>;
  chown(path: Path, uid: number, gid: number): Promise<void>;
  lchown(path: Path, uid: number, gid: number): Promise<void>;
  utimes(path: Path, atime: TimeLike, mtime: TimeLike): Promise<void>;
  lutimes(path: Path, atime: TimeLike, mtime: TimeLike): Promise<void>;

  mkdir(path: Path, options?: Mode | { readonly recursive?: boolean; readonly mode?: Mode }): Promise<string | undefined>;
  mkdtemp(prefix: string): Promise<string>;
  mkdtemp(prefix: Path, options?: AsText): Promise<string>;
  mkdtemp(prefix: Path, options: AsBytes): Promise<Buffer>;
  rmdir(path: Path): Promise<void>;
  unlink(path: Path): Promise<void>;
  rm(path: Path, options?: { readonly recursive?: boolean; readonly force?: boolean }): Promise<void>;
  rm(path: Path, options: RemoveOptions): Promise<void>;
  rename(source: Path, target: Path): Promise<void>;
  link(source: Path, target: Path): Promise<void>;
  symlink(target: Path, path: Path): Promise<void>;
  readlink(path: Path, options?: AsText): Promise<string>;
  readlink(path: Path, options: AsBytes): Promise<Buffer>;
  realpath(path: Path, options?: AsText): Promise<string>;
  realpath(path: Path, options: AsBytes): Promise<Buffer>;

  readdir(path: Path, options: AsBytes & { readonly withFileTypes: true; readonly recursive?: boolean }): Promise<Dirent<Buffer>[]>;
  readdir(path: Path, options: AsText & { readonly withFileTypes: true; readonly recursive?: boolean }): Promise<Dirent[]>;
  readdir(path: Path, options: "buffer" | (AsBytes & { readonly withFileTypes?: false; readonly recursive?: boolean })): Promise<Buffer[]>;
  readdir(
    path: Path,
    options?: BufferEncoding | (AsText & { readonly withFileTypes?: false; readonly recursive?: boolean }),
  ): Promise<string[]>;
  opendir(path: Path): Promise<Dir>;
  opendir(path: Path, options: "buffer" | (AsBytes & OpenDirOptions)): Promise<DirOf<Buffer>>;
  opendir(path: Path, options?: BufferEncoding | (AsText & OpenDirOptions)): Promise<Dir>;
}

export interface FileSystem extends NodeCalls, AsyncDisposable {
  /** Reads many files at once. The outcomes have the order of the items. */
  readFiles(items: readonly (Path | FileRange)[], options?: ReadFilesOptions): Promise<Outcome<Buffer>[]>;
  /** `stat` for many paths at once, or `lstat` with `follow: false`. */
  statFiles(paths: readonly Path[], options?: Abortable & { readonly follow?: boolean }): Promise<Outcome<Stats>[]>;
  /** The entries of a directory with their attributes, in no order. */
  list(path: Path, options?: AsText): AsyncIterable<ListedFile>;
  list(path: Path, options: AsBytes): AsyncIterable<ListedFile<Buffer>>;

  /** Copies a file or a tree without copying its data. The target must not exist. */
  clone(source: Path, target: Path, options?: Abortable): Promise<Cloned>;
  /** Fills the disk cache with a file or a tree. */
  warmup(path: Path, options?: Abortable): Promise<Warmed>;
  /** What any client changes below a path. No change after the promise has resolved is missed. */
  changes(path: Path, options?: ChangesOptions): Promise<Changes>;
  /** These three need a certificate with the grant `admin` or `manage:PATH`. */
  createSnapshot(path: string, name: string): Promise<Snapshot>;
  listSnapshots(): Promise<Snapshot[]>;
  deleteSnapshot(name: string): Promise<void>;

  /** Returns when all changes so far are durable. */
  sync(): Promise<void>;
  /** Waits for the calls under way, syncs, and closes all handles and the connection. */
  close(): Promise<void>;
}
