/**
 * Compares the names on a drive with the tree, while programs go on working.
 *
 * Corrections join the queue of the mirror, so they keep their order with all other changes.
 * Invariant: a name is removed only if it is a hard link to a body that the pool owns.
 */
import type { BigIntStats } from "node:fs";
import { lstat, readdir } from "node:fs/promises";
import { inParallel } from "@cfs/core";
import { bodiesDirectory, type Body, ownDirectory } from "../catalog/body.ts";
import type { Item } from "../catalog/tree.ts";
import { contentPaths } from "../config.ts";
import type { Drive } from "../drives/drive.ts";
import { bytePath, childPath, pathBelow, shownPath } from "../paths.ts";
import type { Pool } from "../pool.ts";
import type { Store } from "../store.ts";
import type { Job } from "./job.ts";

/** What a correction counts towards a full commit. */
const correctionBytes = 4096;

/** Null if it is gone or cannot be read. */
export function statusOf({ root }: Drive, path: string): Promise<BigIntStats | null> {
  return lstat(pathBelow(root, path), { bigint: true }).catch(() => null);
}

/** `cp -p` can set an older time. Some file systems round a time down to whole seconds. */
export function hasOtherTime(status: BigIntStats, { mtimeNs }: Item): boolean {
  return status.mtimeNs > mtimeNs || status.mtimeNs <= mtimeNs - 1_000_000_000n;
}

/** Whether a path of a drive belongs to cfs or to the file system, and never to the tree. */
export function reservedPaths({ config }: Store, { root }: Drive): (path: string) => boolean {
  const own = [config.path, ...contentPaths(config)].flatMap((path) =>
    ["", ".new", ".ctrl", ".log", ".disks", ".unknown"].map((end) => bytePath(path + end)),
  );
  return (path) => path === ownDirectory || path === "lost+found" || own.includes(`${root}/${path}`);
}

export class NameCheck {
  /** What the pool does not have. A directory comes before its content. */
  readonly foreign: { readonly path: string; readonly isDirectory: boolean; readonly ino: bigint; readonly sizeBytes: number }[] = [];
  /** Bodies whose file is missing or has another size. They may be in a commit at the moment. */
  readonly suspects: Body[] = [];
  /** Bodies whose time differs from that in the pool. The same applies. */
  readonly touched: Body[] = [];
  /** Further names that somebody gave to files of the pool. A rename may be under way, too. */
  readonly links: { readonly path: string; readonly ino: bigint; readonly body: Body }[] = [];
  /** Whether such names stay. After a crash they look like old names of the pool, and go. */
  keepsLinks = false;
  readonly #pool: Pool;
  readonly #drive: Drive;
  readonly #job: Job;
  readonly #isReserved: (path: string) => boolean;
  readonly #bodies = new Map<bigint, Body>();
  readonly #nameCounts = new Map<Body, number>();
  readonly #directories = new Set<string>();
  readonly #mayCorrect: boolean;
  readonly #nextBody: number;

  constructor(pool: Pool, drive: Drive, job: Job, mayCorrect: boolean) {
    this.#pool = pool;
    this.#drive = drive;
    this.#job = job;
    this.#mayCorrect = mayCorrect;
    this.#isReserved = reservedPaths(pool, drive);
    this.#nextBody = pool.catalog.nextBody;
  }

  /** The bodies that lacked a name. They may also have been renamed meanwhile. */
  get unnamed(): Body[] {
    const { tree } = this.#pool.catalog;
    return [...this.#bodies.values()].filter((body) => (this.#nameCounts.get(body) ?? 0) < (tree.find(body.ino)?.links.length ?? 0));
  }

  async run(): Promise<void> {
    await this.#pool.commits.commit();
    await this.#readBodies();
    await this.#walk("");
    if (!this.#mayCorrect) return;
    await this.#removeUnknownBodies();
    await this.addMissing();
    if (this.#drive.isOnline) this.#drive.record.mustCheckNames = false;
    await this.#pool.commits.commit();
  }

  async addMissing(): Promise<void> {
    const { catalog, mirror, commits } = this.#pool;
    const waiting = [catalog.tree.root];
    for (let item = waiting.pop(); item !== undefined; item = waiting.pop()) {
      for (const child of item.children?.values() ?? []) if (child.columns.includes(this.#drive.record.index)) waiting.push(child);
      if (item.links.length === 0 || this.#directories.has(catalog.tree.pathOf(item.links[0]))) continue;
      mirror.makeDirectory(item, this.#drive);
      await this.#corrected();
    }
    for (const body of [...this.unnamed, ...this.suspects]) {
      if (body.ino !== 0) mirror.show(catalog.tree.item(body.ino));
      await this.#corrected();
    }
    await commits.commit();
  }

  /** Files that programs made since the check began look foreign. This drops them from the list. */
  async dropNewBodies(): Promise<void> {
    const { catalog, commits } = this.#pool;
    await commits.commit();
    const own = new Set<bigint | undefined>();
    const bodies = [...catalog.bodies.values()].filter(({ id, column }) => id >= this.#nextBody && column === this.#drive.record.index);
    await inParallel(bodies, 8, async (body) => void own.add((await statusOf(this.#drive, body.path))?.ino));
    for (const entry of this.foreign.splice(0)) if (!own.has(entry.ino)) this.foreign.push(entry);
  }

  #corrected(): Promise<void> {
    this.#job.advance();
    this.#pool.commits.changed(correctionBytes);
    return this.#pool.commits.whenNotFull();
  }

  async #readBodies(): Promise<void> {
    const { bodies, tree } = this.#pool.catalog;
    const owned = [...bodies.values()].filter((body) => body.column === this.#drive.record.index && body.ownsNames);
    await inParallel(owned, 8, async (body) => {
      this.#job.advance();
      const status = await statusOf(this.#drive, body.path);
      if (status !== null) this.#bodies.set(status.ino, body);
      const inode = tree.find(body.ino)?.inode;
      if (inode === undefined || body.isAbsent) return;
      if (status?.isFile() === true && hasOtherTime(status, tree.item(body.ino))) this.touched.push(body);
      if (status === null || Number(status.size) !== inode.sizeBytes) this.suspects.push(body);
      else if (
        this.#drive.record.mustCheckNames &&
        (Number(status.mode & 0o777n) !== (inode.mode & 0o777) ||
          Number(status.uid) !== inode.uid ||
          Number(status.mtimeNs % 1_000_000_000n) !== inode.mtimeNsec)
      )
        tree.changeInode(inode);
    });
  }

  async #list(path: string): Promise<string[]> {
    this.#job.advance();
    try {
      return (await readdir(pathBelow(this.#drive.root, path), "latin1")).map((name) => childPath(path, name));
    } catch (reason) {
      const { code = "" } = reason as NodeJS.ErrnoException;
      if (code !== "ENOENT" && code !== "ENOTDIR")
        this.#job.report(shownPath(`/${path}`), this.#drive.record.name, `the directory cannot be read (${code})`, false);
      return [];
    }
  }

  /** Null if it is gone or out of reach. The pool does not need the names of its own files. */
  async #examine(path: string): Promise<BigIntStats | null> {
    try {
      return await lstat(pathBelow(this.#drive.root, path), { bigint: true });
    } catch (reason) {
      const { code = "" } = reason as NodeJS.ErrnoException;
      const { catalog, mirror } = this.#pool;
      const item = catalog.tree.at(path);
      if (code !== "ENOENT" && code !== "ENOTDIR" && (item === undefined || !mirror.drivesOf(item).includes(this.#drive)))
        this.#job.report(shownPath(`/${path}`), this.#drive.record.name, `it is not in the pool, and cannot be examined (${code})`, false);
      return null;
    }
  }

  /** Returns whether old names of the pool were in this directory. */
  async #walk(directory: string): Promise<boolean> {
    const [{ tree }, drive] = [this.#pool.catalog, this.#drive];
    const below: string[] = [];
    let hadOldNames = false;
    await inParallel(await this.#list(directory), 8, async (path) => {
      const status = this.#isReserved(path) ? null : await this.#examine(path);
      if (status === null) return;
      if (Number(status.dev) !== drive.device && status.isDirectory())
        return this.#job.report(
          shownPath(`/${path}`),
          drive.record.name,
          "it is another file system or subvolume, which the pool cannot hold",
          false,
        );
      const [item, body, isDirectory] = [tree.at(path), this.#bodies.get(status.ino), status.isDirectory()];
      if (isDirectory) below.push(path);
      if (isDirectory && item?.columns.includes(drive.record.index) === true) this.#directories.add(path);
      else if (body === undefined || !this.#pool.catalog.bodies.has(body.id))
        this.foreign.push({ path, isDirectory, ino: status.ino, sizeBytes: Number(status.size) });
      else if (item?.body === body) this.#nameCounts.set(body, (this.#nameCounts.get(body) ?? 0) + 1);
      else if (this.keepsLinks && body.ino !== 0 && !drive.record.mustCheckNames) this.links.push({ path, ino: status.ino, body });
      else if (this.#mayCorrect) {
        drive.names.removeLink(drive.root, path, body.path);
        hadOldNames = true;
        await this.#corrected();
      }
    });
    for (const path of below) {
      if (!(await this.#walk(path)) || tree.at(path)?.columns.includes(drive.record.index) === true) continue;
      drive.names.removeDirectory(drive.root, path);
      hadOldNames = true;
    }
    return hadOldNames;
  }

  /** An interrupted commit made them. If they have another name, that stays. */
  async #removeUnknownBodies(): Promise<void> {
    for (const directory of await this.#list(bodiesDirectory)) {
      for (const path of await this.#list(directory)) {
        if (this.#pool.catalog.bodies.has(Number(path.slice(directory.length + 1)))) continue;
        this.#drive.names.remove(this.#drive.root, path);
        await this.#corrected();
      }
    }
  }
}
