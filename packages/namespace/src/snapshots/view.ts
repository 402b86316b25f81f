/**
 * A view: the records of one shard as they were at a kept cut. It is good until the next command.
 *
 * Invariant: a view never shows other content than the cut had. What was trimmed is an error.
 * No name leads to a draft, but the counts of its directory include it.
 */
import { CfsError, isDraftName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import * as keys from "../format/keys.ts";
import { corrupt, decodeDirent, decodeInode } from "../format/record-format.ts";
import { isCached } from "../keep/cache-marks.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { nameHash } from "../names/cookie.ts";
import { isUnlisted } from "../origins/origin-marks.ts";
import type { Dirent, Inode, Region } from "../state/records.ts";
import type { ContentState, RegionReader, RegionSearch, State } from "../state/state.ts";
import { regionOf } from "./region-versions.ts";

/** What the live state and a view have in common. */
export interface ReadableState extends Pick<State, "inode" | "inline" | "dirent" | "xattr">, RegionReader {
  /** The inode as a mount gets it: with its inline data, if it has some. */
  inodeWithInline(ino: InodeNumber): Inode | null;
}

export interface ViewedState extends ReadableState, Pick<ContentState, "versions"> {
  inlineRecord(ino: InodeNumber): Uint8Array | null;
}

const same = (bytes: Uint8Array): Uint8Array => bytes;

/** For a directory that a cut may show. Its names have no versions, and no view has them. */
export function isCacheTop(state: Pick<State, "inode">, directory: InodeNumber): boolean {
  const inode = state.inode(directory);
  return inode !== null && isCached(inode);
}

export class View implements ReadableState {
  readonly #state: ViewedState;
  readonly #cut: number;

  /** Throws STALE_HANDLE if the shard does not keep the cut. */
  constructor(state: ViewedState, cut: number) {
    if (!state.versions.cuts.kept.includes(cut)) throw new CfsError("STALE_HANDLE", "the snapshot has been deleted");
    this.#state = state;
    this.#cut = cut;
  }

  #read<Value>(key: KvKey, decode: (bytes: Uint8Array) => Value, readLive: () => Value | null): Value | null {
    const version = this.#state.versions.at(this.#cut, key);
    if (version === "trimmed") throw new CfsError("STALE_HANDLE", `inode ${keys.ownerOfKey(key)} is not part of the snapshot`);
    if (version === null) return readLive();
    return version === "absent" ? null : decode(version);
  }

  inode(ino: InodeNumber): Inode | null {
    const inode = this.#read(keys.inodeKey(ino), decodeInode, () => this.#state.inode(ino));
    if (inode === null || (inode.born ?? 0) >= this.#cut) return null;
    // Nobody may take it for empty without asking for its names, which is an error.
    if (isUnlisted(inode)) return { ...inode, entryCount: inode.entryCount + 1 };
    return isCached(inode) ? { ...inode, entryCount: 0, nlink: 2 } : inode;
  }

  inline({ ino, inlineBytes }: Inode): Uint8Array | null {
    if (inlineBytes === 0) return null;
    const bytes = this.#read(keys.inlineKey(ino), same, () => this.#state.inlineRecord(ino));
    return bytes?.length === inlineBytes ? bytes : corrupt(`a snapshot lacks the inline data of inode ${ino}; run: cfs fsck`);
  }

  inodeWithInline(ino: InodeNumber): Inode | null {
    const inode = this.inode(ino);
    return inode === null ? null : { ...inode, inline: this.inline(inode) };
  }

  /** An inode that is younger than the cut has saved no versions, so its records do not count. */
  dirent(parent: InodeNumber, name: Name): Dirent | null {
    if (isDraftName(name) || this.inode(parent) === null) return null;
    return this.#read(keys.direntKey(parent, nameHash(name), name), decodeDirent, () =>
      isCacheTop(this.#state, parent) ? null : this.#state.dirent(parent, name),
    );
  }

  xattr(ino: InodeNumber, name: string): Uint8Array | null {
    return this.inode(ino) === null ? null : this.#read(keys.xattrKey(ino, name), same, () => this.#state.xattr(ino, name));
  }

  /** Only for an inode that the view has. */
  region(ino: InodeNumber, index: number): Region | null {
    return this.#read(keys.regionKey(ino, index), regionOf, () => this.#state.region(ino, index));
  }

  /**
   * The lists of regions have no versions. So this tries each number, and the range must be short.
   */
  findRegions(ino: InodeNumber, { begin, end, countMax, isBackward }: RegionSearch): number[] {
    const found: number[] = [];
    for (let step = 0; step < end - begin && found.length < countMax; step++) {
      const index = isBackward ? end - 1 - step : begin + step;
      if (this.region(ino, index) !== null) found.push(index);
    }
    return found;
  }
}
