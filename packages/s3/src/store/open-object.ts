/**
 * An object that is open for reading.
 *
 * Invariant: a reader gets bytes that the file had at one moment, or an error. A PUT or a delete
 * changes only the name, and the open file lives on. A write through a mount changes the file
 * itself. So the last piece is given out only if the file is still as it was opened, or has grown
 * and gives the same bytes a second time.
 */
import { constants } from "node:fs";
import type { InodeNumber } from "@cfs/core";
import { mayRead } from "@cfs/namespace";
import type { Attributes, ReadResult } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import type { ByteRange } from "../objects/byte-range.ts";
import { hasUploadedBytes, startRangeSum, sumOfRange } from "./file-sums.ts";
import type { SummedRange } from "./file-sums.ts";
import { possiblePath } from "./key-paths.ts";
import type { KeyPath } from "./key-paths.ts";
import { changedMeanwhile, readPieces } from "./read-pieces.ts";
import type { OpenHandle } from "./read-pieces.ts";
import type { Bucket } from "./store.ts";
import { describe, isSameContent } from "./stored-object.ts";
import type { StoredObject } from "./stored-object.ts";
import { describeFully } from "./touched-files.ts";
import { despiteRaces, findDirectory, findEntry } from "./walk.ts";
import { damaged } from "./xattrs.ts";

/** To prove a range, the gateway reads at most so much more of an uploaded object. */
const provedBeyondBytesMax = 256 << 20;

export function noSuchKey(key: string): S3Error {
  return new S3Error("NoSuchKey", "The specified key does not exist.", { fields: { Key: key } });
}

export class OpenObject {
  readonly object: StoredObject;
  /** Null for a folder marker. */
  readonly handle: number | null;
  readonly #file: OpenHandle;
  /** What the last complete call of `pieces` has given, if it had to sum all of it. */
  #given: SummedRange | null = null;

  constructor({ vfs, store }: Bucket, object: StoredObject, handle: number | null) {
    this.#file = { store, vfs, handle: handle ?? 0 };
    this.object = object;
    this.handle = handle;
  }

  /** Its ETag proves its bytes later. So the usual download pays for no sum. */
  get #hasProof(): boolean {
    return this.object.isIntact && this.object.uploaded !== null;
  }

  /**
   * The bytes of the file, also if they are encrypted. The range lies inside. Release each piece.
   */
  async *pieces(offsetBytes: number, lengthBytes: number): AsyncGenerator<ReadResult> {
    const whole = { offsetBytes, lengthBytes };
    const endBytes = offsetBytes + lengthBytes;
    let summed = this.#hasProof ? null : { ...whole, running: startRangeSum() };
    let atBytes = offsetBytes;
    for await (const piece of readPieces(this.#file, whole)) {
      try {
        if (summed === null && (await this.#hasGrown()))
          summed = { offsetBytes: atBytes, lengthBytes: endBytes - atBytes, running: startRangeSum() };
        for (const part of piece.parts) summed?.running.update(part);
        atBytes += piece.lengthBytes;
        if (summed !== null && atBytes === endBytes) {
          const given = { ...summed, sum: summed.running.digest() };
          if (await this.#hasGrown()) await this.#mustStillHave(given, lengthBytes);
          this.#given = given;
        }
      } catch (reason) {
        piece.release();
        throw reason;
      }
      yield piece;
    }
  }

  /** After the range was shared into `copy`, at `copyOffsetBytes`. */
  async mustEqualCopy(range: ByteRange, copy: OpenHandle, copyOffsetBytes: number): Promise<void> {
    if (!(await this.#hasGrown())) return;
    const sum = await sumOfRange(copy, { ...range, offsetBytes: copyOffsetBytes });
    const given = this.#given;
    // The checksums of a copy come from an earlier pass.
    if (given?.offsetBytes === range.offsetBytes && given.lengthBytes === range.lengthBytes && !given.sum.equals(sum))
      throw changedMeanwhile();
    await this.#mustStillHave({ ...range, sum }, range.lengthBytes);
  }

  /** It throws for any other change. */
  async #hasGrown(): Promise<boolean> {
    const { attributes } = await this.#file.vfs.getAttributes(this.object.attributes.ino, false);
    if (isSameContent(attributes, this.object.attributes)) return false;
    if (attributes.sizeBytes > this.object.attributes.sizeBytes) return true;
    throw changedMeanwhile();
  }

  async #mustStillHave(range: SummedRange, wantedBytes: number): Promise<void> {
    const { object } = this;
    if (this.#hasProof && object.sizeBytes > 2 * wantedBytes + provedBeyondBytesMax) throw changedMeanwhile();
    if (!range.sum.equals(await sumOfRange(this.#file, range))) throw changedMeanwhile();
    if (this.#hasProof && !(await hasUploadedBytes(this.#file, object))) throw changedMeanwhile();
  }

  /** It may be called twice. */
  async close(): Promise<void> {
    if (this.handle !== null) await this.#file.vfs.release(this.handle);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

async function opened(bucket: Bucket, ino: InodeNumber, kind: Attributes["kind"]): Promise<OpenObject> {
  const { vfs, caller } = bucket;
  if (kind === "directory") await vfs.access(ino, mayRead, caller);
  const handle = kind === "directory" ? null : (await vfs.open(ino, constants.O_RDONLY | constants.O_NOATIME, caller)).handle;
  try {
    const object = await describeFully(bucket, (await vfs.getAttributes(ino, false)).attributes);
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
