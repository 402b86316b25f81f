/**
 * The keys of a batch in a few bytes each. In full they would be a third of what a small file
 * writes. A **stem** is the beginning of a key, and stands for all keys that begin with it.
 *
 *     deflated: | 2 × length + is a stem, u16 | each byte minus that of the key before | …
 *
 * Keys of one kind follow each other in equal steps, so their differences repeat.
 */
import { deflateRawSync, inflateRawSync } from "node:zlib";
import { assert, CfsError } from "@cfs/core";
import type { KvKey, KvWrite } from "@cfs/namespace";

export interface NotedKey {
  readonly key: KvKey;
  readonly isStem: boolean;
}

/** Far more than the keys of a batch. */
const plainBytesMax = 64 << 20;
/** Small tables, because most batches have a few keys. */
const deflation = { level: 1, windowBits: 10, memLevel: 4, chunkSize: 2048 };

export function encodeKeys(writes: readonly Pick<KvWrite, "key">[], stemLengthOf?: (key: KvKey) => number): Buffer {
  const plain = Buffer.allocUnsafe(writes.reduce((sum, { key }) => sum + 2 + key.length, 0));
  let [end, last, lastLength] = [0, "", 0];
  for (const { key } of writes) {
    const length = Math.min(key.length, stemLengthOf?.(key) ?? key.length);
    assert(length < 1 << 15, "a key has less than 32 KiB");
    end = plain.writeUInt16LE(2 * length + Number(length < key.length), end);
    for (let at = 0; at < length; at++) plain[end++] = key.charCodeAt(at) - (at < lastLength ? last.charCodeAt(at) : 0);
    last = key;
    lastLength = length;
  }
  return deflateRawSync(plain.subarray(0, end), deflation);
}

/** Throws CORRUPT. */
export function decodeKeys(bytes: Uint8Array): NotedKey[] {
  try {
    const [plain, keys] = [inflateRawSync(bytes, { maxOutputLength: plainBytesMax }), [] as NotedKey[]];
    for (let begin = 0, last = ""; begin < plain.length; begin += 2 + last.length) {
      const head = plain.readUInt16LE(begin);
      const key = Buffer.alloc(head >> 1);
      for (let at = 0; at < key.length; at++) key[at] = plain.readUInt8(begin + 2 + at) + (at < last.length ? last.charCodeAt(at) : 0);
      last = key.toString("latin1");
      keys.push({ key: last, isStem: head % 2 === 1 });
    }
    return keys;
  } catch (cause) {
    throw new CfsError("CORRUPT", "the keys in the note of the last batch cannot be read", { cause });
  }
}
