/**
 * The life of bodies: a new inode gets one, an inode moves to another drive, and the last user
 * leaves.
 *
 * Invariant: a file that moves keeps its old body until one commit has the complete new one.
 */
import { inParallel, Serial } from "@cfs/core";
import { quickError } from "@cfs/vfs/rules";
import type { Body } from "../catalog/body.ts";
import type { Item } from "../catalog/tree.ts";
import type { Drive } from "../drives/drive.ts";
import type { Commits } from "../parity/commits.ts";
import type { Store } from "../store.ts";
import type { BlockReader } from "./block-reader.ts";
import type { BlockWriter } from "./block-writer.ts";

const inodeBytes = 4096;
/** Together with its name, a new file counts 4 KiB of metadata towards a full commit. */
const bodyBytes = 3072;

export function noSpace(): Error {
  return quickError("NO_SPACE", "no data drive has enough free space, or the drives of the parity or of the content files are full");
}

export class Bodies {
  readonly #store: Store;
  readonly #commits: Commits;
  readonly #reader: BlockReader;
  readonly #writer: BlockWriter;
  readonly #queues = new Map<Item, { readonly serial: Serial; count: number }>();

  constructor(store: Store, commits: Commits, reader: BlockReader, writer: BlockWriter) {
    this.#store = store;
    this.#commits = commits;
    this.#reader = reader;
    this.#writer = writer;
  }

  isLocked(item: Item): boolean {
    return this.#queues.has(item);
  }

  /** Nothing else changes the content of the item meanwhile. Reads go on. */
  async locked<T>(item: Item, work: () => Promise<T>): Promise<T> {
    const queue = this.#queues.get(item) ?? { serial: new Serial(), count: 0 };
    this.#queues.set(item, queue);
    queue.count++;
    item.references++;
    try {
      return await queue.serial.run(work);
    } finally {
      if (--queue.count === 0) this.#queues.delete(item);
      this.release(item, 1);
    }
  }

  release(item: Item, count: number): void {
    item.references -= count;
    if (item.references > 0 || item.inode.nlink > 0) return;
    this.#store.catalog.tree.removeInode(item.inode);
    if (item.body !== null) this.#commits.discard(item.body);
  }

  /** Gives the item a new and empty body. */
  renew(item: Item, drive: Drive): void {
    this.#attach(item, this.#create(item, drive));
  }

  /**
   * Free space is an estimate until pending writes and deletes are committed. So this asks again
   * then. It does not wait for later deletes, or if `drive` is given and gains nothing.
   */
  async whenSettled<T>(find: () => T | undefined, drive: Drive | null = null): Promise<T | undefined> {
    for (let count = 0, countMax = 2; ; count++) {
      const found = find();
      if (found !== undefined) return found;
      if (count === 2) countMax += this.#commits.commitsToFree(drive);
      if (count === countMax || (count >= 2 && !this.#commits.isFreeing)) return undefined;
      await this.#commits.commit();
    }
  }

  /** Copies a locked item to the drive with the most space. `onBytes` may throw to stop it. */
  async move(item: Item, extraBytes: number, onBytes: (bytes: number) => void = () => undefined): Promise<void> {
    const { space, buffers, config, redo } = this.#store;
    // The log finds written bytes only in the body that has got them.
    redo.appendWrites();
    const old = item.body as Body;
    const drive = await this.whenSettled(() => space.choose(old.usedBytes + extraBytes, null));
    if (drive === undefined) throw noSpace();
    const body = this.#create(item, drive);
    body.sizeBytes = old.sizeBytes;
    const blocks = old.blocksIn(0, Number.POSITIVE_INFINITY);
    try {
      await inParallel(blocks, Math.min(blocks.length, 4), async (block) => {
        const bytes = buffers.take(config.blockBytes);
        const lengthBytes = await this.#reader.load(item, block, bytes);
        if ((await this.whenSettled(() => space.availableOn(drive) >= lengthBytes || undefined)) === undefined) throw noSpace();
        while (this.#commits.isFull) await this.#commits.whenNotFull();
        this.#commits.mustBeWritable();
        this.#writer.write(body, block * config.blockBytes, bytes.subarray(0, lengthBytes), null);
        buffers.give(bytes);
        onBytes(lengthBytes);
      });
      if (body.isAbsent && drive.isOnline) throw quickError("IO", `the drive ${drive.record.name} rejected a write`);
    } catch (reason) {
      this.#commits.discard(body);
      if (drive.isOnline) throw reason;
      return this.move(item, extraBytes, onBytes);
    }
    this.#attach(item, body);
  }

  #create(item: Item, drive: Drive): Body {
    const body = this.#store.catalog.newBody(drive.record.index);
    body.isNew = item.inode.kind === "file";
    drive.pendingBytes += inodeBytes;
    this.#commits.changed(bodyBytes, body.isNew ? body : null);
    return body;
  }

  #attach(item: Item, body: Body): void {
    const { mirror, catalog } = this.#store;
    if (item.body !== null) {
      for (const link of item.links) mirror.remove(item, catalog.tree.pathOf(link));
      this.#commits.discard(item.body);
    }
    item.body = body;
    body.ino = item.inode.ino;
    mirror.show(item);
  }
}
