/**
 * Each batch of a store with several copies leaves a note of what it has changed. A crash leaves
 * copies one batch apart at most, so a start repeats that batch from the freshest copy.
 *
 *     | 0xff, 32 times | "last" |  →  | batchNumber v | writer | writer before | form u8 | keys |
 *
 * Strings have their length first. Form 0 has noted-keys.ts, and form 1 the two ends of a range.
 *
 * Invariant: a batch is repeated only on the state from which it was made. Copies that have run
 * apart can have equal numbers, so each opening of the store writes under a random name.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { KvKey, KvWrite } from "@cfs/namespace";

import type { Engine, MirroredKvParts } from "./kv-options.ts";
import { decodeKeys, encodeKeys } from "./noted-keys.ts";
import { encodeBatch, keyEnd } from "./rocks-engine.ts";
import type { Marker, StoredBatch } from "./rocks-engine.ts";

export type Changed = readonly KvWrite[] | { readonly begin: KvKey; readonly end: KvKey };

export const noteKey: KvKey = `${keyEnd}last`;
const forms = { keys: 0, range: 1 } as const;
/** More than any batch writes into its ranges. */
const rangeBytesMax = 32 << 20;
/** Longer than the rest of any key that has a stem. */
const stemEnd: KvKey = "\xff".repeat(1024);

/** Null unless the copy has a readable note of this very batch. */
function readNote(copy: Pick<Engine, "get">, batchNumber: number): { writer: string; before: string; rest: ByteReader } | null {
  try {
    const bytes = copy.get(noteKey);
    const rest = bytes && new ByteReader(bytes, "the note of the last batch");
    return rest?.varint() === batchNumber ? { writer: rest.latin1(), before: rest.latin1(), rest } : null;
  } catch (reason) {
    if (reason instanceof CfsError) return null;
    throw reason;
  }
}

/** Who has written this batch of the copy. Null: no note says it. */
export function writerOf(copy: Pick<Engine, "get">, batchNumber: number): string | null {
  return readNote(copy, batchNumber)?.writer ?? null;
}

export class BatchNotes {
  readonly #store: Pick<Engine, "get">;
  readonly #mayNote: (store: Pick<Engine, "get">) => boolean;
  readonly #stemLengthOf: ((key: KvKey) => number) | undefined;
  readonly #name: string;
  readonly #writer: ByteWriter = new ByteWriter();
  #lastNumber: number | null = null;

  constructor(store: Pick<Engine, "get">, { random, isAllowed, stemLengthOf }: NonNullable<MirroredKvParts["notes"]>) {
    this.#store = store;
    this.#mayNote = isAllowed;
    this.#stemLengthOf = stemLengthOf;
    this.#name = String.fromCharCode(...random.bytes(new Uint8Array(8)));
  }

  /** What is to be written with the batch. */
  of(batchNumber: number, changed: Changed): StoredBatch {
    if (this.#lastNumber === null && !this.#mayNote(this.#store)) return [];
    const before = this.#lastNumber === batchNumber - 1 ? this.#name : (readNote(this.#store, batchNumber - 1)?.writer ?? "");
    const writer = this.#writer.begin().varint(batchNumber).latin1(this.#name).latin1(before);
    this.#lastNumber = batchNumber;
    writer.u8("begin" in changed ? forms.range : forms.keys);
    if ("begin" in changed) writer.latin1(changed.begin).latin1(changed.end);
    else writer.raw(encodeKeys(changed, this.#stemLengthOf));
    return encodeBatch([{ key: noteKey, value: writer.lend() }]);
  }
}

/** Brings `target` to the batch of `source` with one write. False: it lacks more than that one. */
export async function repeatLastBatch(source: Pick<Engine, "get" | "page">, marker: Marker, target: Engine): Promise<boolean> {
  const [own, note] = [target.marker(), readNote(source, marker.batchNumber)];
  if (own?.isComplete !== true || own.batchNumber !== marker.batchNumber - 1) return false;
  if (note === null || readNote(target, own.batchNumber)?.writer !== note.before) return false;
  const [{ rest }, keys, lists] = [note, [noteKey], [] as Buffer[]];
  const ranges = rest.u8() === forms.range ? [{ begin: rest.latin1(), end: rest.latin1() }] : [];
  for (const { key, isStem } of ranges.length === 0 ? decodeKeys(rest.raw(rest.remaining)) : []) {
    if (isStem) ranges.push({ begin: key, end: key + stemEnd });
    else keys.push(key);
  }
  let bytesMax = rangeBytesMax;
  for (const range of ranges) {
    const pages = [await target.page({ ...range, bytesMax, form: "deletes" }), await source.page({ ...range, bytesMax, form: "writes" })];
    for (const { bytes, next } of pages) {
      if (next !== null || (bytesMax -= bytes.length) <= 0) return false;
      lists.push(bytes);
    }
  }
  await target.write([...lists, ...encodeBatch(keys.map((key) => ({ key, value: source.get(key) })))], marker);
  return true;
}
