/**
 * One data drive or parity file while the pool runs: where it is, whether it works, how full it is.
 */
import { closeSync, openSync, statSync } from "node:fs";
import { stat, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { FileBatch, tryLock } from "@cfs/native/files";
import { type Body, bodiesDirectory, ownDirectory } from "../catalog/body.ts";
import type { DriveRecord } from "../catalog/catalog.ts";
import { levelOfName } from "../config.ts";
import { bytePath } from "../paths.ts";
import { mustSucceed, refusal } from "../refusal.ts";
import { encodeIdentity } from "./label.ts";

export function labelPathOf(name: string, path: string): string {
  return bytePath(levelOfName(name) === null ? `${path}/${ownDirectory}/label` : path);
}

/** The directory that must exist before the drive can be used. */
export function directoryOf(name: string, path: string): string {
  return levelOfName(name) === null ? path : dirname(path);
}

export function hasOwnDisk(name: string, path: string): boolean {
  return statSync(directoryOf(name, path)).dev !== statSync("/").dev;
}

/** Returns the descriptor that holds the lock. */
export function lockLabel(labelPath: string): number {
  const fd = openSync(Buffer.from(labelPath, "latin1"), "r");
  if (tryLock(fd) === 0) return fd;
  closeSync(fd);
  throw refusal("BUSY", "another process uses the drives of this pool", "wait until it has started or ended; see: cfs pool status");
}

export class Drive {
  readonly record: DriveRecord;
  /** Empty if the configuration does not name the drive. */
  path = "";
  /** The same as a byte string. */
  root = "";
  /** Why it is offline. */
  problem: string | null = "it is not in the configuration";
  device = 0;
  totalBytes = 0;
  freeBytes = 0;
  freeInodes = 0;
  /** The length of a parity file. */
  fileBytes = 0;
  /** The largest file that the file system of the drive takes; null until it is measured. */
  sizeBytesMax: number | null = null;
  /** Accepted from programs, and not yet part of `freeBytes`. */
  pendingBytes = 0;
  /** The size of the content files on the drive. */
  contentBytes = 0;
  /** Changes of names, which run after the next commit. */
  names: FileBatch = new FileBatch();
  #lockFd: number | null = null;

  constructor(record: DriveRecord) {
    this.record = record;
  }

  get isOnline(): boolean {
    return this.problem === null;
  }

  get labelPath(): string {
    return labelPathOf(this.record.name, this.path);
  }

  get intentPath(): string {
    return `${this.root}/${ownDirectory}/intent`;
  }

  pathOf(body: Body): string {
    return `${this.root}/${body.path}`;
  }

  setPath(path: string): void {
    this.path = path;
    this.root = bytePath(path);
    this.sizeBytesMax = null;
  }

  async writeLabel(pool: string): Promise<void> {
    const { name, id, role } = this.record;
    const [directories, batch] = [new FileBatch(), new FileBatch()];
    if (role === "data") for (const path of [ownDirectory, bodiesDirectory]) directories.make(this.root, path, 0o40700);
    mustSucceed(
      (await directories.run()).filter((result) => result !== -17),
      `${this.path} cannot be written`,
    );
    if (role === "data") await this.#mustHaveLinks();
    batch.create(this.labelPath, 0o600);
    batch.write(this.labelPath, 0, encodeIdentity({ pool, name, id }));
    batch.sync(this.labelPath);
    batch.sync(dirname(this.labelPath));
    batch.sync(this.root);
    mustSucceed(await batch.run(), `${this.path} cannot be written`);
    this.record.hasOwnDisk = hasOwnDisk(name, this.path);
  }

  /** Nothing changes if the new place cannot be labelled. */
  async moveTo(path: string, id: string, pool: string): Promise<void> {
    const next = new Drive({ ...this.record, id });
    next.setPath(path);
    await next.writeLabel(pool);
    this.unlock();
    Object.assign(this.record, next.record);
    this.setPath(path);
  }

  async #mustHaveLinks(): Promise<void> {
    const batch = new FileBatch();
    batch.create(this.intentPath, 0o600);
    batch.resize(this.intentPath, 0);
    batch.link(this.root, `${ownDirectory}/intent`, `${ownDirectory}/probe`);
    batch.remove(this.root, `${ownDirectory}/probe`);
    mustSucceed(await batch.run(), `a pool needs hard links, and ${this.path} cannot make one`);
  }

  async measure(): Promise<void> {
    const [space, status] = await Promise.all([statfs(this.path), stat(this.path)]);
    this.device = status.dev;
    this.fileBytes = status.size;
    this.totalBytes = (space.blocks - space.bfree + space.bavail) * space.bsize;
    this.freeBytes = space.bavail * space.bsize;
    this.freeInodes = space.files === 0 ? 2 ** 32 : space.ffree;
    if (this.sizeBytesMax !== null) return;
    const batch = new FileBatch();
    batch.sizeLimit(this.labelPath);
    const [limit = 0] = await batch.run();
    if (limit > 0) this.sizeBytesMax = limit;
  }

  lock(): void {
    this.#lockFd ??= lockLabel(this.labelPath);
  }

  unlock(): void {
    if (this.#lockFd !== null) closeSync(this.#lockFd);
    this.#lockFd = null;
  }
}
