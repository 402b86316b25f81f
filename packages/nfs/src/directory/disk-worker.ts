/** The thread that makes the system calls for the shared directories of one disk. */
import { parentPort } from "node:worker_threads";
import type { MessagePort } from "node:worker_threads";
import { assert, CfsError, systemClock } from "@cfs/core";
import type { ErrorCode, LogFields, Logger } from "@cfs/core";
import { BufferPool } from "../rpc/buffer-pool.ts";
import type { ByteLock, FileId, FileStatus, Listed, LockMethod, OwnerLocks } from "../shares/file-tree.ts";
import { Refusal, statusOf } from "../status.ts";
import type { Status } from "../status.ts";
import { DirectoryTree } from "./directory-tree.ts";

/**
 * `files` are the files that the call uses. `memory` moves to the thread, and back with the answer.
 */
export type Question = readonly [path: string, method: keyof ServedTree, args: unknown[], files: FileId[], memory: ArrayBuffer[]];

export interface Answer {
  readonly number: number;
  readonly memory: ArrayBuffer[];
  lossCount: number;
  value?: unknown;
  failure?: Status | readonly [ErrorCode, string];
  /** The statuses of the files around a change, if no other call has come in between. */
  before?: FileStatus[];
  after?: FileStatus[];
}

export type LogLine = readonly [level: keyof Logger, message: string, fields: LogFields | undefined];

/** Adds the forms of calls whose arguments and results can pass between threads. */
export class ServedTree extends DirectoryTree {
  readonly #owners = new Map<number, OwnerLocks>();
  #ownerCount = 0;

  rootId(): FileId {
    return this.root;
  }

  page(directory: FileId, cookie: bigint, withStatus: boolean, countMax: number): Listed[] {
    const entries: Listed[] = [];
    this.list(directory, cookie, withStatus, (entry) => entries.push(entry) < countMax);
    return entries;
  }

  addOwner(id: FileId, isReadOnly: boolean): number {
    this.#owners.set(++this.#ownerCount, this.openLocks(id, isReadOnly));
    return this.#ownerCount;
  }

  askOwner(owner: number, method: LockMethod, lock: ByteLock | null): unknown {
    const locks = this.#owners.get(owner);
    assert(locks !== undefined, "an owner is used until it is closed");
    if (method === "close") this.#owners.delete(owner);
    return locks[method](lock as ByteLock);
  }
}

const port = parentPort as MessagePort;
const log = (level: keyof Logger) => (message: string, fields?: LogFields) => port.postMessage([level, message, fields] satisfies LogLine);
const logger = { debug: log("debug"), info: log("info"), warn: log("warn"), error: log("error") };
const parts = { pool: new BufferPool(), clock: systemClock(), logger };
const trees = new Map<string, ServedTree>();
const changes = new Set<keyof ServedTree>(["change", "make", "link", "remove", "rename", "write", "allocate", "clone", "changeXattr"]);

/** Null if a file is gone or needs a search. */
function statusesOf(tree: ServedTree, files: FileId[]): FileStatus[] | null {
  try {
    return files.map((id) => tree.statusNow(id));
  } catch (reason) {
    statusOf(reason);
    return null;
  }
}

async function run([path, method, args, files]: Question, answer: Answer): Promise<void> {
  const tree = trees.get(path) ?? new ServedTree(parts, path);
  trees.set(path, tree);
  try {
    for (const id of files) await tree.status(id);
    const before = changes.has(method) ? statusesOf(tree, files) : null;
    const result = (tree[method] as (...values: unknown[]) => unknown)(...args);
    const after = before === null || result instanceof Promise ? null : statusesOf(tree, files);
    if (after !== null) Object.assign(answer, { before, after });
    answer.value = await result;
  } finally {
    answer.lossCount = tree.lossCount;
  }
}

port.on("message", ([number, question]: [number, Question]) => {
  const answer: Answer = { number, memory: question[4], lossCount: 0 };
  const send = (): void => port.postMessage(answer, answer.memory);
  run(question, answer).then(send, (reason: unknown) => {
    answer.failure = reason instanceof Refusal ? reason.status : [CfsError.from(reason).code, CfsError.from(reason).text];
    send();
  });
});
