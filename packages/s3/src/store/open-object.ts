/**
 * An object that is open for reading.
 *
 * Invariant: a reader gets all bytes of one object, or an error. A PUT or a delete changes only the
 * name, and the open file lives on. A write through a mount changes the file itself, so the last
 * piece is given out only if the file is still as it was opened.
 */
import { constants } from "node:fs";
import type { InodeNumber } from "@cfs/core";
import { mayRead } from "@cfs/namespace";
import type { Attributes, ReadResult, Vfs } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { possiblePath } from "./key-paths.ts";
import type { KeyPath } from "./key-paths.ts";
import type { Bucket, Store } from "./store.ts";
import { describe, isSameContent } from "./stored-object.ts";
import type { StoredObject } from "./stored-object.ts";
import { despiteRaces, findDirectory, findEntry } from "./walk.ts";
import { damaged } from "./xattrs.ts";

const pieceBytes = 1 << 20;
const piecesAheadMax = 4;
/** Beyond this for all readers together, each holds one small piece. Slow clients keep theirs. */
const heldBytesMax = 256 << 20;
const smallPieceBytes = 64 << 10;
/** A server that has much more to send copies it to its heap, which takes four times the CPU. */
const readingBytesMax = 8 << 20;

function mayReadAhead({ heldBytes, readingBytes }: Store): boolean {
  return heldBytes < heldBytesMax && readingBytes < readingBytesMax;
}

export function noSuchKey(key: string): S3Error {
  return new S3Error("NoSuchKey", "The specified key does not exist.", { fields: { Key: key } });
}

export class OpenObject {
  readonly object: StoredObject;
  /** Null for a folder marker. */
  readonly handle: number | null;
  readonly #vfs: Vfs;
  readonly #store: Store;

  constructor({ vfs, store }: Bucket, object: StoredObject, handle: number | null) {
    this.#store = store;
    this.#vfs = vfs;
    this.object = object;
    this.handle = handle;
  }

  /** The range lies inside the object. Release each piece. */
  async *pieces(offsetBytes: number, lengthBytes: number): AsyncGenerator<ReadResult> {
    const store = this.#store;
    const ahead: Promise<ReadResult>[] = [];
    const endBytes = offsetBytes + lengthBytes;
    let [askedBytes, givenBytes] = [offsetBytes, offsetBytes];
    try {
      while (givenBytes < endBytes) {
        while (askedBytes < endBytes && ahead.length < (mayReadAhead(store) ? piecesAheadMax : 1)) {
          const stepBytes = store.heldBytes < heldBytesMax ? pieceBytes : smallPieceBytes;
          const wantedBytes = Math.min(endBytes - askedBytes, stepBytes - (askedBytes % stepBytes));
          const reading = this.#read(askedBytes, wantedBytes);
          // Its failure is reported when its turn comes.
          reading.catch(() => undefined);
          ahead.push(reading);
          askedBytes += wantedBytes;
          store.heldBytes += wantedBytes;
        }
        const pieceLengthBytes = (await (ahead[0] as Promise<ReadResult>)).lengthBytes;
        if (givenBytes + pieceLengthBytes === endBytes) await this.mustBeUnchanged();
        yield await (ahead.shift() as Promise<ReadResult>);
        givenBytes += pieceLengthBytes;
        store.heldBytes -= pieceLengthBytes;
      }
    } finally {
      store.heldBytes -= askedBytes - givenBytes;
      for (const left of await Promise.allSettled(ahead)) if (left.status === "fulfilled") left.value.release();
    }
  }

  async mustBeUnchanged(): Promise<void> {
    const { attributes } = await this.#vfs.getAttributes(this.object.attributes.ino, false);
    if (!isSameContent(attributes, this.object.attributes)) throw changedMeanwhile();
  }

  /** It may be called twice. */
  async close(): Promise<void> {
    if (this.handle !== null) await this.#vfs.release(this.handle);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #read(offsetBytes: number, lengthBytes: number): Promise<ReadResult> {
    this.#store.readingBytes += lengthBytes;
    try {
      const result = await this.#vfs.read(this.handle as number, offsetBytes, lengthBytes);
      if (result.lengthBytes === lengthBytes) return result;
      result.release();
      throw changedMeanwhile();
    } finally {
      this.#store.readingBytes -= lengthBytes;
    }
  }
}

export function changedMeanwhile(): S3Error {
  return new S3Error("ServiceUnavailable", "A program has written to the file while it was read. Send the request again.");
}

async function opened(bucket: Bucket, ino: InodeNumber, kind: Attributes["kind"]): Promise<OpenObject> {
  const { vfs, caller } = bucket;
  if (kind === "directory") await vfs.access(ino, mayRead, caller);
  const handle = kind === "directory" ? null : (await vfs.open(ino, constants.O_RDONLY | constants.O_NOATIME, caller)).handle;
  try {
    const object = await describe(vfs, (await vfs.getAttributes(ino, false)).attributes);
    if (object.isDamaged) throw damaged("object");
    return new OpenObject(bucket, object, handle);
  } catch (reason) {
    if (handle !== null) await vfs.release(handle);
    throw reason;
  }
}

/** Opens a regular file with the permissions of the bucket's caller. */
export function openInode(bucket: Bucket, ino: InodeNumber): Promise<OpenObject> {
  return opened(bucket, ino, "file");
}

async function openPath(bucket: Bucket, { directories, name }: KeyPath): Promise<OpenObject | null> {
  const directory = await findDirectory(bucket, directories);
  if (directory === null) return null;
  if (name === null) return (await describe(bucket.vfs, directory)).hasRecord ? opened(bucket, directory.ino, "directory") : null;
  const found = await findEntry(bucket.vfs, directory.ino, name, bucket.caller);
  return found?.kind === "file" ? opened(bucket, found.ino, "file") : null;
}

/** The object that has the key now. */
export async function openObject(bucket: Bucket, key: string): Promise<OpenObject | null> {
  const path = possiblePath(key);
  if (path === null) return null;
  const open = await despiteRaces(async () => {
    const found = await openPath(bucket, path);
    // The marker went between two looks at the directory.
    return path.name === null && found?.object.hasRecord === false ? undefined : found;
  });
  try {
    await bucket.store.settled(bucket, key);
  } catch (reason) {
    await open?.close();
    throw reason;
  }
  return open;
}
