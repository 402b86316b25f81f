/**
 * Reads blocks of files: from memory, from the drive with a check of the checksum, or from parity.
 */
import type { ReadResult } from "@cfs/vfs";
import type { Body } from "../catalog/body.ts";
import { type Stripe, wholePages } from "../catalog/stripe-format.ts";
import type { Item } from "../catalog/tree.ts";
import type { Commits } from "../parity/commits.ts";
import { refusal } from "../refusal.ts";
import type { Store } from "../store.ts";
import { arePagesSound, pageBytes, PageChecksums } from "./page-checksums.ts";
import { SmallReads } from "./small-reads.ts";

export class BlockReader {
  readonly #store: Store;
  readonly #commits: Commits;
  readonly #checksums: PageChecksums;
  readonly #smallReads = new SmallReads();

  constructor(store: Store, commits: Commits) {
    this.#store = store;
    this.#commits = commits;
    this.#checksums = new PageChecksums(store.config.blockBytes);
  }

  /** The length of a block without the hole at its end. */
  lengthOf(body: Body, block: number): number {
    return (body.inMemory(block) ?? this.#store.catalog.stripes.pieceOf(body, block))?.lengthBytes ?? 0;
  }

  async read(item: Item, offsetBytes: number, wantedBytes: number): Promise<ReadResult> {
    const { buffers, config } = this.#store;
    const lengthBytes = Math.max(0, Math.min(wantedBytes, item.inode.sizeBytes - offsetBytes));
    const bytes = buffers.take(lengthBytes);
    const reads: Promise<void>[] = [];
    for (let done = 0; done < lengthBytes;) {
      const begin = (offsetBytes + done) % config.blockBytes;
      const part = bytes.subarray(done, Math.min(lengthBytes, done + config.blockBytes - begin));
      reads.push(this.#readPart(item, Math.floor((offsetBytes + done) / config.blockBytes), begin, part));
      done += part.length;
    }
    await Promise.all(reads);
    return { lengthBytes, parts: [bytes.subarray(0, lengthBytes)], release: () => buffers.give(bytes) };
  }

  /** Reads a whole block into a buffer of the block size. Returns its length. */
  async load(item: Item, block: number, into: Uint8Array): Promise<number> {
    const lengthBytes =
      (await this.#attempt(item, block, into, false)) ?? (await this.#commits.exclusive(() => this.#attempt(item, block, into, true)));
    if (lengthBytes !== null) return lengthBytes;
    const file = this.#store.catalog.tree.nameOf(item.body as Body);
    throw refusal("IO", `${file} cannot be recovered, because too many drives are missing or damaged`, "restore it from a backup");
  }

  /** A failure beside a commit means nothing, because the commit may have replaced the block. */
  async #attempt(item: Item, block: number, into: Uint8Array, isExclusive: boolean): Promise<number | null> {
    const { catalog, recovery, drives } = this.#store;
    const body = item.body as Body;
    const dirty = body.inMemory(block);
    if (dirty !== undefined) {
      into.set(dirty.bytes.subarray(0, dirty.lengthBytes));
      return dirty.lengthBytes;
    }
    const piece = catalog.stripes.pieceOf(body, block);
    if (piece === undefined) return 0;
    const stripe = catalog.stripes.get(body.stripes.get(block)) as Stripe;
    if (isExclusive) return (await recovery.fetchAndReport(stripe, piece, into)) ? piece.lengthBytes : null;
    const isSound = drives.have(body) && !catalog.damaged.has(body);
    return (await (isSound ? recovery.read(piece, into) : recovery.fetch(stripe, piece, into))) ? piece.lengthBytes : null;
  }

  async #readPart(item: Item, block: number, begin: number, part: Uint8Array): Promise<void> {
    const { buffers, config, catalog, drives } = this.#store;
    const body = item.body as Body;
    const dirty = body.inMemory(block);
    if (dirty !== undefined) return fill(part, dirty.bytes.subarray(begin, dirty.lengthBytes));
    if (part.length === config.blockBytes) return void part.fill(0, await this.load(item, block, part));
    const piece = catalog.stripes.pieceOf(body, block);
    const checksums = piece && drives.have(body) && !catalog.damaged.has(body) ? this.#checksums.of(piece) : undefined;
    if (checksums !== undefined && (await this.#readPages(body, block, begin, part, checksums))) return;
    const whole = buffers.take(config.blockBytes);
    const lengthBytes = await this.load(item, block, whole);
    fill(part, whole.subarray(begin, lengthBytes));
    if (piece !== undefined && lengthBytes === config.blockBytes) this.#checksums.note(piece, whole.subarray(0, lengthBytes));
    buffers.give(whole);
  }

  /**
   * False if the drive fails or has other bytes. The read of the whole block then finds out why.
   */
  async #readPages(body: Body, block: number, begin: number, part: Uint8Array, checksums: Uint32Array): Promise<boolean> {
    const { buffers, config, drives } = this.#store;
    const skipBytes = begin % pageBytes;
    const lengthBytes = wholePages(skipBytes + part.length);
    const own = lengthBytes === part.length ? null : buffers.take(lengthBytes);
    const pages = own?.subarray(0, lengthBytes) ?? part;
    const countBytes = await this.#smallReads.read(drives.of(body), body, block * config.blockBytes + begin - skipBytes, pages);
    const isSound = countBytes === lengthBytes && arePagesSound(pages, begin - skipBytes, checksums);
    if (own === null) return isSound;
    part.set(own.subarray(skipBytes, skipBytes + part.length));
    buffers.give(own);
    return isSound;
  }
}

function fill(part: Uint8Array, source: Uint8Array): void {
  part.set(source.subarray(0, part.length));
  part.fill(0, source.length);
}
