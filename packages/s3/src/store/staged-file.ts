/**
 * The bytes of an upload, in a file without a name.
 *
 * Invariant: until it is published nobody sees it, and it vanishes with its handle or with the
 * session of the gateway. It belongs to the caller, so its bytes count in the caller's quotas.
 */
import { constants } from "node:fs";
import type { InodeNumber, Name } from "@cfs/core";
import { inlineBytesMax } from "@cfs/namespace";
import type { Attributes, Awaitable, Time } from "@cfs/vfs";
import { newNodeIn, walkToMake } from "./directories.ts";
import { durably } from "./durably.ts";
import { pathOfKey } from "./key-paths.ts";
import type { OpenObject } from "./open-object.ts";
import { oneInode, withAdvance } from "./quota-advance.ts";
import { changedMeanwhile } from "./read-pieces.ts";
import type { Bucket } from "./store.ts";
import { writeParts } from "./stored-parts.ts";
import { encodeRecord, objectOf, recordName } from "./stored-object.ts";
import type { Description, StoredObject } from "./stored-object.ts";
import { despiteRaces, hasCode, superuser } from "./walk.ts";
import { batchBytes } from "./write-batches.ts";
import { writeStored } from "./xattrs.ts";

const plainWrite = { killSetId: false, fromPageCache: false };
/** Sharing is one command, during which its shard does nothing else. */
const shareBytesMax = 256 << 20;

/** Clocks stamp in ticks. So a write in the tick of the upload would not change the mtime. */
function justBefore({ sec, nsec }: Time): Time {
  return nsec > 0 ? { sec, nsec: nsec - 1 } : { sec: sec - 1, nsec: 999_999_999 };
}

export class StagedFile {
  readonly ino: InodeNumber;
  readonly handle: number;
  sizeBytes = 0;
  readonly #bucket: Bucket;
  #hasShared = false;
  /** The last `#batchedBytes` of the file, which the vfs does not have yet. */
  #batch: Buffer | null = null;
  #batchedBytes = 0;

  constructor(bucket: Bucket, ino: InodeNumber, handle: number) {
    this.#bucket = bucket;
    this.ino = ino;
    this.handle = handle;
  }

  /** The bytes are borrowed. Await each call before the next one. */
  append(bytes: Uint8Array): Awaitable<void> {
    const roomBytes = batchBytes - this.#batchedBytes;
    if (bytes.length > roomBytes) return this.#appendLong(bytes, roomBytes);
    if (this.sizeBytes + bytes.length > inlineBytesMax) this.#batch ??= this.#bucket.store.batches.take();
    this.sizeBytes += bytes.length;
    if (this.#batch === null) return this.#writeEnd(bytes);
    this.#batch.set(bytes, this.#batchedBytes);
    this.#batchedBytes += bytes.length;
    return this.#batchedBytes === batchBytes ? this.#writeBatch() : undefined;
  }

  async #appendLong(bytes: Uint8Array, firstBytes: number): Promise<void> {
    await this.append(bytes.subarray(0, firstBytes));
    for (let at = firstBytes; at < bytes.length; at += batchBytes) await this.append(bytes.subarray(at, at + batchBytes));
  }

  #writeBatch(): Awaitable<void> {
    if (this.#batch === null || this.#batchedBytes === 0) return undefined;
    const bytes = this.#batch.subarray(0, this.#batchedBytes);
    this.#batchedBytes = 0;
    return this.#writeEnd(bytes);
  }

  #writeEnd(bytes: Uint8Array): Awaitable<void> {
    const { vfs, store, advance } = this.#bucket;
    const write = (): Awaitable<number> => vfs.write(this.handle, this.sizeBytes - bytes.length, bytes, plainWrite);
    const written = write();
    if (!(written instanceof Promise)) return undefined;
    // A request with an advance would wait for itself.
    return (advance === undefined ? store.doubleCounts.outwait(written, write) : written).then(() => undefined);
  }

  /** It shares the extents of the source. Bytes move only if the source is in another shard. */
  async appendFrom(source: OpenObject, offsetBytes: number, lengthBytes: number): Promise<void> {
    if (source.handle === null || lengthBytes === 0) return;
    await this.#writeBatch();
    this.#hasShared = true;
    let doneBytes = 0;
    try {
      while (doneBytes < lengthBytes) {
        const wantedBytes = Math.min(shareBytesMax, lengthBytes - doneBytes);
        const count = await this.#share(source, offsetBytes + doneBytes, this.sizeBytes, wantedBytes);
        doneBytes += count;
        this.sizeBytes += count;
      }
      return await source.mustEqualCopy(
        { offsetBytes, lengthBytes },
        { ...this.#bucket, handle: this.handle },
        this.sizeBytes - lengthBytes,
      );
    } catch (reason) {
      if (!hasCode(reason, "CROSS_DEVICE")) throw reason;
    }
    for await (const piece of source.pieces(offsetBytes + doneBytes, lengthBytes - doneBytes)) {
      try {
        for (const part of piece.parts) await this.append(part);
      } finally {
        piece.release();
      }
    }
  }

  /**
   * Writes a file that lies in its inode to where the appends will end. It comes first, because
   * the servers reject a write while a quota is far above its limit, as an advance can leave it.
   */
  async placeTail(source: OpenObject, offsetBytes: number): Promise<void> {
    const { sizeBytes } = source.object.attributes;
    if (sizeBytes > 0 && (await this.#share(source, 0, offsetBytes, sizeBytes)) < sizeBytes) throw changedMeanwhile();
  }

  /** As `placeTail`, for bytes from memory. */
  async placeBytes(bytes: Uint8Array, offsetBytes: number): Promise<void> {
    await this.#bucket.vfs.write(this.handle, offsetBytes, bytes, plainWrite);
  }

  async #share(source: OpenObject, offsetBytes: number, toOffsetBytes: number, lengthBytes: number): Promise<number> {
    const { vfs, caller } = this.#bucket;
    const need = { bytes: Math.min(lengthBytes, source.object.attributes.allocatedBytes), inodes: 0 };
    const count = await withAdvance(this.#bucket, need, (advance) =>
      vfs.copyRange(source.handle as number, offsetBytes, this.handle, toOffsetBytes, lengthBytes, caller, advance),
    );
    if (count === 0) throw changedMeanwhile();
    return count;
  }

  /** Ends the writing of a file that is no object. After this it may get a name. */
  async sync(): Promise<void> {
    await this.#writeBatch();
    await this.#bucket.vfs.sync(this.handle, false);
  }

  /** Ends the writing, and stores the description. After this the file may get a name. */
  async seal(description: Description, versionId: string | null = null): Promise<StoredObject> {
    const { vfs } = this.#bucket;
    await this.#writeBatch();
    const mtime = justBefore((await vfs.getAttributes(this.ino, false)).attributes.mtime);
    const { attributes } = await vfs.setAttributes(this.ino, { mtime }, superuser);
    const record = encodeRecord(description, attributes.sizeBytes, mtime, versionId);
    await vfs.setXattr(this.ino, recordName, record, 0, false, superuser);
    if (description.tags?.length) await writeStored(vfs, this.ino, "tags", description.tags);
    if (description.parts?.length && !description.encrypted) await writeParts(vfs, this.ino, description.parts);
    // A full server rejects writes that the vfs has accepted, and would still apply the rename
    // behind them. It never rejects inline data for that reason, so a small PUT syncs only once.
    if (attributes.sizeBytes > inlineBytesMax || this.#hasShared) await vfs.sync(this.handle, false);
    else await vfs.flush(this.handle, "");
    return objectOf(attributes, record);
  }

  /** Gives the sealed file a name in `.cfs-s3`, in place of any other. It is durable on return. */
  async linkAs(parent: InodeNumber, name: Name): Promise<void> {
    const { vfs } = this.#bucket;
    await durably(vfs, () => vfs.swaps.swap({ parent, name, ino: this.ino, isExpected: () => true }, superuser));
  }

  /** It may be called twice. */
  async close(): Promise<void> {
    if (this.#batch !== null) this.#bucket.store.batches.giveBack(this.#batch);
    this.#batch = null;
    await this.#bucket.vfs.release(this.handle);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

export interface StageOptions {
  /** Makes the file in the shard of this inode, so that the two can share data. */
  readonly beside?: InodeNumber;
}

/** As `stage`, in a directory that the caller has found. */
export async function stageIn(bucket: Bucket, directory: Attributes, options: StageOptions = {}): Promise<StagedFile> {
  const node = { ...newNodeIn(directory, "file"), ...options };
  const { entry, file } = await withAdvance(bucket, oneInode, (advance) =>
    bucket.vfs.createUnnamed(directory.ino, { ...node, advance }, constants.O_RDWR, bucket.caller),
  );
  bucket.vfs.forget(entry.attributes.ino, 1);
  return new StagedFile(bucket, entry.attributes.ino, file.handle);
}

/**
 * It makes no directory, because the upload may break. The deepest one that exists has the group,
 * the default ACL and the quotas that new ones below it would inherit.
 */
export function stage(bucket: Bucket, key: string, options: StageOptions = {}): Promise<StagedFile> {
  const { directories } = pathOfKey(key);
  return despiteRaces(async () => {
    const { last } = await walkToMake(bucket, directories);
    return stageIn(bucket, last, options);
  });
}
