/**
 * A `DirectoryTree` on the thread of its disk.
 *
 * A call asks for the status of its file several times, and each question would wait for the
 * thread. So the statuses of an answer count until the next event. No new call begins before that.
 */
import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Awaitable, Caller, FileSystemStatistics, NewNode, ReadResult } from "@cfs/vfs";
import type { BufferPool } from "../rpc/buffer-pool.ts";
import type {
  ByteLock,
  FileId,
  FileRange,
  FileStatus,
  FileTree,
  Found,
  Listed,
  Made,
  LockMethod,
  OwnerLocks,
  StatusChange,
  XattrChange,
} from "../shares/file-tree.ts";
import { refusal } from "../status.ts";
import type { DiskThread } from "./disk-thread.ts";
import type { ServedTree } from "./disk-worker.ts";

type Method = Exclude<keyof ServedTree, "root" | "lossCount" | "sessionLossCount">;

const entriesPerPage = 64;
/** A buffer of the pool has memory of its own from this size on. */
const movedBytesMin = 4096;

export class ThreadedTree implements FileTree {
  root: FileId = "";
  readonly sessionLossCount: number = 0;
  lossCount = 0;
  readonly #thread: DiskThread;
  readonly #path: string;
  readonly #pool: BufferPool;
  readonly #fresh = new Map<FileId, { readonly before: FileStatus | null; readonly status: FileStatus }>();

  private constructor(thread: DiskThread, pool: BufferPool, path: string) {
    this.#thread = thread;
    this.#pool = pool;
    this.#path = path;
  }

  static async open(thread: DiskThread, pool: BufferPool, path: string): Promise<ThreadedTree> {
    const tree = new ThreadedTree(thread, pool, path);
    tree.root = await tree.#ask("rootId", [], []);
    return tree;
  }

  /** `memory` gets back what has moved to the thread. */
  async #ask<M extends Method>(
    method: M,
    args: Parameters<ServedTree[M]>,
    files: FileId[],
    memory: ArrayBuffer[] = [],
  ): Promise<Awaited<ReturnType<ServedTree[M]>>> {
    const answer = await this.#thread.ask(this.#path, method, args, files, memory);
    const { failure, before, after } = answer;
    memory.splice(0, memory.length, ...answer.memory);
    this.lossCount = Math.max(this.lossCount, answer.lossCount);
    if (failure !== undefined) throw typeof failure === "string" ? refusal(failure) : new CfsError(...failure);
    after?.forEach((status, index) => this.#note(files[index] as FileId, status, before?.[index]));
    return answer.value as Awaited<ReturnType<ServedTree[M]>>;
  }

  /** This runs in a microtask, so the next tick follows all that the answer has woken. */
  #note(id: FileId, status: FileStatus, before: FileStatus | null = null): FileStatus {
    if (this.#fresh.size === 0) process.nextTick(() => this.#fresh.clear());
    this.#fresh.set(id, { before, status });
    return status;
  }

  status(id: FileId): Awaitable<FileStatus> {
    return this.#fresh.get(id)?.status ?? this.#ask("status", [id], []).then((status) => this.#note(id, status));
  }

  statusBefore(id: FileId): FileStatus | null {
    return this.#fresh.get(id)?.before ?? null;
  }

  allows(id: FileId, mask: number, caller: Caller): Promise<boolean> {
    return this.#ask("allows", [id, mask, caller], [id]);
  }

  async lookup(directory: FileId, name: Name, caller: Caller): Promise<Found> {
    const found = await this.#ask("lookup", [directory, name, caller], [directory]);
    this.#note(found.id, found.status);
    return found;
  }

  change(id: FileId, change: StatusChange, caller: Caller): Promise<void> {
    return this.#ask("change", [id, change, caller], [id]);
  }

  readLink(id: FileId): Promise<Uint8Array> {
    return this.#ask("readLink", [id], [id]);
  }

  make(directory: FileId, name: Name, node: NewNode, caller: Caller): Promise<Made> {
    return this.#ask("make", [directory, name, node, caller], [directory]);
  }

  link(id: FileId, directory: FileId, name: Name, caller: Caller): Promise<void> {
    return this.#ask("link", [id, directory, name, caller], [id, directory]);
  }

  remove(directory: FileId, name: Name, isDirectory: boolean, caller: Caller): Promise<void> {
    return this.#ask("remove", [directory, name, isDirectory, caller], [directory]);
  }

  rename(directory: FileId, name: Name, newDirectory: FileId, newName: Name, caller: Caller): Promise<void> {
    return this.#ask("rename", [directory, name, newDirectory, newName, caller], [directory, newDirectory]);
  }

  async read(id: FileId, offsetBytes: number, lengthBytes: number): Promise<ReadResult> {
    const { memory, at } = this.#take(lengthBytes);
    const count = await this.#ask("readInto", [id, offsetBytes, new Uint8Array(memory[0], at, lengthBytes)], [id], memory);
    return { lengthBytes: count, parts: [Buffer.from(memory[0], at, count)], release: () => this.#pool.give(Buffer.from(memory[0])) };
  }

  async write(id: FileId, offsetBytes: number, data: Uint8Array, caller: Caller): Promise<number> {
    const { memory, at } = this.#take(data.length);
    const copy = new Uint8Array(memory[0], at, data.length);
    copy.set(data);
    const count = await this.#ask("write", [id, offsetBytes, copy, caller], [id], memory);
    this.#pool.give(Buffer.from(memory[0]));
    return count;
  }

  #take(lengthBytes: number): { readonly memory: [ArrayBuffer]; readonly at: number } {
    const { buffer, byteOffset } = this.#pool.take(Math.max(lengthBytes, movedBytesMin));
    return { memory: [buffer as ArrayBuffer], at: byteOffset };
  }

  async list(directory: FileId, cookie: bigint, withStatus: boolean, take: (entry: Listed) => boolean): Promise<void> {
    const entries = await this.#ask("page", [directory, cookie, withStatus, entriesPerPage], [directory]);
    const last = entries[entriesPerPage - 1];
    if (entries.every((entry) => take(entry)) && last !== undefined) await this.list(directory, last.cookie, withStatus, take);
  }

  seek(id: FileId, offsetBytes: number, whence: number): Promise<number> {
    return this.#ask("seek", [id, offsetBytes, whence], [id]);
  }

  allocate(range: FileRange, mode: number, caller: Caller): Promise<void> {
    return this.#ask("allocate", [range, mode, caller], [range.id]);
  }

  clone(source: FileRange, target: FileId, offsetBytes: number, caller: Caller): Promise<unknown> {
    return this.#ask("clone", [source, target, offsetBytes, caller], [source.id, target]);
  }

  getXattr(id: FileId, name: string): Promise<Uint8Array> {
    return this.#ask("getXattr", [id, name], [id]);
  }

  listXattrs(id: FileId): Promise<readonly string[]> {
    return this.#ask("listXattrs", [id], [id]);
  }

  changeXattr(id: FileId, change: XattrChange, caller: Caller): Promise<void> {
    return this.#ask("changeXattr", [id, change, caller], [id]);
  }

  sync(id: FileId): Promise<void> {
    return this.#ask("sync", [id], [id]);
  }

  syncWrites(): Promise<void> {
    return this.#ask("syncWrites", [], []);
  }

  statistics(id: FileId): Promise<FileSystemStatistics> {
    return this.#ask("statistics", [id], [id]);
  }

  async openLocks(id: FileId, isReadOnly: boolean): Promise<OwnerLocks> {
    const owner = await this.#ask("addOwner", [id, isReadOnly], [id]);
    const ask = <M extends LockMethod>(method: M, lock: ByteLock | null): ReturnType<OwnerLocks[M]> =>
      this.#ask("askOwner", [owner, method, lock], []) as ReturnType<OwnerLocks[M]>;
    return {
      set: (lock) => ask("set", lock),
      clear: (lock) => ask("clear", lock),
      conflict: (lock) => ask("conflict", lock),
      close: () => ask("close", null),
    };
  }

  close(): Promise<void> {
    return this.#ask("close", [], []);
  }
}
