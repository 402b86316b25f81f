/**
 * The records and the command of a screening (v = varint; bytes and keys have their length first).
 *
 *     head       | version 1 | id v | isFrozen 1 | progress |
 *     old value  | 0 |  for a record that did not exist, or  | 1 | its value |
 *     their size | version 1 | bytes v |
 *     command    | 0 | id v | progress |               begin
 *                | 1 | id v | isFrozen 1 | progress |  note
 *                | 2 | id v |                          end
 *                | 3 | id v | count v | key … |        drop
 *
 * The rules never look into the progress, so a release may change it (screening-progress.ts).
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { readFlag } from "../transaction/transaction-format.ts";

export interface ScreeningHead {
  /** The same in all shards, and never used again. */
  readonly id: number;
  readonly isFrozen: boolean;
  readonly progress: Uint8Array;
}

export interface ChangeScreening {
  readonly type: "changeScreening";
  readonly change:
    | { readonly kind: "begin"; readonly id: number; readonly progress: Uint8Array }
    | ({ readonly kind: "note" } & ScreeningHead)
    | { readonly kind: "end"; readonly id: number }
    /** Old values of a shard that is not frozen. No keys: there are no more. */
    | { readonly kind: "drop"; readonly id: number; readonly keys: readonly KvKey[] };
}

export const droppedKeysMax: number = 512;
const kinds = ["begin", "note", "end", "drop"] as const;

export const headCodec: RecordCodec<ScreeningHead> = recordCodec<ScreeningHead>(
  "the head of a screening",
  (writer, { id, isFrozen, progress }) => writer.varint(id).u8(Number(isFrozen)).bytes(progress),
  (reader) => ({ id: reader.varint(), isFrozen: readFlag(reader), progress: new Uint8Array(reader.bytes()) }),
);

export const oldBytesCodec: RecordCodec<number> = recordCodec<number>(
  "the size of the old values",
  (writer, bytes) => writer.varint(bytes),
  (reader) => reader.varint(),
);

export function encodeOldValue(value: Uint8Array | null): Uint8Array {
  return value === null ? Uint8Array.of(0) : Buffer.concat([Uint8Array.of(1), value]);
}

export function decodeOldValue(bytes: Uint8Array): Uint8Array | null {
  return bytes[0] === 1 ? bytes.subarray(1) : null;
}

export function writeChangeScreening(writer: ByteWriter, { change }: ChangeScreening): void {
  writer.u8(kinds.indexOf(change.kind)).varint(change.id);
  if (change.kind === "note") writer.u8(Number(change.isFrozen));
  if (change.kind === "drop") writer.list(change.keys, (_, key) => writer.latin1(key));
  else if (change.kind !== "end") writer.bytes(change.progress);
}

function readChange(reader: ByteReader): ChangeScreening["change"] {
  const kind = kinds[reader.u8()] ?? corrupt("a change of a screening is of unknown kind");
  const id = reader.varint();
  switch (kind) {
    case "begin":
      return { kind, id, progress: new Uint8Array(reader.bytes()) };
    case "note":
      return { kind, id, isFrozen: readFlag(reader), progress: new Uint8Array(reader.bytes()) };
    case "end":
      return { kind, id };
    case "drop":
      return { kind, id, keys: readUpTo(reader, droppedKeysMax, () => reader.latin1()) };
  }
}

export function readChangeScreening(reader: ByteReader): ChangeScreening {
  return { type: "changeScreening", change: readChange(reader) };
}
