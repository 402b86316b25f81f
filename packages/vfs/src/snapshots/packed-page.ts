/**
 * A page of a directory as bytes. An entry takes about 110 bytes, and as objects about 800.
 *
 *     entry: | name | kind 1 | has an inode 1 | the inode |
 *
 * Invariant: entries are in the order of their cookies, and those of one cookie are on one page.
 */
import { ByteReader, ByteWriter, firstNotBefore } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { readInode, readKind, writeInode, writeKind } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { ListedEntry } from "../ports/remote.ts";

export interface Page {
  /** It begins with the first entry behind this cookie. */
  readonly after: number;
  readonly entries: readonly ListedEntry[];
  readonly isEnd: boolean;
}

/** What the objects around the bytes take. */
const pageOverheadBytes = 1_200;
const addedOverheadBytes = 64;
const writer = new ByteWriter();

export class PackedPage {
  /** It has all entries up to this cookie. Infinite for the last page. */
  readonly through: number;
  readonly inos: Float64Array;
  sizeBytes: number;
  readonly #after: number;
  readonly #cookies: Float64Array;
  readonly #offsets: Uint32Array;
  readonly #bytes: Buffer;
  /** By index: inodes that came later, one byte in each character. */
  readonly #added = new Map<number, string>();

  constructor({ after, entries, isEnd }: Page) {
    this.#after = after;
    this.through = isEnd ? Infinity : (entries.at(-1)?.cookie ?? Infinity);
    this.inos = new Float64Array(entries.length);
    this.#cookies = new Float64Array(entries.length);
    this.#offsets = new Uint32Array(entries.length);
    writer.begin();
    for (const [index, { name, kind, ino, cookie, inode }] of entries.entries()) {
      this.inos[index] = ino;
      this.#cookies[index] = cookie;
      this.#offsets[index] = writer.length;
      writeKind(writer.latin1(name), kind);
      writer.u8(inode === null ? 0 : 1);
      if (inode !== null) writeInode(writer, inode, false);
    }
    // A slice of a pool would keep all of that alive.
    this.#bytes = Buffer.from(new Uint8Array(writer.take()).buffer);
    this.sizeBytes = pageOverheadBytes + this.#bytes.length + this.inos.byteLength + this.#cookies.byteLength + this.#offsets.byteLength;
  }

  at(index: number): ListedEntry {
    const reader = new ByteReader(this.#bytes.subarray(this.#offsets[index]), "a kept entry");
    const name = reader.latin1() as Name;
    const kind = readKind(reader);
    const added = this.#added.get(index);
    let inode: Inode | null = null;
    if (added !== undefined) inode = readInode(new ByteReader(Buffer.from(added, "latin1"), "a kept inode"));
    else if (reader.u8() === 1) inode = readInode(reader);
    return { name, kind, inode, ino: this.inos[index] as InodeNumber, cookie: this.#cookies[index] as number };
  }

  find(name: Name, cookie: number): ListedEntry | null {
    const cookies = this.#cookies;
    for (let index = firstNotBefore(cookies.length, (at) => (cookies[at] as number) < cookie); cookies[index] === cookie; index++) {
      const entry = this.at(index);
      if (entry.name === name) return entry;
    }
    return null;
  }

  unpack(): Page {
    return { after: this.#after, entries: Array.from(this.inos, (_, index) => this.at(index)), isEnd: this.through === Infinity };
  }

  /** Keeps the inode if the entry lacks it or its inline data. `mayGrow` hears the cost first. */
  complete(index: number, inode: Inode, mayGrow: (bytes: number) => boolean): void {
    const known = this.at(index).inode;
    if (known !== null && (known.inline !== null || inode.inline === null)) return;
    writeInode(writer.begin(), inode, true);
    const added = Buffer.from(writer.take()).toString("latin1");
    const moreBytes = added.length - (this.#added.get(index)?.length ?? -addedOverheadBytes);
    if (!mayGrow(moreBytes)) return;
    this.#added.set(index, added);
    this.sizeBytes += moreBytes;
  }
}
