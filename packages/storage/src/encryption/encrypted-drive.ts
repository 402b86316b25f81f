/**
 * The journal files and containers of one encrypted drive. Containers from before its key lie in
 * `unconverted/`, and seem to be in their usual place. They are read, punched, cut and removed, but
 * never written, so one can be encrypted while it is in use.
 *
 * Invariant: the plain container is the valid one until it is removed (unconverted-files.ts).
 */
import { rm } from "node:fs/promises";
import { CfsError, Serial } from "@cfs/core";
import { pageMemory } from "@cfs/native";

import { bufferBytesMax, BufferPool } from "../device/buffer-pool.ts";
import { blockBytes, openPlain } from "../device/io.ts";
import type { Io, IoFile, OpenOptions } from "../device/io.ts";
import { containerName, nullIfMissing } from "../segment/container-files.ts";
import type { DriveCipher } from "./drive-cipher.ts";
import { EncryptedFile, pieceBytes } from "./encrypted-file.ts";
import { unconvertedName } from "./unconverted-files.ts";

interface PlainContainer {
  /** What it took on the drive at the start. */
  readonly usedBytes: number;
  readonly turns: Serial;
  readonly files: Set<EncryptedFile>;
}

const zeroBlock = Buffer.alloc(blockBytes);
const newScratch = (): BufferPool => new BufferPool(pageMemory(bufferBytesMax), { sizeBytes: bufferBytesMax });

export class EncryptedDrive {
  readonly cipher: DriveCipher;
  /** Of the plain containers. */
  plainBytes = 0;
  readonly #io: Io;
  readonly #path: string;
  /** In the order of their numbers. */
  readonly #plain = new Map<number, PlainContainer>();
  /** For each drive, because one may hang. Two, so that no commit waits behind fragments. */
  readonly #scratch = { journal: newScratch(), containers: newScratch() };
  readonly #conversions = new Serial();
  #isRetired = false;

  /** `plain`: the bytes of each plain container. */
  constructor(io: Io, path: string, cipher: DriveCipher, plain: ReadonlyMap<number, number>) {
    this.#io = io;
    this.#path = path;
    this.cipher = cipher;
    for (const [number, usedBytes] of [...plain].toSorted(([one], [other]) => one - other)) {
      this.#plain.set(number, { usedBytes, turns: new Serial(), files: new Set() });
      this.plainBytes += usedBytes;
    }
  }

  get plainCount(): number {
    return this.#plain.size;
  }

  plainContainers(): number[] {
    return [...this.#plain.keys()];
  }

  #pathOf(number: number): string {
    return `${this.#path}/segments/${containerName(number)}`;
  }

  #plainPathOf(number: number): string {
    return `${this.#path}/${unconvertedName}/segments/${containerName(number)}`;
  }

  #inTurn<T>(number: number, work: () => Promise<T>): Promise<T> {
    return this.#plain.get(number)?.turns.run(work) ?? work();
  }

  /** Journal files change their names, so all have the number 0. Their records name their file. */
  async openJournal(path: string, options: OpenOptions): Promise<EncryptedFile> {
    const backing = { file: await this.#io.open(path, options), cipher: this.cipher.journal };
    return new EncryptedFile(
      { io: this.#io, scratch: this.#scratch.journal, inTurn: (work) => work(), onClosed: () => undefined },
      path,
      0,
      backing,
    );
  }

  /** It is lent only when all containers are encrypted, because a copy in it may be unfinished. */
  async openFolder(path: string, options: OpenOptions): Promise<EncryptedFile> {
    const backing = { file: await this.#io.open(path, options), cipher: this.cipher.containers };
    const parts = { io: this.#io, scratch: this.#scratch.containers, mayLend: (): boolean => this.#plain.size === 0 };
    return new EncryptedFile({ ...parts, inTurn: (work) => work(), onClosed: () => undefined }, path, 0, backing);
  }

  openContainer(number: number, options: OpenOptions): Promise<EncryptedFile> {
    return this.#inTurn(number, async () => {
      const [io, path, plain] = [this.#io, this.#pathOf(number), this.#plain.get(number)];
      const backing = {
        file: await io.open(plain ? this.#plainPathOf(number) : path, options),
        cipher: plain ? undefined : this.cipher.containers,
      };
      const parts = { io, scratch: this.#scratch.containers, onClosed: (): void => void plain?.files.delete(file) };
      const file: EncryptedFile = new EncryptedFile({ ...parts, inTurn: (work) => this.#inTurn(number, work) }, path, number, backing);
      plain?.files.add(file);
      return file;
    });
  }

  unlinkContainer(number: number): Promise<void> {
    return this.#inTurn(number, async () => {
      this.#mustBeInPlace();
      if (!this.#plain.has(number)) return this.#io.unlink(this.#pathOf(number));
      // An interrupted conversion has left a part of a copy.
      await this.#io.unlink(this.#pathOf(number)).catch(nullIfMissing);
      await this.#io.unlink(this.#plainPathOf(number));
      await this.#forget(number);
    });
  }

  /** Encrypts a container, unless that is done. Reads of its open files go on meanwhile. */
  convert(number: number): Promise<void> {
    return this.#conversions.run(() => this.#inTurn(number, () => this.#convert(number)));
  }

  async #convert(number: number): Promise<void> {
    const [io, plain] = [this.#io, this.#plain.get(number)];
    if (plain === undefined) return;
    await this.#writeCopy(number);
    await io.syncDirectory(`${this.#path}/segments`);
    // First the new descriptors, and after the switch the old ones.
    const unused = new Map<EncryptedFile, IoFile>();
    try {
      for (const file of plain.files) unused.set(file, await io.open(file.path, file.options));
      this.#mustBeInPlace();
      await io.unlink(this.#plainPathOf(number));
      for (const [file, encrypted] of unused) {
        unused.set(file, file.backing.file);
        file.backing = { file: encrypted, cipher: this.cipher.containers };
      }
      await this.#forget(number);
    } finally {
      await Promise.all([...unused.values()].map((file) => io.close(file)));
    }
  }

  async #forget(number: number): Promise<void> {
    this.plainBytes -= this.#plain.get(number)?.usedBytes ?? 0;
    this.#plain.delete(number);
    if (this.#plain.size > 0) return this.#io.syncDirectory(`${this.#path}/${unconvertedName}/segments`);
    this.#mustBeInPlace();
    await rm(`${this.#path}/${unconvertedName}`, { recursive: true, force: true });
    await this.#io.syncDirectory(this.#path);
  }

  async #writeCopy(number: number): Promise<void> {
    const [io, scratch] = [this.#io, this.#scratch.containers];
    await using stack = new AsyncDisposableStack();
    const memory = stack.adopt(await scratch.takeOrWait(pieceBytes), (taken) => scratch.give(taken));
    const close = (file: IoFile): Promise<void> => io.close(file);
    const source = stack.adopt(await io.open(this.#plainPathOf(number), { ...openPlain, direct: true, readOnly: true }), close);
    this.#mustBeInPlace();
    const target = stack.adopt(await io.open(this.#pathOf(number), { ...openPlain, direct: true, create: true }), close);
    const sizeBytes = source.sizeBytes - (source.sizeBytes % blockBytes);
    await io.truncate(target, 0);
    try {
      await io.truncate(target, sizeBytes);
      for (let at = 0; at < sizeBytes; at += pieceBytes) {
        const piece = memory.subarray(0, Math.min(pieceBytes, sizeBytes - at));
        if ((await io.read(source, piece, at)) < piece.length) throw new CfsError("IO", `${source.path} ends before its size`);
        await this.cipher.containers.encrypt([piece], piece, number, at);
        for (const [begin, end] of filledRanges(piece)) await io.write(target, [piece.subarray(begin, end)], at + begin);
      }
      await io.syncData(target);
    } catch (reason) {
      // The drive may be full.
      await Promise.allSettled([io.truncate(target, 0)]);
      throw reason;
    }
  }

  /** Work that has hung must not touch the drive that has this path now. */
  #mustBeInPlace(): void {
    if (this.#isRetired) throw new CfsError("NO_DEVICE", `${this.#path} has left the service meanwhile`);
  }

  /** A drive is opened at this path. If it is this one again, it answers, so its work can end. */
  async retire(nextDriveId: string): Promise<void> {
    this.#isRetired = true;
    if (nextDriveId === this.cipher.driveId)
      await Promise.all([this.#conversions.ended(), ...[...this.#plain.values()].map(({ turns }) => turns.ended())]);
  }
}

/** Deleted fragments are holes, and must stay so. */
function* filledRanges(blocks: Uint8Array): Generator<readonly [begin: number, end: number]> {
  for (let begin = 0, end = 0; end <= blocks.length; end += blockBytes) {
    if (end < blocks.length && zeroBlock.compare(blocks, end, end + blockBytes) !== 0) continue;
    if (end > begin) yield [begin, end];
    begin = end + blockBytes;
  }
}
