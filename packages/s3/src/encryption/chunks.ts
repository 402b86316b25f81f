/**
 * Encrypts and decrypts the chunks of a part (encrypted-file.ts) while its bytes pass.
 *
 * Invariant: a reader gets no byte of a chunk before its tag has matched.
 */
import { createCipheriv, createDecipheriv } from "node:crypto";
import type { CipherGCM } from "node:crypto";
import type { ReadResult } from "@cfs/vfs";
import type { ByteRange } from "../objects/byte-range.ts";
import { chunkBytes, cipherName, footerBytes, magic, nonceBytes, storedPartBytes, tagBytes, trailerBytesOf } from "./encrypted-file.ts";
import type { EncryptedPart, Manifest, ObjectKey } from "./encrypted-file.ts";

export interface EncryptedFile {
  readonly sizeBytes: number;
  pieces(offsetBytes: number, lengthBytes: number): AsyncIterable<ReadResult>;
  /** The error for bytes that its key did not write. */
  damage(): Error;
}

const storedChunkBytes = chunkBytes + tagBytes;
/** Most trailers take one read. */
const usualTrailerBytes = 4096;

function nonceOf(index: number): Buffer {
  const nonce = Buffer.alloc(nonceBytes);
  nonce.writeUIntBE(index, nonceBytes - 6, 6);
  return nonce;
}

/** Give each one a key that nothing else has used. */
export class PartCipher {
  sizeBytes = 0;
  readonly #key: Buffer;
  #cipher: CipherGCM | null = null;
  #output: Buffer[] = [magic];

  constructor(key: Buffer) {
    this.#key = key;
  }

  /** Returns the next bytes of the file. */
  update(bytes: Uint8Array): Buffer[] {
    for (let at = 0; at < bytes.length;) {
      this.#cipher ??= createCipheriv(cipherName, this.#key, nonceOf(this.sizeBytes / chunkBytes));
      const piece = bytes.subarray(at, at + chunkBytes - (this.sizeBytes % chunkBytes));
      this.#output.push(this.#cipher.update(piece));
      at += piece.length;
      this.sizeBytes += piece.length;
      if (this.sizeBytes % chunkBytes === 0) this.#endChunk();
    }
    return this.#output.splice(0);
  }

  end(): Buffer[] {
    this.#endChunk();
    return this.#output.splice(0);
  }

  #endChunk(): void {
    if (this.#cipher === null) return;
    this.#cipher.final();
    this.#output.push(this.#cipher.getAuthTag());
    this.#cipher = null;
  }
}

function decryptChunk(file: EncryptedFile, key: Buffer, index: number, chunk: Uint8Array): Buffer {
  const decipher = createDecipheriv(cipherName, key, nonceOf(index)).setAuthTag(chunk.subarray(-tagBytes));
  const bytes = decipher.update(chunk.subarray(0, -tagBytes));
  try {
    decipher.final();
  } catch {
    throw file.damage();
  }
  return bytes;
}

/** The part lies at `placeBytes` of the file. `from` and `to` count its content. */
async function* decryptPart(
  file: EncryptedFile,
  key: Buffer,
  { sizeBytes, placeBytes }: EncryptedPart & { readonly placeBytes: number },
  [from, to]: readonly [number, number],
): AsyncGenerator<Buffer> {
  let index = Math.floor(from / chunkBytes);
  const firstBytes = magic.length + index * storedChunkBytes;
  const endBytes = storedPartBytes(Math.min(sizeBytes, Math.ceil(to / chunkBytes) * chunkBytes));
  if (placeBytes + endBytes > file.sizeBytes) throw file.damage();
  /** The start of a chunk that goes on in the next piece. */
  let begun: Buffer | null = null;
  let begunBytes = 0;
  for await (const piece of file.pieces(placeBytes + firstBytes, endBytes - firstBytes)) {
    try {
      for (let rest of piece.parts) {
        while (rest.length > 0) {
          const startBytes = index * chunkBytes;
          const wholeBytes = Math.min(chunkBytes, sizeBytes - startBytes) + tagBytes;
          let chunk = rest.subarray(0, wholeBytes - begunBytes);
          rest = rest.subarray(chunk.length);
          if (chunk.length < wholeBytes) {
            (begun ??= Buffer.allocUnsafe(storedChunkBytes)).set(chunk, begunBytes);
            begunBytes += chunk.length;
            if (begunBytes < wholeBytes) break;
            [chunk, begunBytes] = [begun.subarray(0, wholeBytes), 0];
          }
          yield decryptChunk(file, key, index++, chunk).subarray(Math.max(0, from - startBytes), to - startBytes);
        }
      }
    } finally {
      piece.release();
    }
  }
  if (index * chunkBytes < to) throw file.damage();
}

/** The range counts the content, and lies inside it. */
export async function* decryptRange(file: EncryptedFile, key: ObjectKey, { parts }: Manifest, range: ByteRange): AsyncGenerator<Buffer> {
  let [beforeBytes, placeBytes] = [0, 0];
  for (const part of parts) {
    const from = Math.max(0, range.offsetBytes - beforeBytes);
    const to = Math.min(part.sizeBytes, range.offsetBytes + range.lengthBytes - beforeBytes);
    if (from < to) yield* decryptPart(file, key.partKey(part.salt), { ...part, placeBytes }, [from, to]);
    beforeBytes += part.sizeBytes;
    placeBytes += storedPartBytes(part.sizeBytes);
  }
}

async function bytesAt(file: EncryptedFile, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
  const copies: Buffer[] = [];
  for await (const piece of file.pieces(offsetBytes, lengthBytes)) {
    copies.push(Buffer.concat(piece.parts));
    piece.release();
  }
  return Buffer.concat(copies);
}

/** Null if the file does not end with one. */
export async function readTrailer(file: EncryptedFile): Promise<Buffer | null> {
  if (file.sizeBytes < footerBytes) return null;
  const last = (countBytes: number): Promise<Buffer> => bytesAt(file, file.sizeBytes - countBytes, countBytes);
  const end = await last(Math.min(usualTrailerBytes, file.sizeBytes));
  const sizeBytes = trailerBytesOf(end, file.sizeBytes);
  if (sizeBytes === null) return null;
  return sizeBytes <= end.length ? end.subarray(-sizeBytes) : last(sizeBytes);
}

/** Whether one of its two ends is that of an encrypted object. */
export async function looksEncrypted(file: EncryptedFile): Promise<boolean> {
  if (file.sizeBytes < magic.length) return false;
  return magic.equals(await bytesAt(file, 0, magic.length)) || (await readTrailer(file)) !== null;
}
