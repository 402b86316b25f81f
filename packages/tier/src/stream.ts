/**
 * A stream of metadata: a snapshot of the shards of one node, and then the records that changed.
 * It lies in numbered parts, each compressed and sealed. A later record replaces an earlier one.
 *
 *     part   | shard v | key | isPresent 1 | value | …          v = varint; lengths come first
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { KvKey, KvWrite } from "@cfs/namespace";
import type { Bucket } from "./bucket.ts";
import type { StreamEnd } from "./catalog.ts";
import { randomHex } from "./keyring.ts";

export interface ShardRecord extends KvWrite {
  readonly shard: number;
}

const partBytes = 4 << 20;

export function partKey(stream: string, part: number): string {
  return `meta/${stream}/${part}`;
}

/** After a failure the stream must not be used any more: its next part may exist. */
export class StreamWriter {
  readonly #bucket: Bucket;
  readonly #records = new ByteWriter();
  end: StreamEnd;

  constructor(bucket: Bucket) {
    this.#bucket = bucket;
    this.end = { id: randomHex(bucket.random, 16), partCount: 0, sizeBytes: 0 };
  }

  get isFull(): boolean {
    return this.#records.length >= partBytes;
  }

  add(shard: number, key: KvKey, value: Uint8Array | null): void {
    this.#records
      .varint(shard)
      .latin1(key)
      .u8(Number(value !== null));
    if (value !== null) this.#records.bytes(value);
  }

  /** Uploads a part, and returns its size. */
  async flush(): Promise<number> {
    if (this.#records.length === 0) return 0;
    const { id, partCount, sizeBytes } = this.end;
    const bytes = await this.#bucket.putSealed(partKey(id, partCount), this.#records.take());
    this.end = { id, partCount: partCount + 1, sizeBytes: sizeBytes + bytes };
    return bytes;
  }
}

/** The records are decoded as the caller takes them. */
export async function readPart(bucket: Bucket, key: string): Promise<Iterable<ShardRecord>> {
  const bytes = await bucket.getSealed(key);
  if (bytes === null) throw new CfsError("CORRUPT", `${key} is missing in the bucket`);
  return recordsOf(new ByteReader(bytes, key));
}

function* recordsOf(reader: ByteReader): Generator<ShardRecord> {
  while (reader.remaining > 0) yield { shard: reader.varint(), key: reader.latin1(), value: reader.u8() === 1 ? reader.bytes() : null };
}
