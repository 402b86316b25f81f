/**
 * Changes of the content of files: write, truncate, fallocate.
 *
 * A change goes to memory, and mostly without a wait. It waits for old bytes, for space in the next
 * commit, or while its file moves away from a drive that is full or missing.
 */
import { capabilityName, type Moment } from "@cfs/namespace";
import { FileBatch } from "@cfs/native/files";
import type { Awaitable } from "@cfs/vfs";
import { quickError } from "@cfs/vfs/rules";
import type { Body } from "../catalog/body.ts";
import { wholePages } from "../catalog/stripe-format.ts";
import type { Item } from "../catalog/tree.ts";
import type { Commits } from "../parity/commits.ts";
import type { Allocation, RedoRecord } from "../parity/redo-format.ts";
import { mustSucceed } from "../refusal.ts";
import type { Store } from "../store.ts";
import { BlockReader } from "./block-reader.ts";
import { BlockWriter, type Loaded } from "./block-writer.ts";
import { Bodies, noSpace } from "./bodies.ts";

export class FileData {
  readonly reader: BlockReader;
  readonly writer: BlockWriter;
  readonly bodies: Bodies;
  readonly #store: Store;
  readonly #commits: Commits;
  /**
   * False while the kernel reads the file from its drive. That reader would never see the new file.
   */
  mayMove: (item: Item) => boolean = () => true;

  constructor(store: Store, commits: Commits) {
    this.#store = store;
    this.#commits = commits;
    this.reader = new BlockReader(store, commits);
    this.writer = new BlockWriter(store, commits, this.reader);
    this.bodies = new Bodies(store, commits, this.reader, this.writer);
  }

  /** Before a change of content, which also ends the privileges of a program. */
  touch(item: Item, { sec, nsec }: Moment, mode: number): void {
    this.#commits.mustAcceptChanges();
    const { inode } = item;
    inode.mtimeSec = inode.ctimeSec = sec;
    inode.mtimeNsec = inode.ctimeNsec = nsec;
    inode.mode = mode;
    if (item.xattrs?.delete(capabilityName) === true) inode.xattrNames = inode.xattrNames.filter((name) => name !== capabilityName);
    this.#store.catalog.tree.changed.add(item);
    this.#store.redo.noteWrite(item);
    this.#commits.changed(0);
  }

  /** `data` is borrowed until the call returns. */
  write(item: Item, at: number | "end", data: Uint8Array): Awaitable<void> {
    const { length } = data;
    let offsetBytes = at === "end" ? item.inode.sizeBytes : at;
    let endBytes = offsetBytes + length;
    this.#store.space.mustFit(endBytes);
    const body = item.body as Body;
    const isFree =
      !this.bodies.isLocked(item) && !this.#commits.isFull && this.#fits(body, this.writer.growthOf(body, offsetBytes, endBytes));
    if (isFree && this.writer.edgesOf(body, offsetBytes, endBytes).every((block) => body.inMemory(block) !== undefined))
      return this.#write(item, offsetBytes, data, null);
    const copy = this.#store.buffers.take(data.length);
    copy.set(data);
    return this.bodies.locked(item, async () => {
      if (at === "end") [offsetBytes, endBytes] = [item.inode.sizeBytes, item.inode.sizeBytes + length];
      await this.#makeSpace(item, this.writer.growthOf(item.body as Body, offsetBytes, endBytes));
      await this.#withEdges(item, offsetBytes, endBytes, async (loaded) => {
        while (this.#commits.isFull) await this.#commits.whenNotFull();
        this.#write(item, offsetBytes, copy.subarray(0, length), loaded);
      });
      this.#store.buffers.give(copy);
    });
  }

  /**
   * `keepsBody`: the kernel reads the file on the drive itself, and has to see the change there.
   */
  truncate(item: Item, sizeBytes: number, keepsBody: boolean): Promise<void> {
    this.#store.space.mustFit(sizeBytes);
    return this.#logged(item, { type: "truncate", ino: item.inode.ino, sizeBytes }, async () => {
      const { drives, space } = this.#store;
      const old = item.body as Body;
      if (sizeBytes === 0 && (!drives.have(old) || (old.stripes.count + old.reservedBytes > 0 && !keepsBody))) {
        // The old body is deleted in the background.
        this.bodies.renew(item, drives.of(old).isOnline ? drives.of(old) : (space.choose(0, null) ?? drives.of(old)));
      } else if (sizeBytes !== old.sizeBytes) {
        await this.#makeSpace(item, 0);
        await this.#clear(item, sizeBytes, old.sizeBytes, true);
        if (sizeBytes <= old.sizeBytes) old.reservedBytes = Math.min(old.reservedBytes, wholePages(sizeBytes));
      }
      this.#setSize(item, sizeBytes);
    });
  }

  allocate(item: Item, allocation: Allocation): Promise<void> {
    const { action, beginBytes, endBytes, keepsSize } = allocation;
    if (action !== "punch") this.#store.space.mustFit(endBytes);
    return this.#logged(item, { ...allocation, type: "allocate", ino: item.inode.ino }, async () => {
      await this.#makeSpace(item, 0);
      if (action !== "reserve") await this.#clear(item, beginBytes, endBytes, false);
      if (action !== "punch") await this.#reserve(item, beginBytes, endBytes);
      else if ((item.body as Body).reservedBytes > 0) await this.#unreserve(item.body as Body, beginBytes, endBytes);
      if (!keepsSize) this.#setSize(item, Math.max(item.inode.sizeBytes, endBytes));
    });
  }

  /** SEEK_DATA and SEEK_HOLE. */
  seek(item: Item, offsetBytes: number, wantsData: boolean): number {
    const { blockBytes } = this.#store.config;
    const body = item.body as Body;
    let block = Math.floor(offsetBytes / blockBytes);
    const endOfData = (): number => block * blockBytes + wholePages(this.reader.lengthOf(body, block));
    if (offsetBytes < body.sizeBytes) {
      if (wantsData === offsetBytes < endOfData()) return offsetBytes;
      if (!wantsData) {
        while (body.hasData(block + 1)) block++;
        return Math.min(endOfData(), body.sizeBytes);
      }
      for (const next of body.blocksIn(block + 1, Number.POSITIVE_INFINITY, 1)) return next * blockBytes;
    }
    throw quickError("NO_DEVICE", `nothing follows offset ${offsetBytes}`);
  }

  #logged(item: Item, record: RedoRecord, change: () => Promise<void>): Promise<void> {
    const { redo } = this.#store;
    return this.bodies.locked(item, async () => {
      redo.appendWrites();
      try {
        await change();
      } catch (reason) {
        // A part of it may be done.
        redo.skip();
        throw reason;
      }
      if (item.inode.nlink > 0) redo.append(record);
    });
  }

  #fits(body: Body, growthBytes: number): boolean {
    const { drives, space } = this.#store;
    if (!drives.have(body)) return false;
    if (growthBytes === 0) return true;
    const isReserved = body.usedBytes + growthBytes <= body.reservedBytes;
    return growthBytes <= (isReserved ? space.parityBytesFor(drives.of(body)) : space.availableOn(drives.of(body)));
  }

  async #makeSpace(item: Item, growthBytes: number): Promise<void> {
    const body = item.body as Body;
    const { drives } = this.#store;
    if (drives.have(body) && (await this.bodies.whenSettled(() => this.#fits(body, growthBytes) || undefined, drives.of(body)))) return;
    if (drives.have(body) && !this.mayMove(item)) throw noSpace();
    await this.bodies.move(item, growthBytes);
  }

  async #withEdges(item: Item, beginBytes: number, endBytes: number, change: (loaded: Loaded) => Promise<void>): Promise<void> {
    const { buffers, config } = this.#store;
    const loaded = new Map(
      this.writer.edgesOf(item.body as Body, beginBytes, endBytes).map((block) => [block, buffers.take(config.blockBytes)]),
    );
    for (const [block, bytes] of loaded) await this.reader.load(item, block, bytes);
    await change(loaded);
    for (const bytes of loaded.values()) buffers.give(bytes);
  }

  #write(item: Item, offsetBytes: number, data: Uint8Array, loaded: Loaded): void {
    this.#commits.mustBeWritable();
    this.writer.write(item.body as Body, offsetBytes, data, loaded);
    this.#store.redo.noteWrite(item, offsetBytes, offsetBytes + data.length);
    this.#setSize(item, Math.max(item.inode.sizeBytes, offsetBytes + data.length));
  }

  /** It works from the end, so a truncate that takes several commits always leaves a prefix. */
  async #clear(item: Item, beginBytes: number, endBytes: number, shrinks: boolean): Promise<void> {
    if (beginBytes >= endBytes) return;
    const { blockBytes } = this.#store.config;
    const body = item.body as Body;
    await this.#withEdges(item, beginBytes, endBytes, async (loaded) => {
      for (const block of body.blocksIn(Math.floor(beginBytes / blockBytes), Math.ceil(endBytes / blockBytes)).reverse()) {
        while (this.#commits.isFull) await this.#commits.whenNotFull();
        this.writer.clear(body, block, beginBytes, endBytes, loaded);
        if (shrinks) this.#setSize(item, Math.max(beginBytes, block * blockBytes));
      }
      if (shrinks) this.#setSize(item, beginBytes);
    });
  }

  async #reserve(item: Item, beginBytes: number, endBytes: number): Promise<void> {
    const { usedBytes, reservedBytes, sizeBytes } = item.body as Body;
    const hadBytes = Math.max(usedBytes, reservedBytes);
    // A block is stored from its begin.
    const firstBytes = beginBytes - (beginBytes % this.#store.config.blockBytes);
    const wantedBytes = Math.max(hadBytes, wholePages(Math.min(hadBytes + endBytes - firstBytes, Math.max(endBytes, sizeBytes))));
    await this.#makeSpace(item, wantedBytes - hadBytes);
    await this.#onDrive(item.body as Body, wantedBytes, (batch, path) => batch.reserve(path, firstBytes, endBytes - firstBytes));
  }

  async #unreserve(body: Body, beginBytes: number, endBytes: number): Promise<void> {
    const lengthBytes = Math.min(endBytes, this.#store.space.sizeBytesMax) - beginBytes;
    if (lengthBytes > 0)
      await this.#onDrive(body, Math.max(0, body.reservedBytes - lengthBytes), (batch, path) => batch.punch(path, beginBytes, lengthBytes));
  }

  /** For calls that change no byte of the committed file. */
  async #onDrive(body: Body, reservedBytes: number, add: (batch: FileBatch, path: string) => void): Promise<void> {
    const { drives, space } = this.#store;
    if (this.#commits.isPending(body)) await this.#commits.commit();
    await this.#commits.exclusive(async () => {
      if (!drives.have(body)) return;
      const batch = new FileBatch();
      add(batch, drives.of(body).pathOf(body));
      mustSucceed(await batch.run(), "fallocate failed");
      body.reservedBytes = reservedBytes;
      this.#store.catalog.changedBodies.add(body);
      await space.measure([drives.of(body)]);
    });
  }

  #setSize(item: Item, sizeBytes: number): void {
    const body = item.body as Body;
    this.#commits.changed(0, body.sizeBytes === sizeBytes ? null : body);
    item.inode.sizeBytes = body.sizeBytes = sizeBytes;
    this.#store.catalog.tree.changed.add(item);
  }
}
