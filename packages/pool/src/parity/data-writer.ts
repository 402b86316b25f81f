/**
 * Writes the blocks of one commit to one data drive.
 *
 * A body that the drive cannot take becomes absent. Its blocks still go into the parity, from
 * memory. So a drive that fails during a commit loses nothing.
 */
import { FileBatch } from "@cfs/native/files";
import { bodiesDirectory, type Body, type DirtyBlock } from "../catalog/body.ts";
import type { Drive } from "../drives/drive.ts";
import { modeOnDrive } from "../drives/mirror.ts";
import { errnoText, firstError } from "../refusal.ts";
import type { Store } from "../store.ts";
import { overwritten, writeIntents } from "./intent-log.ts";

/** With more files, one syncfs(2) is faster than an fsync(2) of each. */
const syncsMax = 16;
/** A file that grows by this much in one commit is being copied in. */
const streamBytes = 8 << 20;

/** Returns 0 or -errno. `made`: those whose names are new. */
export async function syncBodies(drive: Drive, bodies: readonly Body[], made: readonly Body[]): Promise<number> {
  const batch = new FileBatch();
  if (bodies.length > syncsMax) {
    batch.syncFileSystem(drive.labelPath);
    // Some file systems report only here that they have shut down.
    batch.sync(drive.labelPath);
  } else {
    for (const body of bodies) batch.sync(drive.pathOf(body));
    for (const path of new Set(made.flatMap(({ directory }) => [directory, bodiesDirectory]))) batch.sync(`${drive.root}/${path}`);
  }
  return firstError(await batch.run());
}

function writtenEnd({ changedEndBytes, lengthBytes }: DirtyBlock): number {
  return Math.min(changedEndBytes, lengthBytes);
}

export class DataWriter {
  readonly #store: Store;
  readonly #drive: Drive;
  /** The size of each body in this commit. */
  readonly #sizes: ReadonlyMap<Body, number>;
  hasFailures = false;

  constructor(store: Store, drive: Drive, sizes: ReadonlyMap<Body, number>) {
    this.#store = store;
    this.#drive = drive;
    this.#sizes = sizes;
  }

  get #bodies(): Body[] {
    return [...this.#sizes.keys()].filter((body) => this.#store.drives.have(body));
  }

  /** The intent log, and everything that no parity depends on yet. A full drive shows here. */
  async writeNew(): Promise<void> {
    const existing = this.#bodies.filter((body) => !body.isNew && body.ownsNames);
    if (existing.length > 0) this.#fail(existing, await writeIntents(this.#store, this.#drive, existing));
    const batch = new FileBatch();
    for (const path of new Set(this.#bodies.filter(({ isNew }) => isNew).map(({ directory }) => directory)))
      batch.make(this.#drive.root, path, 0o40700);
    await this.#run(batch, (body, path) => {
      const item = this.#store.catalog.tree.find(body.ino);
      if (body.isNew) batch.create(path, item === undefined || item.xattrs !== null ? 0o600 : modeOnDrive(item));
      for (const [block, dirty] of body.frozen ?? [])
        if (overwritten(this.#store, body, block) === undefined) this.#write(batch, path, block, dirty);
      if ((body.frozen?.size ?? 0) > 1) batch.startWriteBack(path);
    });
  }

  /** After the parity, which reads the old blocks. */
  async overwriteAndSync(): Promise<void> {
    const { blockBytes } = this.#store.config;
    const batch = new FileBatch();
    await this.#run(batch, (body, path) => {
      let endBytes = body.storedBytes;
      for (const [block, dirty] of body.frozen ?? []) {
        const old = overwritten(this.#store, body, block);
        if (dirty.sameBytes < writtenEnd(dirty)) endBytes = Math.max(endBytes, block * blockBytes + writtenEnd(dirty));
        // A truncate or a hole can have removed bytes that were written through.
        if (dirty.shownEndBytes > 0) endBytes = Math.max(endBytes, block * blockBytes + dirty.shownEndBytes);
        if (dirty.shownEndBytes > dirty.lengthBytes)
          batch.punch(path, block * blockBytes + dirty.lengthBytes, dirty.shownEndBytes - dirty.lengthBytes);
        if (old === undefined) continue;
        this.#write(batch, path, block, dirty);
        if (dirty.lengthBytes < old.lengthBytes)
          batch.punch(path, block * blockBytes + dirty.lengthBytes, old.lengthBytes - dirty.lengthBytes);
      }
      if (endBytes !== this.#sizes.get(body)) batch.resize(path, this.#sizes.get(body) as number);
    });
    const bodies = this.#bodies;
    this.#fail(
      bodies,
      await syncBodies(
        this.#drive,
        bodies,
        bodies.filter((body) => body.isNew || !body.ownsNames),
      ),
    );
    await this.#dropStreams(bodies);
  }

  /** Their pages would push all others out of the cache, and fresh memory is slow. */
  async #dropStreams(bodies: readonly Body[]): Promise<void> {
    const batch = new FileBatch();
    for (const body of bodies) {
      const grownBytes = (this.#sizes.get(body) as number) - body.storedBytes;
      if (grownBytes >= streamBytes) batch.dropCache(this.#drive.pathOf(body), body.storedBytes, grownBytes);
    }
    await batch.run();
  }

  #write(batch: FileBatch, path: string, block: number, dirty: DirtyBlock): void {
    const [{ bytes, sameBytes }, end] = [dirty, writtenEnd(dirty)];
    if (sameBytes < end) batch.write(path, block * this.#store.config.blockBytes + sameBytes, bytes.subarray(sameBytes, end));
  }

  /** Files that are being imported are never written. */
  async #run(batch: FileBatch, add: (body: Body, path: string) => void): Promise<void> {
    const calls = this.#bodies
      .filter(({ ownsNames }) => ownsNames)
      .map((body) => {
        const begin = batch.resultCount;
        add(body, this.#drive.pathOf(body));
        return { body, begin, end: batch.resultCount };
      });
    const results = await batch.run();
    for (const { body, begin, end } of calls) this.#fail([body], firstError(results, begin, end));
  }

  #fail(bodies: readonly Body[], result: number): void {
    if (result === 0) return;
    if (!this.hasFailures)
      this.#store.logger.warn("a drive rejected a write; the parity has the data", {
        drive: this.#drive.record.name,
        reason: errnoText(result),
      });
    this.hasFailures = true;
    for (const body of bodies) this.#store.catalog.setAbsent(body, true);
    this.#store.drives.writeFailed(this.#drive, result);
  }
}
