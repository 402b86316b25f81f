/**
 * Writes the bytes of an object or a part into its staged file, encrypted if it has a key.
 *
 * Invariant: with a key, neither the bytes nor a sum of them reach the file system in the clear.
 */
import { createHash, hash } from "node:crypto";
import type { Awaitable } from "@cfs/vfs";
import { startChecksum } from "../http/checksums.ts";
import type { Checksum, ChecksumAlgorithm } from "../http/checksums.ts";
import type { S3Request } from "../http/operation.ts";
import type { PouredBody } from "../http/request-body.ts";
import { S3Error } from "../http/s3-error.ts";
import type { ByteRange } from "../objects/byte-range.ts";
import { startRangeSum } from "../store/file-sums.ts";
import type { StagedFile } from "../store/staged-file.ts";
import type { Bucket } from "../store/store.ts";
import type { Encrypted } from "../store/stored-object.ts";
import { PartCipher } from "./chunks.ts";
import type { Content } from "./content.ts";
import { encodeTrailer, newSalt, sealManifest } from "./encrypted-file.ts";
import type { ObjectKey } from "./encrypted-file.ts";
import { showEncryption } from "./encryption-headers.ts";

/** Passes all bytes to `sink`, as the body of a request does. */
export type Pour = (sink: (bytes: Uint8Array) => Awaitable<void>) => Promise<Pick<PouredBody, "md5" | "checksum">>;

export interface Filled {
  readonly etag: string;
  readonly checksum: Checksum | null;
  readonly encrypted?: Encrypted;
}

/** The key of the object that a request makes, which its answer then names. */
export async function keyOfNew(bucket: Bucket, request: S3Request): Promise<ObjectKey | null> {
  const key = await bucket.store.keys.forNew(bucket, request);
  // A folder marker has no bytes. Parts for one could, so they are encrypted.
  if (key === null || (request.key.endsWith("/") && request.operation !== "CreateMultipartUpload")) return null;
  showEncryption(request, key.envelope.keyName);
  return key;
}

export function pourFrom(source: Content, range: ByteRange, algorithm: ChecksumAlgorithm | null, request: S3Request): Pour {
  return async (sink) => {
    const [md5, running] = [createHash("md5"), algorithm && startChecksum(algorithm)];
    for await (const piece of source.pieces(range.offsetBytes, range.lengthBytes)) {
      try {
        for (const bytes of piece.parts) {
          md5.update(bytes);
          running?.update(bytes);
          await sink(bytes);
        }
      } finally {
        piece.release();
      }
      if (request.isAbandoned()) throw new S3Error("RequestTimeout", "The client has closed the connection.");
    }
    return { md5: md5.digest("hex"), checksum: algorithm && running && { algorithm, value: running.digest().toString("base64") } };
  };
}

/** `partNumber` is 0 for a whole object. */
export async function fill({ store }: Bucket, file: StagedFile, key: ObjectKey | null, pour: Pour, partNumber = 0): Promise<Filled> {
  if (key === null) {
    const { md5, checksum } = await pour((bytes) => file.append(bytes));
    return { etag: md5, checksum };
  }
  const { random, counts } = store.keys;
  const [salt, sum] = [newSalt(random), startRangeSum()];
  const cipher = new PartCipher(key.partKey(salt));
  const append = async (pieces: readonly Buffer[]): Promise<void> => {
    // The magic alone would be a write of its own, and shift all batches behind it.
    for (const bytes of file.sizeBytes === 0 ? [Buffer.concat(pieces)] : pieces) {
      sum.update(bytes);
      await file.append(bytes);
    }
  };
  const { md5, checksum } = await pour((bytes) => append(cipher.update(bytes)));
  const [{ sizeBytes }, { envelope }, etag] = [cipher, key, key.etag(partNumber, md5)];
  counts.encryptedBytes += sizeBytes;
  const parts = [{ sizeBytes, salt, checksum: null }];
  const manifest = sealManifest(key.manifestKey, partNumber, { isMultipart: false, checksum, parts }, random);
  const trailer = partNumber === 0 ? encodeTrailer({ envelope, manifest }) : null;
  await append(trailer === null ? cipher.end() : [Buffer.concat([...cipher.end(), trailer])]);
  const encrypted = { sizeBytes, keyName: envelope.keyName, sum: sum.digest().toString("base64") };
  if (trailer === null) return { etag, checksum, encrypted: { ...encrypted, manifest } };
  // With this end no client takes it for an MD5, also one that has not asked for encryption.
  return { etag: `${etag}-1`, checksum, encrypted: { ...encrypted, trailerHash: hash("sha256", trailer, "base64") } };
}
