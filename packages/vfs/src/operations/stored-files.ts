/**
 * Describes live files to a cache of content (content-cache.ts).
 *
 * Invariant: a file is current only while its record is here with the same version. Each change
 * gives the record a new version, and it goes with its lease, with a rejection, a suspension and
 * the session. No version is used twice.
 */
import type { InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { Fetcher } from "../cache/fetcher.ts";
import type { CachedInode } from "../cache/inode-cache.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { Leases } from "../leases/leases.ts";
import type { ContentCache, StoredFile } from "../ports/content-cache.ts";
import type { DataReader, Remote } from "../ports/remote.ts";
import type { Awaitable, ReadResult, VfsWait } from "../ports/vfs.ts";

export interface StoredFilesParts {
  readonly remote: Pick<Remote, "read" | "leaseLeftMs">;
  readonly reader?: DataReader;
  readonly cache?: ContentCache | undefined;
  readonly inherited?: { readonly lastSeq: number } | undefined;
  readonly state: PartialState;
  readonly durability: Durability;
  readonly attempts: Attempts;
  readonly fetcher: Fetcher;
  readonly leases: Leases;
}

const pageEntries = 1_000;

export class StoredFiles implements DataReader {
  readonly #parts: StoredFilesParts;
  readonly #reader: DataReader;
  readonly #firstEpoch: number;
  readonly #neighboursMax: number;

  /** The records of more than `neighboursMax` files would push each other out. */
  constructor(parts: StoredFilesParts, neighboursMax: number) {
    this.#parts = parts;
    this.#reader = parts.reader ?? {
      read: ({ ino }, offsetBytes, lengthBytes, wait) => parts.remote.read(ino, offsetBytes, lengthBytes, wait),
    };
    this.#firstEpoch = parts.durability.epoch;
    this.#neighboursMax = neighboursMax;
  }

  /** Inside a step. It goes through the cache if it can. */
  read(record: CachedInode, offsetBytes: number, lengthBytes: number, wait?: VfsWait, handle?: number): Awaitable<ReadResult> {
    const { cache, leases } = this.#parts;
    // A recalled lease does not wait for this read. So its request must leave now, before the
    // release: a later one could bring the bytes of the next writer, cut at the old size.
    const isRecalled = leases.isRecalled(record.ino);
    if (isRecalled) record.plan = null;
    const file = cache && !isRecalled && this.#known(record.ino);
    return file ? cache.read(file, offsetBytes, lengthBytes, wait) : this.#fetch(record, offsetBytes, lengthBytes, wait, handle);
  }

  #fetch(record: CachedInode, offsetBytes: number, lengthBytes: number, wait?: VfsWait, handle?: number): Awaitable<ReadResult> {
    const reading = this.#reader.read(record, offsetBytes, lengthBytes, wait, handle);
    this.#parts.fetcher.noteRead(record, offsetBytes);
    return reading;
  }

  usesCache(ino: InodeNumber): boolean {
    return this.#parts.cache !== undefined && this.#known(ino) !== null;
  }

  /** Fetches the record if that is missing. */
  of(ino: InodeNumber): Awaitable<StoredFile | null> {
    const { attempts, state } = this.#parts;
    return attempts.run(() => state.inode(ino) && this.#known(ino));
  }

  #known(ino: InodeNumber): StoredFile | null {
    const { state, remote } = this.#parts;
    const record = state.peekInode(ino);
    if (record?.inode?.hasExtents !== true || !this.#isDurable(record) || !this.#isLeased(ino)) return null;
    const { version, parent: directory } = record;
    let wasCurrent = true;
    const isCurrent = (): boolean => (wasCurrent &&= state.peekInode(ino)?.version === version && this.#isLeased(ino));
    return {
      cut: live,
      ino,
      version,
      sizeBytes: record.inode.sizeBytes,
      directory,
      isCurrent,
      // The reader remembers where the data of a record lies, which only a lease keeps true.
      fetch: (...range) => (isCurrent() ? this.#fetch(record, ...range) : remote.read(ino, ...range)),
      neighbours: () => this.#filesIn(directory),
    };
  }

  #isDurable({ ino, changeSeq }: CachedInode): boolean {
    const { state, durability, inherited } = this.#parts;
    // No record says which files the commands of an earlier process change.
    const inheritedSeq = durability.epoch === this.#firstEpoch ? (inherited?.lastSeq ?? 0) : 0;
    return Math.max(changeSeq, state.droppedSeq(ino), inheritedSeq) <= durability.durableSeq;
  }

  /** After a pause of the process, an answer can come before the session notices the time. */
  #isLeased(ino: InodeNumber): boolean {
    const { leases, attempts, remote } = this.#parts;
    return attempts.gate === null && leases.isHeld(ino) && (remote.leaseLeftMs ?? Infinity) > 0;
  }

  /** With a lease on the directory a page recalls nothing: it lacks what others write. */
  async *#filesIn(directory: InodeNumber | 0): AsyncIterable<readonly StoredFile[]> {
    const { state, leases, fetcher } = this.#parts;
    if (directory === 0 || (state.peekInode(directory)?.inode?.entryCount ?? 0) > this.#neighboursMax) return;
    for (let cookie = 0; this.#isLeased(directory) && !leases.isRecalled(directory) && !leases.isContested(directory);) {
      const page = await fetcher.page(directory, cookie, pageEntries, false);
      fetcher.learnPage(directory, page);
      yield page.entries.flatMap(({ ino }) => this.#known(ino) ?? []);
      const last = page.entries.at(-1);
      if (page.isEnd || last === undefined) return;
      cookie = last.cookie;
    }
  }
}
