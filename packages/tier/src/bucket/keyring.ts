/**
 * Encrypts what goes into the bucket.
 *
 *     sealed   | version 1 | key number u16 | salt 16 | AES-256-GCM of the bytes | tag 16 |
 *
 * Each sealed piece has a key of its own, HMAC-SHA-256(data key, salt), so no nonce is ever used
 * twice. The tag covers the name of the piece: the store cannot return one in place of another.
 */
import { createCipheriv, createDecipheriv, createHmac } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Random } from "@cfs/core";

const version = 1;
const saltAt = 3;
const headBytes = 19;
const tagBytes = 16;
/** The allocator takes larger pieces from the kernel each time. */
const pieceBytes = 96 << 10;
const nonce = new Uint8Array(12);
export const sealOverheadBytes: number = headBytes + tagBytes;

export function randomHex(random: Random, lengthBytes: number): string {
  return Buffer.from(random.bytes(new Uint8Array(lengthBytes))).toString("hex");
}

export function newDataKey(random: Random): string {
  return randomHex(random, 32);
}

/**
 * The data keys after the operator's key has become `key`. All attempts of one rotation get the
 * same result, so a late write of an earlier attempt cannot take a data key out of the bucket.
 */
export function rotatedKeys(dataKeys: readonly string[], key: string): readonly string[] {
  const added = createHmac("sha256", key).update(`data key after ${dataKeys[0]}`).digest("hex");
  return dataKeys.includes(added) ? dataKeys : [...dataKeys, added];
}

export class Keyring {
  readonly #keys: readonly string[];
  readonly #random: Random;

  /** The last key seals, and all keys open. */
  constructor(keys: readonly string[], random: Random) {
    this.#keys = keys;
    this.#random = random;
  }

  /** Returns the sealed bytes in pieces. */
  *seal(name: string, parts: readonly Uint8Array[]): Generator<Uint8Array> {
    const head = Buffer.alloc(headBytes, version);
    head.writeUInt16LE(this.#keys.length - 1, 1);
    this.#random.bytes(head.subarray(saltAt));
    const cipher = createCipheriv("aes-256-gcm", this.#keyOf(head), nonce).setAAD(Buffer.from(name));
    yield head;
    for (const part of parts) for (let at = 0; at < part.length; at += pieceBytes) yield cipher.update(part.subarray(at, at + pieceBytes));
    yield* [cipher.final(), cipher.getAuthTag()];
  }

  /** Throws CORRUPT unless these very bytes were sealed under this name. */
  open(name: string, sealed: Uint8Array): Buffer {
    try {
      const decipher = createDecipheriv("aes-256-gcm", this.#keyOf(Buffer.from(sealed.subarray(0, headBytes))), nonce, {
        authTagLength: tagBytes,
      });
      decipher.setAAD(Buffer.from(name)).setAuthTag(sealed.subarray(-tagBytes));
      const bytes = decipher.update(sealed.subarray(headBytes, -tagBytes));
      decipher.final();
      return bytes;
    } catch (cause) {
      throw new CfsError("CORRUPT", `${name} in the bucket is damaged`, { cause });
    }
  }

  #keyOf(head: Buffer): Buffer {
    const key = this.#keys[head.readUInt16LE(1)];
    if (head[0] !== version || key === undefined) throw new CfsError("CORRUPT", "the version or the key is unknown");
    return createHmac("sha256", key).update(head.subarray(saltAt)).digest();
  }
}
