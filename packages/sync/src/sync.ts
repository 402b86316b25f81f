/**
 * Walks a source and a target together, and makes the target equal.
 *
 * Invariants: a name is deleted only if a complete listing of the source lacks it. A run may end
 * at any point, and the next one reaches the same result.
 */
import { CfsError, isServiceFolderName, slicesOf } from "@cfs/core";
import { FileCopies } from "./file-copies.ts";
import type { Pair } from "./file-copies.ts";
import { isDirectory, isFile } from "./folder.ts";
import type { Entry, Folder, Side } from "./folder.ts";
import { isAnyDraft, isOldDraft, isOwnDraft } from "./local/drafts.ts";
import { errorOf } from "./local/system-errors.ts";
import { Run } from "./run.ts";
import type { Fork, SyncOptions, SyncResult } from "./run.ts";
import { SpaceRefusals } from "./space-refusals.ts";

/** What cfs keeps at the top of a file system. It can be the only copy of somebody's data. */
const isOwnFolder = (path: string): boolean => path === "lost+found" || isServiceFolderName(path);
/**
 * A tenant has such folders in its directory, which a sync cannot tell from other directories. But
 * cfs makes them as root.
 */
const mayBeOwnFolder = (entry: Entry): boolean => isDirectory(entry) && entry.uid === 0 && isOwnFolder(entry.name);
const pageNames = 128;
const wholeBytesMax: number = 256 << 10;
const batchBytes: number = 1 << 20;

async function selfOf(folder: Folder): Promise<Entry> {
  const [entry] = await folder.describe(["."]);
  if (!entry || entry instanceof CfsError) throw entry ?? new CfsError("NOT_FOUND", "another program has deleted it");
  return entry;
}

async function isEmpty(folder: Folder): Promise<boolean> {
  return (await folder.names()).every(isAnyDraft);
}

/** Only the kernel knows who may set which extended attribute, so such files go through it. */
function isPlain(entry: Entry): boolean {
  return isFile(entry) && entry.linkId === "" && entry.xattrs.size === 0 && entry.sizeBytes <= wholeBytesMax;
}

class TreeWalk {
  readonly #run: Run;
  readonly #files: FileCopies;
  /** A further pass looks only at what the one before it has left. */
  #retried: SpaceRefusals | null = null;

  constructor(run: Run) {
    this.#run = run;
    this.#files = new FileCopies(run);
  }

  /** Gives the refused entries another turn: at once after deletions, and at last one by one. */
  async retry(pair: Pair, top: Entry, flush: () => Promise<void>): Promise<void> {
    const run = this.#run;
    const { unchangedCount } = run.result;
    for (const isLast of run.result.deletedCount > 0 ? [false, true] : [true]) {
      if (run.refusals === null || run.refusals.isEmpty) break;
      this.#retried = run.refusals;
      run.refusals = isLast ? null : new SpaceRefusals();
      // Otherwise a file that cannot fit takes the space from one that can.
      if (isLast) run.parallelCount = 1;
      await flush();
      await run.attempt("", () => this.fill(pair, top, false));
    }
    run.result.unchangedCount = unchangedCount;
  }

  async fill(pair: Pair, from: Entry, isNew: boolean): Promise<void> {
    const { source, target } = pair;
    const { options, result } = this.#run;
    if (isNew) this.#run.did("copy", source.path);
    const names = (await source.names()).filter((name) => !isAnyDraft(name));
    const present = new Set(isNew ? [] : await target?.names());
    const isFirstVisit = isNew || this.#retried === null;
    if (target !== null && options.deletes && isFirstVisit) {
      const kept = new Set(names);
      const isExtra = (name: string): boolean => !kept.has(name) && !isAnyDraft(name) && !isOwnFolder(target.path + name);
      // Freeing comes before growing.
      await this.#remove(target, [...present].filter(isExtra));
    }
    const due = names.filter((name) => this.#retried?.concerns(source.path + name) ?? true);
    await this.#run.forking(async (fork) => {
      for (const page of slicesOf(due, pageNames)) await this.#page(pair, page, present, fork);
    });
    if (target === null) return;
    // No file has gone on with these. The drafts of other services are theirs to finish.
    await this.#remove(target, [...present].filter(isOwnDraft));
    const [self, there] = [{ ...from, name: "." }, await selfOf(target)];
    const isSame = target.difference(self, there) === "none";
    if (!isSame && !options.isDryRun) await target.setAttributes(self, there);
    if (isNew || !isFirstVisit) return;
    if (isSame) result.unchangedCount++;
    else this.#run.did("update", source.path);
  }

  async #page(pair: Pair, names: readonly string[], present: ReadonlySet<string>, fork: Fork): Promise<void> {
    const { source, target } = pair;
    const run = this.#run;
    run.mustGoOn();
    const entries = await this.#included(source, names);
    const known = entries.map(({ name }) => name).filter((name) => present.has(name));
    const found = (await target?.describe(known)) ?? [];
    let foundCount = 0;
    const takesWhole = !run.options.isDryRun && source.readWhole !== undefined && target?.addWhole !== undefined;
    const batch: Entry[] = [];
    let sizeBytes = 0;
    const send = (): Promise<void> => {
      sizeBytes = 0;
      const files = batch.splice(0);
      return fork(source.path, async () => {
        for (const left of await this.#files.copyWhole(pair, files))
          await run.attempt(source.path + left.name, () => this.#entry(pair, left, null));
      });
    };
    for (const from of entries) {
      const there = known[foundCount] === from.name ? (found[foundCount++] ?? null) : null;
      if (there instanceof CfsError) run.report(source.path + from.name, there);
      else if (takesWhole && there === null && isPlain(from)) {
        batch.push(from);
        if ((sizeBytes += from.sizeBytes) >= batchBytes) await send();
      } else if (there === null || !this.#files.skips(pair, from, there))
        await fork(source.path + from.name, () => this.#entry(pair, from, there));
    }
    if (batch.length > 0) await send();
  }

  async #included(folder: Folder, all: readonly string[]): Promise<Entry[]> {
    const isExcluded = (name: string, isOfDirectory: boolean): boolean =>
      !isAnyDraft(name) && this.#run.options.isExcluded(folder.path + name, isOfDirectory);
    const names = all.filter((name) => !isExcluded(name, false) || !isExcluded(name, true));
    return (await folder.describe(names)).filter((entry, index): entry is Entry => {
      if (!(entry instanceof CfsError)) return entry !== null && !isExcluded(entry.name, isDirectory(entry));
      // What cannot be looked at is no problem if it is excluded as a file.
      const name = names[index] ?? "";
      if (!isExcluded(name, false)) this.#run.report(folder.path + name, entry);
      return false;
    });
  }

  async #entry(pair: Pair, from: Entry, found: Entry | null): Promise<unknown> {
    const { isDryRun, deletes } = this.#run.options;
    let there = found;
    if (there !== null && pair.target !== null && isDirectory(there) !== isDirectory(from)) {
      const what = isDirectory(there) ? "a directory" : "a file or a link";
      if (!deletes) throw new CfsError("EXISTS", `the target has ${what} of this name; move it away, or add --delete`);
      if (!(await this.#remove(pair.target, [there.name]))) throw new CfsError("EXISTS", `the target keeps ${what} of this name`);
      there = null;
    }
    if (!isDirectory(from)) return this.#files.copy(pair, from, there);
    await using source = await pair.source.enter(from.name);
    if (there === null && !isDryRun) await pair.target?.makeDirectory(from);
    await using target = pair.target === null || (there === null && isDryRun) ? null : await pair.target.enter(from.name);
    return await this.fill({ source, target }, from, there === null);
  }

  /** False if something stays: what is excluded or belongs to cfs, and the directories above it. */
  async #remove(folder: Folder, names: readonly string[]): Promise<boolean> {
    if (names.length === 0) return true;
    let removedCount = 0;
    const remove = async (there: Entry): Promise<void> => {
      if (isDirectory(there)) {
        if (!this.#run.options.deletes || mayBeOwnFolder(there)) return;
        await using inner = await folder.enter(there.name);
        if (!(await this.#remove(inner, await inner.names()))) return;
      }
      try {
        if (!this.#run.options.isDryRun) await folder.remove(there);
      } catch (reason) {
        // Release 0.2.0 let a retention default lock its drafts, and nothing ends a lock early.
        if (isOldDraft(there.name) && errorOf(reason).code === "NOT_PERMITTED") return;
        throw reason;
      }
      if (!isAnyDraft(there.name)) this.#run.did("delete", `${folder.path}${there.name}${isDirectory(there) ? "/" : ""}`);
      removedCount++;
    };
    await this.#run.forking(async (fork) => {
      for (const page of slicesOf(names, pageNames)) {
        for (const there of await this.#included(folder, page)) await fork(folder.path + there.name, () => remove(there));
      }
    });
    return removedCount === names.length;
  }
}

async function mustBeApart(source: Side, target: Side): Promise<void> {
  const [above, aboveTarget] = [await source.ancestry(), await target.ancestry()];
  if (!above.includes(aboveTarget[0] ?? "") && !aboveTarget.includes(above[0] ?? "")) return;
  throw new CfsError("INVALID", `${source.location} and ${target.location} are the same, or one is inside the other`, {
    details: { next: "choose a target beside the source" },
  });
}

/** Resolves when the target is durable. */
export async function sync(from: Side, to: Side, options: SyncOptions): Promise<SyncResult> {
  await using source = await from.open();
  if (source === null)
    throw new CfsError("NOT_FOUND", `the source ${from.location} does not exist`, { details: { next: "check its name" } });
  await using existing = await to.open();
  await mustBeApart(from, to);
  const run = new Run(options);
  try {
    if (options.deletes && existing !== null && (await isEmpty(source)) && !(await isEmpty(existing))) {
      throw new CfsError("INVALID", `the source ${from.location} is empty, so --delete would delete all of ${to.location}`, {
        details: { next: "check that the source is mounted; to empty the target, delete its files yourself" },
      });
    }
    const top = await selfOf(source);
    await using made = existing === null && !options.isDryRun ? await to.create(top) : null;
    const walk = new TreeWalk(run);
    const pair = { source, target: existing ?? made };
    await run.attempt("", () => walk.fill(pair, top, existing === null));
    await walk.retry(pair, top, () => to.flush());
    if (!options.isDryRun) await to.flush();
  } catch (reason) {
    options.signal.throwIfAborted();
    throw errorOf(reason);
  }
  return run.result;
}

/** The bytes of the source, for the remaining time. The sync reports what cannot be read. */
export async function measure(side: Side, { isExcluded, signal }: Pick<SyncOptions, "isExcluded" | "signal">): Promise<number> {
  let sizeBytes = 0;
  const add = async (opening: Promise<Folder | null>): Promise<void> => {
    await using folder = await opening;
    if (folder === null) return;
    for (const page of slicesOf(
      (await folder.names()).filter((name) => !isAnyDraft(name)),
      pageNames,
    )) {
      for (const entry of await folder.describe(page)) {
        if (signal.aborted) return;
        if (entry === null || entry instanceof CfsError || isExcluded(folder.path + entry.name, isDirectory(entry))) continue;
        if (isDirectory(entry)) await Promise.allSettled([add(folder.enter(entry.name))]);
        else sizeBytes += entry.sizeBytes;
      }
    }
  };
  await Promise.allSettled([add(side.open())]);
  return sizeBytes;
}
