/**
 * The header of kept changes (kept-changes.ts): whose they are. Numbers are u32, little-endian.
 *
 *      0 | magic | version | has records | begin | end | length of the text | unused | text: JSON of KeptBy |
 *   3836 | length of the owner | owner: JSON of KeptOwner |
 *   4076 | unused | last seq, f64 | changes without room, f64 |
 *
 * The owner is a text of its own, because a client learns it only from its first welcome. Releases
 * up to 0.5.0 neither write nor read it. The last two fields are only for the next worker.
 * Invariant: a process may end between any two stores. A text is whole when its length is stored.
 */
import { CfsError } from "@cfs/core";
import type { ClientId, IdRange, InodeNumber } from "@cfs/core";

export interface KeptBy {
  readonly clientId: ClientId;
  /** HOST:PORT, as the mount was told. Another file system may have that address by now. */
  readonly server: string;
  readonly mountpoint: string;
  /** Of the messages in the records. */
  readonly sessionVersion: number;
  /** A command that its user repeats or undoes. Its changes must not arrive after that. */
  readonly isRepeatable?: boolean | undefined;
  /** Why no server will apply them. They only wait to be saved below lost+found. */
  readonly refusal?: string | undefined;
}

/** What a certificate allows. A renewed one allows the same. */
export interface Rights {
  /** Empty for none. */
  readonly tenantId: string;
  /** The users and groups that it may act as. Null: all. */
  readonly ids: IdRange | null;
}

export interface KeptOwner extends Rights {
  readonly clusterId: string;
  /** The directory of the tenant. */
  readonly root?: InodeNumber;
}

export const version = 2;
export const headerBytes = 4096;
export const tailAt: number = headerBytes - 16;
export const word = { magic: 0, version: 1, hasRecords: 2, begin: 3, end: 4, textBytes: 5, ownerBytes: 959 } as const;

const magic = 0x4b53_4643;
const textAt = 28;
const ownerAt = 4 * word.ownerBytes + 4;
const ownerBytesMax = tailAt - 4 - ownerAt;

function wordsOf(memory: ArrayBuffer): Uint32Array {
  return new Uint32Array(memory, 0, headerBytes >>> 2);
}

export function writeHeader(memory: ArrayBuffer, by: KeptBy): void {
  const [words, text] = [wordsOf(memory), Buffer.from(JSON.stringify(by))];
  if (text.length > tailAt - textAt) throw new CfsError("TOO_BIG", `a mount point of ${by.mountpoint.length} characters`);
  Atomics.store(words, word.magic, 0);
  Atomics.store(words, word.ownerBytes, 0);
  new Uint8Array(memory).set(text, textAt);
  Atomics.store(words, word.textBytes, text.length);
  Atomics.store(words, word.version, version);
  Atomics.store(words, word.magic, magic);
}

/** A mount point of thousands of characters leaves no room for the owner. */
function hasRoomForOwner(words: Uint32Array): boolean {
  return textAt + (words[word.textBytes] as number) <= 4 * word.ownerBytes;
}

export function writeOwner(memory: ArrayBuffer, owner: KeptOwner): void {
  const [words, text] = [wordsOf(memory), JSON.stringify(owner)];
  if (!hasRoomForOwner(words) || text.length > ownerBytesMax || text === JSON.stringify(readOwner(memory))) return;
  Atomics.store(words, word.ownerBytes, 0);
  Atomics.store(words, word.ownerBytes, Buffer.from(memory, ownerAt, ownerBytesMax).write(text));
}

/** Null before the first welcome, and for a release up to 0.5.0. Throws CORRUPT. */
export function readOwner(memory: ArrayBuffer): KeptOwner | null {
  const words = wordsOf(memory);
  const lengthBytes = words[word.magic] === magic && hasRoomForOwner(words) ? (words[word.ownerBytes] as number) : 0;
  return lengthBytes === 0 ? null : (readJson(memory, ownerAt, lengthBytes) as KeptOwner);
}

/** Null when the process had no session. Throws CORRUPT, and NOT_SUPPORTED for a later release. */
export function readHeader(memory: ArrayBuffer): KeptBy | null {
  const words = wordsOf(memory);
  if (words[word.magic] === 0) return null;
  if (words[word.magic] !== magic) throw damaged("they lack their magic number");
  if (words[word.version] !== version && words[word.version] !== 1)
    throw new CfsError("NOT_SUPPORTED", `kept changes have version ${words[word.version]}, which needs a later release of cfs`);
  return readJson(memory, textAt, words[word.textBytes] as number) as KeptBy;
}

function readJson(memory: ArrayBuffer, offset: number, lengthBytes: number): object {
  try {
    return JSON.parse(Buffer.from(memory, offset, lengthBytes).toString()) as object;
  } catch {
    throw damaged(`the text at ${offset} is no JSON`);
  }
}

export function damaged(what: string): CfsError {
  return new CfsError("CORRUPT", `kept changes are damaged: ${what}`);
}
