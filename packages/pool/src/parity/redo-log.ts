/**
 * Lets the changes that wait for a commit outlive this process. A close and a change of names
 * return when the page cache of a parity drive has them. After a power cut the log has some of its
 * first records, or none, unless `mustSync` is set.
 *
 * Writes enter the log only before another record or a close, and only if no commit has them by
 * then. So a large file is not written twice. Two files take turns: one has the records of the
 * running commit, and the other those of the next.
 *
 * Invariant: records have consecutive positions, and each commit saves the last one that it covers.
 * That commit and the records behind it give a state that the pool has had. A change without a
 * record leaves a gap, and then callers wait for a commit.
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { assert, type CfsError, FrameLog } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { FileBatch } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import type { RedoState } from "../catalog/catalog.ts";
import type { Item } from "../catalog/tree.ts";
import { bytePath } from "../paths.ts";
import { firstError } from "../refusal.ts";
import type { Store } from "../store.ts";
import { decodeRedoFrames, encodeRedoFrame, type RedoFrame, redoLayout, type RedoRecord } from "./redo-format.ts";

/** A file of the log holds the data of so many commits. Only repeated overwrites need more. */
const commitsPerFile = 3;
const log = new FrameLog({ ...redoLayout, checksum: crc32c });

interface LogFile {
  readonly turn: number;
  /** Null until its first record. */
  path: string | null;
  endBytes: number;
  /** Nobody could read a record behind one that is missing. */
  isBroken: boolean;
}

/** By block: the part of it that programs have written. */
type Ranges = Map<number, readonly [begin: number, end: number]>;

const newFile = (turn: number): LogFile => ({ turn, path: null, endBytes: 0, isBroken: false });
const pathOf = (parityPath: string, turn: number): string => `${parityPath}.redo-${turn}`;
const remove = (batch: FileBatch, path: string): number => batch.remove(dirname(path), basename(path));

export class RedoLog {
  readonly #parts: Pick<Store, "catalog" | "config" | "drives" | "space">;
  readonly #unlogged = new Map<Item, Ranges>();
  /** Null while the records of an earlier process are redone, which get no second record. */
  #file: LogFile | null = null;
  #position: number;
  #savedPosition = 0;
  #gapPosition = 0;
  /** The files with records that no sync covers, and the directories of new ones. */
  readonly #unsynced = new Set<string>();
  #batch: FileBatch | null = null;
  #written: Promise<void> = Promise.resolve();
  /** Why records of an earlier process still wait. Programs can change nothing meanwhile. */
  obstacle: CfsError | null = null;
  /** For a mount to which the kernel reports no sync(2): each flush stands for one. */
  mustSync = false;

  constructor(parts: Pick<Store, "catalog" | "config" | "drives" | "space">) {
    this.#parts = parts;
    this.#position = parts.catalog.header.redo?.position ?? 0;
  }

  /** A kill would lose a change, until the next commit has ended. */
  get hasGap(): boolean {
    return this.#gapPosition > this.#savedPosition;
  }

  get #paths(): string[] {
    return this.#parts.drives.parity.filter(({ isOnline }) => isOnline).flatMap(({ path }) => [pathOf(path, 0), pathOf(path, 1)]);
  }

  /** What an earlier process has left behind the last commit, in order. */
  async read(): Promise<RedoFrame[]> {
    const byPosition = new Map<number, RedoFrame>();
    for (const path of this.#paths.filter(existsSync)) {
      for (const frame of decodeRedoFrames(log, await readFile(path)))
        if (frame.logId === this.#parts.catalog.header.redo?.id) byPosition.set(frame.position, frame);
    }
    const frames: RedoFrame[] = [];
    for (let next; (next = byPosition.get(this.#position + frames.length + 1)) !== undefined;) frames.push(next);
    return frames;
  }

  /** In the same step as the last change of that record. */
  markRedone(position: number): void {
    assert(this.#file === null && position === this.#position + 1, "records are redone in order");
    this.#position = position;
  }

  /** Begins an empty log, between two commits. The last one has all earlier records. */
  begin(): void {
    const { header, seq } = this.#parts.catalog;
    header.redo = { id: randomBytes(16).toString("hex"), position: 0, startSeq: seq };
    this.#position = this.#savedPosition = 0;
    this.#file = newFile(0);
  }

  /** A commit must have all records. */
  async removeFiles(): Promise<void> {
    await this.#written;
    const batch = new FileBatch();
    for (const path of this.obstacle === null ? this.#paths : []) remove(batch, bytePath(path));
    await batch.run();
  }

  /** The time of the file has changed, and the bytes of this range. */
  noteWrite(item: Item, beginBytes = 0, endBytes = 0): void {
    if (this.#file === null) return;
    const { blockBytes } = this.#parts.config;
    const ranges: Ranges = this.#unlogged.get(item) ?? new Map();
    this.#unlogged.set(item, ranges);
    for (let block = Math.floor(beginBytes / blockBytes); block * blockBytes < endBytes; block++) {
      const [begin, end] = [Math.max(0, beginBytes - block * blockBytes), Math.min(blockBytes, endBytes - block * blockBytes)];
      const known = ranges.get(block) ?? [begin, end];
      ranges.set(block, [Math.min(begin, known[0]), Math.max(end, known[1])]);
    }
  }

  /** Gives the writes so far their records. It must come before each change of another kind. */
  appendWrites(): void {
    for (const [{ inode, body }, ranges] of this.#unlogged) {
      if (inode.nlink === 0) continue;
      const { ino, mode } = inode;
      this.append({ type: "touch", ino, time: { sec: inode.mtimeSec, nsec: inode.mtimeNsec }, mode });
      for (const [block, [begin, end]] of ranges) {
        // A block leaves the memory only when its commit is saved.
        const bytes = (body as Body).inMemory(block)?.bytes.subarray(begin, end);
        if (bytes !== undefined) this.append({ type: "write", ino, offsetBytes: block * this.#parts.config.blockBytes + begin, bytes });
      }
    }
    this.#unlogged.clear();
  }

  append(record: RedoRecord): void {
    const { catalog, drives, space } = this.#parts;
    const file = this.#file;
    if (file === null) return;
    const drive = drives.parity.find(({ isOnline }) => isOnline);
    if (drive === undefined || file.isBroken || file.endBytes > commitsPerFile * space.commitBytes) return this.skip();
    const frame = encodeRedoFrame(log, { logId: (catalog.header.redo as RedoState).id, position: ++this.#position, record });
    const batch = this.#nextBatch();
    if (file.path === null) {
      file.path = pathOf(drive.root, file.turn);
      batch.create(file.path, 0o600);
      this.#unsynced.add(dirname(file.path));
    }
    this.#unsynced.add(file.path);
    batch.write(file.path, file.endBytes, frame);
    file.endBytes += frame.length;
  }

  /** For a change that no record can describe. */
  skip(): void {
    if (this.#file !== null) this.#gapPosition = ++this.#position;
  }

  /** Resolves when the page cache has all changes so far, or when `hasGap` is set. */
  flush(): Promise<void> {
    this.appendWrites();
    if (this.mustSync) for (const path of this.#unsynced) this.#nextBatch().sync(path);
    this.#unsynced.clear();
    return this.#written;
  }

  /** A commit takes all changes so far. It calls the result when it has saved them. */
  freeze(): () => void {
    const [{ redo }, file, position] = [this.#parts.catalog.header, this.#file, this.#position];
    if (redo !== undefined) redo.position = position;
    if (file !== null) this.#file = newFile(1 - file.turn);
    return () => {
      this.#savedPosition = position;
      if (file !== null && file.path !== null) {
        this.#unsynced.delete(file.path);
        remove(this.#nextBatch(), file.path);
      }
      for (const [{ body }, ranges] of this.#unlogged)
        for (const block of ranges.keys()) if ((body as Body).inMemory(block) === undefined) ranges.delete(block);
    };
  }

  /** One batch runs at a time, and the next one collects what comes meanwhile. */
  #nextBatch(): FileBatch {
    if (this.#batch !== null) return this.#batch;
    const batch = (this.#batch = new FileBatch());
    this.#written = this.#written.then(async () => {
      this.#batch = null;
      if (firstError(await batch.run()) === 0) return;
      (this.#file as LogFile).isBroken = true;
      this.#gapPosition = this.#position;
    });
    return batch;
  }
}
