/**
 * Decides which new files leave the shard of their directory, so that many large files of one
 * directory use all servers (docs/adr/0117-chains-and-spread-files.md).
 *
 * Such a create is a transaction, and nobody knows yet how large the file will be. So the large
 * files that the mount has made earn the credit for the next ones. No server relies on the choice.
 * A mount that writes a directory alone spreads nothing: it would only wait more.
 */
import { inodeNumber } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { shardAfter, shardOf, shardOfNewDirectory } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Remote } from "../ports/remote.ts";
import { largeBytes } from "./copy-places.ts";

const inShared = { entriesMin: 8, priceBytes: 4 << 20 };
/** Files that take long leave pauses between the creates. The others may also be gone by now. */
const inTurns = { entriesMin: 256, priceBytes: 32 << 20 };
const turnMsMax = 600_000;
/** All ranks of a machine may create their files before the first one closes. */
const creditBytesMax = 256 * inShared.priceBytes;
/** A mount that has closed no new file yet takes so many open ones for a checkpoint. */
const guessFilesMin = 4;
/** Each shard costs the mount a claim and a range of inode numbers. */
const roundLength = 16;

export interface SpreadFilesParts {
  readonly remote: Pick<Remote, "placesRootFiles" | "placement" | "dark">;
  /** Other mounts use the directory too. */
  readonly isShared: (directory: InodeNumber) => boolean;
  /** Another mount has taken the directory from this one, to change it. */
  readonly wasSharedWithin: (directory: InodeNumber, spanMs: number) => boolean;
}

export class SpreadFiles {
  readonly #parts: SpreadFilesParts;
  /** The open handles that have created their files. */
  readonly #creators: Set<number> = new Set();
  #creditBytes: number = creditBytesMax;
  #isGuessing = true;
  /** The next shard comes first. */
  readonly #round: number[] = [];
  /** Of the last choice. */
  #priceBytes = 0;

  constructor(parts: SpreadFilesParts) {
    this.#parts = parts;
  }

  /** The next file has its place already. */
  skip(): void {
    this.#priceBytes = 0;
  }

  /** An inode number in the shard for the next file. Undefined: it stays with its directory. */
  choose(directory: Inode, name: Name): InodeNumber | undefined {
    const { remote, isShared, wasSharedWithin } = this.#parts;
    this.#priceBytes = 0;
    if (remote.placesRootFiles !== true) return undefined;
    if (directory.entryCount < inShared.entriesMin || this.#creditBytes < inShared.priceBytes) return undefined;
    const terms = isShared(directory.ino) ? inShared : inTurns;
    if (directory.entryCount < terms.entriesMin || this.#creditBytes < terms.priceBytes) return undefined;
    if (terms === inTurns && (this.#isGuessing || !wasSharedWithin(directory.ino, turnMsMax))) return undefined;
    if (this.#isGuessing && this.#creators.size < guessFilesMin) return undefined;
    if (this.#round.length === 0) this.#beginRound(directory, name);
    this.#priceBytes = terms.priceBytes;
    return this.#ifAway(inodeNumber(1, this.#round[0] ?? 0), directory);
  }

  /** All nodes apply the entries of the first shard. */
  #ifAway(ino: InodeNumber, directory: Inode): InodeNumber | undefined {
    const { placement, dark } = this.#parts.remote;
    const shard = shardOf(ino, placement.shardCount);
    return shard === 0 || shard === shardOf(directory.ino, placement.shardCount) || dark?.has(shard) === true ? undefined : ino;
  }

  /** The name tells the mounts of a job apart. */
  #beginRound(directory: Inode, name: Name): void {
    const { shardCount } = this.#parts.remote.placement;
    let shard = shardOfNewDirectory(directory, name, { shardCount, isScattered: true });
    for (; this.#round.length < Math.min(roundLength, shardCount - 1); shard = shardAfter(shard, shardCount))
      if (shard !== 0) this.#round.push(shard);
  }

  /** The file of the last choice exists now. */
  created(handle: number): void {
    this.#creators.add(handle);
    if (this.#priceBytes === 0) return;
    this.#creditBytes = Math.max(0, this.#creditBytes - this.#priceBytes);
    this.#priceBytes = 0;
    this.#round.push(...this.#round.splice(0, 1));
  }

  closed(handle: number, sizeBytes: number | undefined): void {
    if (!this.#creators.delete(handle) || sizeBytes === undefined) return;
    const before = this.#isGuessing ? 0 : this.#creditBytes;
    this.#isGuessing = false;
    this.#creditBytes = sizeBytes >= largeBytes ? Math.min(before + sizeBytes, creditBytesMax) : Math.floor(before / 2);
  }
}
