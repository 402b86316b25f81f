/**
 * The directory that a salvage fills. All that is no whole live file lies in `cfs-salvage/`.
 *
 * Invariants: a file is written in `work/` under a number, and gets its name when it is done. Calls
 * with names of users follow no symbolic link and replace nothing, so they stay inside.
 */
import { appendFileSync, existsSync, realpathSync } from "node:fs";
import { mkdir, readdir, rename, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { CfsError, errnoByCode, errnoName } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { fromNodeError } from "@cfs/storage/remains";
import { noFindings } from "../remains/finding.ts";
import type { Finding, FindingCounts } from "../remains/finding.ts";

export const aside = "cfs-salvage";
export const workFolder: string = `${aside}/work`;
export const directoryMode = 0o040_700;

/** No further file could be written after these. */
const fatal: readonly number[] = [errnoByCode.NO_SPACE, errnoByCode.QUOTA, errnoByCode.READ_ONLY, errnoByCode.IO];

/** Also of a path that does not exist yet. */
function resolved(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(resolved(dirname(path)), basename(path));
}

export class Target {
  readonly path: string;
  /** The path as bytes. Other paths begin below it. */
  readonly root: string;
  readonly counts: FindingCounts = noFindings();
  readonly #onFinding: (finding: Finding) => void;

  private constructor(path: string, onFinding: (finding: Finding) => void) {
    this.path = path;
    this.root = Buffer.from(path).toString("latin1");
    this.#onFinding = onFinding;
  }

  static async create(to: string, data: readonly string[], onFinding: (finding: Finding) => void): Promise<Target> {
    const path = resolved(to);
    const details = { next: "name a new or empty directory on another disk with --to" };
    const drive = data.find((one) => `${path}/`.startsWith(`${realpathSync(one)}/`));
    if (drive !== undefined) throw new CfsError("INVALID", `${to} is on the drive ${drive}, and a salvage never writes there`, { details });
    try {
      await mkdir(path, { recursive: true });
      const other = (await readdir(path)).find((name) => name !== "lost+found");
      if (other !== undefined) throw new CfsError("NOT_EMPTY", `${to} is not empty: it contains ${other}`);
      // Files lie here without the directories that have guarded them.
      for (const folder of [aside, workFolder]) await mkdir(join(path, folder), { mode: 0o700 });
      await writeFile(join(path, aside, "unfinished.jsonl"), "");
    } catch (cause) {
      const { code, text } = cause instanceof CfsError ? cause : fromNodeError(cause, `make the directory ${to}`);
      throw new CfsError(code, text, { cause, details });
    }
    return new Target(path, onFinding);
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
    const next = "the copy is not finished; begin again with another --to; --no-snapshots needs less space";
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
    await this.run((batch) => batch.syncFileSystem(this.root));
    await rename(join(this.path, aside, "unfinished.jsonl"), report);
    return report;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return rm(join(this.path, workFolder), { recursive: true, force: true });
  }
}
