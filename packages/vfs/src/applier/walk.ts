/**
 * One run of the applier: its pace, its parallel branches, its progress and its problems.
 *
 * Invariant: at most two batches of entries are not durable. So the other programs on the mount
 * never meet its back-pressure, and their fsync waits for little.
 */
import { CfsError } from "@cfs/core";
import type { ErrorCode, Name } from "@cfs/core";
import { hasOrigin } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Caller } from "../ports/vfs.ts";
import type { LiveTree } from "./live-tree.ts";
import type { TreeSource } from "./tree-source.ts";

export interface ApplyProgress {
  readonly phase: "counting" | "comparing" | "copying";
  readonly doneCount: number;
  /** Of the entries below the source; null while it is not known. */
  readonly totalCount: number | null;
}

export interface ApplyProblem {
  /** From the top of the tree. */
  readonly path: string;
  readonly code: ErrorCode;
  readonly message: string;
}

export interface ApplyResult {
  /** Names that were made, or moved back to their place. */
  madeCount: number;
  /** Files and directories that kept their inode, and got other content or attributes. */
  changedCount: number;
  removedCount: number;
  unchangedCount: number;
  /** The allocated bytes of the files that got content. */
  clonedBytes: number;
  problemCount: number;
  /** The first `problemsMax`. */
  readonly problems: ApplyProblem[];
}

export interface ApplyOptions {
  readonly tree: LiveTree;
  readonly source: TreeSource;
  /** Has its groups, so that each change is judged. */
  readonly caller: Caller;
  readonly signal: AbortSignal;
  /** Resolves after the process has served others. */
  readonly turn: () => Promise<unknown>;
  readonly onProgress: (progress: ApplyProgress) => void;
  /** All entries of a cloned tree are durable. Next, its top loses the mark and gets `flags`. */
  readonly onFilled?: (top: Inode["ino"], flags: number, result: ApplyResult) => Promise<void>;
}

/** A list from an entry up to the top, so that a deep tree needs no long strings. */
export type Path = { readonly above: Path; readonly name: Name } | null;

const problemsMax = 100;
const pathNamesMax = 64;
const branchesMax = 16;
const stepsPerTurn = 64;
const stepsPerBatch = 512;
/** What permissions, limits or other programs can cause for one entry. Others end the run. */
const entryErrors: ReadonlySet<ErrorCode> = new Set([
  "ACCESS_DENIED",
  "NOT_PERMITTED",
  "NOT_FOUND",
  "EXISTS",
  "NOT_EMPTY",
  "NOT_DIRECTORY",
  "IS_DIRECTORY",
  "STALE_HANDLE",
  "CROSS_DEVICE",
  "BUSY",
  "QUOTA",
  "TOO_MANY_LINKS",
]);

export function textOfNames(names: readonly Name[]): string {
  return Buffer.from(names.join("/"), "latin1").toString();
}

function textOf(path: Path): string {
  const names: Name[] = [];
  let at = path;
  for (; at !== null && names.length < pathNamesMax; at = at.above) names.unshift(at.name);
  return `${at === null ? "" : ".../"}${textOfNames(names)}` || ".";
}

export class Walk {
  readonly result: ApplyResult = {
    madeCount: 0,
    changedCount: 0,
    removedCount: 0,
    unchangedCount: 0,
    clonedBytes: 0,
    problemCount: 0,
    problems: [],
  };
  readonly options: ApplyOptions;
  /** The run ends when quotas have refused more entries. */
  quotaRefusalsMax: number = Infinity;
  quotaRefusalCount: number = 0;
  /** Entries that a bucket has not given. */
  unfetchedCount: number = 0;
  readonly #whenDurable: () => Promise<void>;
  readonly #from: Inode;
  #progress: ApplyProgress = { phase: "counting", doneCount: 0, totalCount: null };
  #doneCount = 0;
  #stepCount = 0;
  #branchCount = 0;
  #pause: Promise<void> | undefined;
  #lastBatch: Promise<void> | undefined;
  #failure: { readonly reason: unknown } | null = null;

  constructor(options: ApplyOptions, from: Inode) {
    this.options = options;
    this.#from = from;
    this.#whenDurable = options.tree.watchDurability();
  }

  begin(phase: ApplyProgress["phase"], totalCount: number | null): void {
    this.#doneCount = 0;
    this.options.onProgress((this.#progress = { phase, doneCount: 0, totalCount }));
  }

  /** Before each entry, and with 0 before each further piece of a large file. */
  async step(entryCount = 1): Promise<void> {
    while (this.#pause !== undefined) await this.#pause;
    this.#doneCount += entryCount;
    if (++this.#stepCount % stepsPerTurn === 0) await (this.#pause = this.#rest().finally(() => (this.#pause = undefined)));
    this.#mustGoOn();
  }

  async #rest(): Promise<void> {
    await this.options.turn();
    if (this.#stepCount % stepsPerBatch !== 0) return;
    this.options.onProgress({ ...this.#progress, doneCount: this.#doneCount });
    await this.#lastBatch;
    this.#lastBatch = this.#settle().catch((reason: unknown) => this.#fail(reason));
  }

  async #settle(): Promise<void> {
    await Promise.all([this.#whenDurable(), this.options.tree.tellKernel()]);
  }

  /** Resolves when all changes so far are durable, and visible through the kernel. */
  async settle(): Promise<void> {
    await this.#settle();
    if (this.#failure !== null) throw this.#failure.reason;
  }

  #fail(reason: unknown): void {
    this.#failure ??= { reason };
  }

  #mustGoOn(): void {
    if (this.#failure !== null) throw this.#failure.reason;
    this.options.signal.throwIfAborted();
  }

  /**
   * An error that concerns only this entry becomes a problem. `from` is what the source has there:
   * a bucket that fails must not stop the files beside its origin.
   */
  async entry(path: Path, work: () => Promise<unknown>, from: Inode | null = null): Promise<void> {
    try {
      await work();
    } catch (reason) {
      if (this.#failure !== null || !(reason instanceof CfsError)) throw reason;
      const isUnfetched = from !== null && hasOrigin(from) && (reason.code === "IO" || reason.code === "STALE_HANDLE");
      if (!isUnfetched && !entryErrors.has(reason.code)) throw reason;
      if (isUnfetched || reason.code === "STALE_HANDLE") await mustHaveSource(this.options.source, this.#from);
      if (isUnfetched) this.unfetchedCount++;
      if (reason.code === "QUOTA" && ++this.quotaRefusalCount > this.quotaRefusalsMax) throw reason;
      this.report(path, reason);
    }
  }

  report(path: Path, { code, text }: CfsError): void {
    if (this.result.problemCount++ < problemsMax) this.result.problems.push({ path: textOf(path), code, message: text });
  }

  /**
   * Runs the work on one directory. `branch` starts that on a subdirectory beside it, or waits for
   * it while too many run. No branch outlives the result.
   */
  async withBranches(work: (branch: (inner: () => Promise<void>) => Promise<void>) => Promise<void>): Promise<void> {
    const running = new Set<Promise<void>>();
    const branch = async (inner: () => Promise<void>): Promise<void> => {
      if (this.#branchCount >= branchesMax) return inner();
      this.#branchCount++;
      const one: Promise<void> = inner()
        .catch((reason: unknown) => this.#fail(reason))
        .finally(() => {
          this.#branchCount--;
          running.delete(one);
        });
      running.add(one);
    };
    try {
      await work(branch);
    } finally {
      await Promise.all(running);
    }
    this.#mustGoOn();
  }
}

/** Resolves when the work is durable. `from` is the top of the source. */
export async function walking(options: ApplyOptions, from: Inode, work: (walk: Walk) => Promise<void>): Promise<ApplyResult> {
  const walk = new Walk(options, from);
  try {
    await work(walk);
    await walk.settle();
    return walk.result;
  } catch (reason) {
    await options.tree.tellKernel();
    if (reason instanceof CfsError && reason.code === "STALE_HANDLE") await mustHaveSource(options.source, from);
    throw reason;
  }
}

async function mustHaveSource(source: TreeSource, from: Inode): Promise<void> {
  try {
    await source.inode(from.ino);
  } catch (cause) {
    if (!(cause instanceof CfsError) || cause.code !== "STALE_HANDLE") throw cause;
    throw new CfsError("IO", "the snapshot was deleted, so the copy is not complete", { cause, details: { next: "" } });
  }
}
