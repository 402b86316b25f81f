/**
 * How much a drive can take, and which drive gets a new file.
 *
 * Invariant: the pool accepts data only if the data drive and all parity drives have space for it,
 * and a content file has space for its metadata.
 * The intent logs and some spare slots are allocated ahead, so a full pool can still delete.
 */
import { FileBatch } from "@cfs/native/files";
import type { FileSystemStatistics } from "@cfs/vfs";
import { quickError } from "@cfs/vfs/rules";
import { type Catalog, itemsMax } from "../catalog/catalog.ts";
import type { Item } from "../catalog/tree.ts";
import { type Config, contentPaths } from "../config.ts";
import type { Drive } from "./drive.ts";
import type { Drives } from "./drives.ts";
import { labelBytes } from "./label.ts";

/** The limit of ext4, which a new drive is likely to have. */
const fileBytesMax = 2 ** 44 - 4096;
const commitBytesMax = 32 << 20;
/**
 * A commit takes slots for written blocks, for the stripes that they leave, for gaps and for
 * deletes or a repack.
 */
const spareCommits = 5;

/** Some space stays free for directories, and for a content file to grow and to be rewritten. */
function usableBytes({ freeBytes, totalBytes, contentBytes }: Drive): number {
  return Math.max(0, freeBytes - 2 * contentBytes - Math.min(totalBytes / 50 + (2 << 20), 4 * 2 ** 30));
}

export class Space {
  readonly #catalog: Catalog;
  readonly #drives: Drives;
  readonly #config: Config;
  #turn = 0;
  #stripesMax = 0;
  #hasSpaceForMetadata = true;
  /** How much one commit writes, give or take one request. */
  commitBytes: number = commitBytesMax;
  /** Of a file. It must fit on every drive, because it may have to move. */
  sizeBytesMax: number = fileBytesMax;

  constructor(catalog: Catalog, drives: Drives, config: Config) {
    this.#catalog = catalog;
    this.#drives = drives;
    this.#config = config;
  }

  get commitBlocks(): number {
    return Math.ceil(this.commitBytes / this.#config.blockBytes);
  }

  async measure(drives?: readonly Drive[]): Promise<void> {
    await this.#drives.measure(drives);
    const { blockBytes } = this.#config;
    const smallest = Math.min(commitBytesMax, ...this.#drives.online.map(({ totalBytes }) => Math.floor(totalBytes / 128)));
    this.commitBytes = Math.max(smallest, 1 << 20, 2 * blockBytes);
    this.sizeBytesMax = Math.min(fileBytesMax, ...this.#drives.data.map(({ sizeBytesMax }) => sizeBytesMax ?? fileBytesMax));
    this.#hasSpaceForMetadata = this.#findSpaceForMetadata();
    const sizes = this.#drives.parity.filter(({ isOnline }) => isOnline).map((drive) => drive.fileBytes + usableBytes(drive));
    this.#stripesMax = Math.floor(Math.min(...sizes) / blockBytes) - spareCommits * this.commitBlocks;
  }

  mustFit(sizeBytes: number): void {
    if (sizeBytes > this.sizeBytesMax) throw quickError("FILE_TOO_LARGE", `a data drive takes no file above ${this.sizeBytesMax} bytes`);
  }

  /**
   * If this fails the drive is full or cannot allocate ahead. Then the writes themselves decide.
   */
  async allocateSpareSlots(): Promise<void> {
    const wantedBytes = labelBytes + (this.#catalog.stripes.records.count + spareCommits * this.commitBlocks) * this.#config.blockBytes;
    const batch = new FileBatch();
    for (const { isOnline, root, fileBytes } of this.#drives.parity)
      if (isOnline && fileBytes < wantedBytes) batch.extend(root, fileBytes, wantedBytes - fileBytes);
    await batch.run();
  }

  /** Short blocks may fill only half of their stripes, so pending bytes count twice. */
  parityBytesFor(drive: Drive): number {
    const { stripes } = this.#catalog;
    if (stripes.records.count > this.#stripesMax + this.commitBlocks) return 0;
    return (this.#stripesMax - stripes.column(drive.record.index).stripeCount) * this.#config.blockBytes - 2 * drive.pendingBytes;
  }

  isLimitedByParity(drive: Drive): boolean {
    return this.parityBytesFor(drive) < usableBytes(drive) - drive.pendingBytes;
  }

  availableOn(drive: Drive): number {
    return drive.isOnline && this.#hasSpaceForMetadata
      ? Math.max(0, Math.min(usableBytes(drive) - drive.pendingBytes, this.parityBytesFor(drive)))
      : 0;
  }

  /**
   * Each new block, name and attribute makes the content files longer. One copy is enough for a
   * commit, and the status names the others. Two commits can be on their way before the next look.
   */
  #findSpaceForMetadata(): boolean {
    const holders = contentPaths(this.#config)
      .flatMap((path) => this.#drives.holding(path) ?? [])
      .filter(({ isOnline }) => isOnline);
    return holders.length === 0 || holders.some(({ freeBytes, contentBytes }) => freeBytes > contentBytes + 2 * this.commitBytes);
  }

  /** Without a directory it is the drive with the most space, for a file that has to move. */
  choose(sizeBytes: number, directory: Item | null): Drive | undefined {
    // A new file on a nearly full drive would have to move soon.
    const roomy = directory === null ? [] : this.#withSpace(Math.max(sizeBytes, 2 * this.commitBytes));
    if (directory === null || roomy.length === 0) return this.#best(this.#withSpace(sizeBytes), 1);
    switch (this.#config.placement) {
      case "mostfree":
        return this.#best(roomy, 1);
      case "lfs":
        return this.#best(roomy, -1);
      case "roundrobin":
        return roomy[this.#turn++ % roomy.length];
      case "pfrd": {
        let rest = Math.random() * roomy.reduce((sum, drive) => sum + this.availableOn(drive), 0);
        return roomy.find((drive) => (rest -= this.availableOn(drive)) < 0) ?? roomy[0];
      }
      case "epmfs":
        return this.#best(this.#withPath(roomy, directory), 1);
    }
  }

  #withSpace(sizeBytes: number): Drive[] {
    const found: Drive[] = [];
    for (const drive of this.#drives.data)
      if (!drive.record.isDraining && this.availableOn(drive) > sizeBytes && drive.freeInodes > 16 + drive.pendingBytes / 4096)
        found.push(drive);
    return found;
  }

  /** A new directory goes to a drive that has its parent. */
  chooseForDirectory(parent: Item): Drive | undefined {
    return this.#best(
      this.#withPath(
        this.#drives.data.filter((drive) => drive.isOnline && !drive.record.isDraining),
        parent,
      ),
      1,
    );
  }

  /** Drives on one file system count once. */
  statistics(): FileSystemStatistics {
    const drives = [...new Map(this.#drives.data.filter(({ isOnline }) => isOnline).map((drive) => [drive.device, drive])).values()];
    const sum = (of: (drive: Drive) => number): number => Math.floor(drives.reduce((total, drive) => total + of(drive), 0));
    const filesFree = Math.min(
      itemsMax - this.#catalog.tree.items.size,
      sum((drive) => drive.freeInodes),
    );
    return {
      blockSizeBytes: 4096,
      blocks: sum((drive) => drive.totalBytes / 4096),
      blocksFree: sum((drive) => Math.max(0, drive.freeBytes - drive.pendingBytes) / 4096),
      blocksAvailable: sum((drive) => this.availableOn(drive) / 4096),
      files: this.#catalog.tree.items.size + filesFree,
      filesFree,
      nameBytesMax: 255,
    };
  }

  #withPath(drives: readonly Drive[], directory: Item): readonly Drive[] {
    for (let at = directory; at.links.length > 0; at = this.#catalog.tree.item(at.inode.parent)) {
      const found = drives.filter(({ record }) => at.columns.includes(record.index));
      if (found.length > 0) return found;
    }
    return drives;
  }

  /**
   * Drives on one file system have the same free space. Of those, the emptier one counts as freer.
   */
  #best(drives: readonly Drive[], sign: 1 | -1): Drive | undefined {
    const used = ({ record, pendingBytes }: Drive): number =>
      this.#catalog.stripes.column(record.index).stripeCount * this.#config.blockBytes + pendingBytes;
    const lead = (one: Drive, other: Drive): number =>
      one.device === other.device ? used(other) - used(one) : this.availableOn(one) - this.availableOn(other);
    return drives.reduce<Drive | undefined>(
      (best, drive) => (best === undefined || sign * lead(drive, best) > 0 ? drive : best),
      undefined,
    );
  }
}
