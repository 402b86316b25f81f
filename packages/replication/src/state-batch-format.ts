/**
 * The records that a span of committed entries has changed, as a leader sends them.
 *
 *     | key, length first | 0 deleted, or 1 | value, length first | …
 *
 * Invariant: malformed input is CORRUPT. Decoded values are views of the input.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { KvWrite } from "@cfs/namespace";

/** Turns the state at `afterIndex` into that at `index`. */
export interface StateBatch {
  readonly afterIndex: number;
  readonly index: number;
  readonly bytes: Uint8Array;
}

/** It fits one frame. */
const batchBytesMax = 2 << 20;
const lengthsBytesMax = 8;

/** Null when they are too large to send. */
export function encodeWrites(writes: readonly KvWrite[]): Uint8Array | null {
  const sizeBytes = writes.reduce((sum, { key, value }) => sum + lengthsBytesMax + key.length + (value?.length ?? 0), 0);
  if (sizeBytes > batchBytesMax) return null;
  const writer = new ByteWriter(sizeBytes + 64);
  for (const { key, value } of writes) {
    writer.latin1(key).u8(value === null ? 0 : 1);
    if (value !== null) writer.bytes(value);
  }
  return writer.lend();
}

export function decodeWrites(bytes: Uint8Array): KvWrite[] {
  const reader = new ByteReader(bytes, "batch of a state");
  const writes: KvWrite[] = [];
  while (reader.remaining > 0) {
    const key = reader.latin1();
    const form = reader.u8();
    if (form > 1) throw new CfsError("CORRUPT", `a batch of a state has a record of form ${form}`);
    writes.push({ key, value: form === 0 ? null : reader.bytes() });
  }
  return writes;
}
