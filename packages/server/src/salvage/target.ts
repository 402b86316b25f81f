/**
 * The directory that a salvage fills. All that is no whole live file lies in `cfs-salvage/`.
 *
 * Invariants: a file is written in `work/` under a number, and gets its name when it is done. Calls
 * with names of users follow no symbolic link and replace nothing, so they stay inside.
 */
import { appendFileSync, existsSync, realpathSync, unlinkSync } from "node:fs";
import type { Stats } from "node:fs";
import { lstat, mkdir, readdir, rename, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { CfsError, errnoByCode, errnoName } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { fromNodeError } from "@cfs/storage/remains";
import { noFindings } from "../remains/finding.ts";
import type { Finding, FindingCounts } from "../remains/finding.ts";
import { isUnfinished, lockTarget, noteSource, sourceName } from "./earlier-run.ts";

export const aside = "cfs-salvage";
export const workFolder: string = `${aside}/work`;
export const directoryMode = 0o040_700;

/** No further file could be written after these. */
const fatal: readonly number[] = [errnoByCode.NO_SPACE, errnoByCode.QUOTA, errnoByCode.READ_ONLY, errnoByCode.IO];

/** Also of a path that does not exist yet. */
function resolved(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(resolved(dirname(path)), basename(path));
}

const details = { next: "name a new or empty directory on another disk with --to" };

function preparing(to: string, work: () => Promise<void>): Promise<void> {
  return work().catch((cause: unknown) => {
    const { code, text } = cause instanceof CfsError ? cause : fromNodeError(cause, `make the directory ${to}`);
    throw new CfsError(code, text, { cause, details });
  });
}

export class Target {
  readonly path: string;
  /** The path as bytes. Other paths begin below it. */
  readonly root: string;
  readonly counts: FindingCounts = noFindings();
  readonly #onFinding: (finding: Finding) => void;
  readonly #held: AsyncDisposableStack;
  #isSyncing = false;
  isResumed = false;

  private constructor(path: string, onFinding: (finding: Finding) => void, held: AsyncDisposableStack) {
    this.#held = held;
    this.path = path;
    this.root = Buffer.from(path).toString("latin1");
    this.#onFinding = onFinding;
  }

  static async create(to: string, data: readonly string[], onFinding: (finding: Finding) => void): Promise<Target> {
    const path = resolved(to);
    const drive = data.find((one) => `${path}/`.startsWith(`${realpathSync(one)}/`));
    if (drive !== undefined) throw new CfsError("INVALID", `${to} is on the drive ${drive}, and a salvage never writes there`, { details });
    await using stack = new AsyncDisposableStack();
    await preparing(to, async () => {
      await mkdir(path, { recursive: true });
      stack.use(await lockTarget(path));
      const names = (await readdir(path)).filter((name) => name !== "lost+found");
      if (names.length > 0 && !(await isUnfinished(join(path, aside), names.length === 1)))
        throw new CfsError("NOT_EMPTY", `${to} is not empty: it contains ${names[0]}`);
      const clearWork = (): Promise<void> => rm(join(path, workFolder), { recursive: true, force: true });
      await clearWork();
      // Files lie here without the directories that have guarded them.
      await mkdir(join(path, workFolder), { recursive: true, mode: 0o700 });
      stack.defer(clearWork);
    });
    return new Target(path, onFinding, stack.move());
  }

  /**
   * Comes before all files and findings. Of an earlier run with the same `source` only the whole
   * files stay, so the rest is tried and reported again.
   */
  begin(source: unknown): Promise<void> {
    return preparing(this.path, async () => {
      this.isResumed = await noteSource(join(this.path, aside), source);
      for (const name of ["incomplete", "pieces"]) await rm(join(this.path, aside, name), { recursive: true, force: true });
      await writeFile(join(this.path, aside, "unfinished.jsonl"), "");
    });
  }

  /** What an earlier run has put at this path, if anything. */
  async earlier(path: string): Promise<Stats | null> {
    return this.isResumed && path !== aside ? lstat(Buffer.from(`${this.root}/${path}`, "latin1")).catch(() => null) : null;
  }

  report(finding: Finding): void {
    this.counts[finding.kind]++;
    this.#onFinding(finding);
    try {
      appendFileSync(join(this.path, aside, "unfinished.jsonl"), `${JSON.stringify(finding)}\n`);
    } catch (reason) {
      throw this.#failure(-((reason as NodeJS.ErrnoException).errno ?? -errnoByCode.IO));
    }
  }

  #failure(errno: number): CfsError {
    const mayGoOn = !this.#isSyncing && (errno === errnoByCode.NO_SPACE || errno === errnoByCode.QUOTA);
    try {
      // Files that look whole may lack data now, and the kernel reports that only once.
      if (!mayGoOn) unlinkSync(join(this.path, aside, sourceName));
    } catch {
      // Then only the advice keeps the user from going on.
    }
    const next = mayGoOn
      ? "the copy is not finished; free space and repeat the command, or begin again with another --to; --no-snapshots needs less space"
      : "the files of this copy may lack data; begin again with another --to";
    return new CfsError(CfsError.fromErrno(errno, "").code, `${this.path} takes no more data (${errnoName(errno)})`, { details: { next } });
  }

  /** Returns the name of the first error, or null. */
  async run(fill: (batch: FileBatch) => unknown): Promise<string | null> {
    const batch = new FileBatch();
    fill(batch);
    const failed = (await batch.run()).find((result) => result < 0);
    if (failed !== undefined && fatal.includes(-failed)) throw this.#failure(-failed);
    return failed === undefined ? null : errnoName(-failed);
  }

  /** An error shows when the path itself is made. */
  async makeParents(path: string): Promise<void> {
    await this.run((batch) => {
      for (const { index } of path.matchAll(/\//g)) batch.make(this.root, path.slice(0, index), directoryMode);
    });
  }

  /** Gives a file of `work/` a name. Some file systems lack links, and some this kind of rename. */
  async place(draft: string, path: string, isKept: boolean): Promise<string | null> {
    const move = (): Promise<string | null> => this.run((batch) => batch.rename(this.root, draft, path));
    const link = (): Promise<string | null> => this.run((batch) => batch.link(this.root, draft, path));
    return isKept ? (await link()) && move() : (await move()) && link();
  }

  /** The report gets its name when all files are on stable storage. Returns its path. */
  async finish(): Promise<string> {
    const report = join(this.path, aside, "report.jsonl");
    this.#isSyncing = true;
    await this.run((batch) => batch.syncFileSystem(this.root));
    await rename(join(this.path, aside, "unfinished.jsonl"), report);
    await rm(join(this.path, aside, sourceName));
    return report;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#held.disposeAsync();
  }
}
