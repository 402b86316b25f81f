/**
 * Each batch of a store with several copies leaves a note of what it has changed. A crash leaves
 * copies one batch apart at most, so a start repeats that batch from the freshest copy.
 *
 *     | 0xff, 32 times | "last" |  →  | batchNumber v | writer | writer before | form u8 | key … |
 *
 * Strings have their length first. Form 0 lists the keys, and form 1 the two ends of a range.
 *
 * Invariant: a batch is repeated only on the state from which it was made. Copies that have run
 * apart can have equal numbers, so each opening of the store writes under a random name.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { KvKey, KvWrite } from "@cfs/namespace";

import type { Engine, MirroredKvParts } from "./kv-options.ts";
import { encodeBatch, keyEnd } from "./rocks-engine.ts";
import type { Marker, StoredBatch } from "./rocks-engine.ts";

export type Changed = readonly KvWrite[] | { readonly begin: KvKey; readonly end: KvKey };

export const noteKey: KvKey = `${keyEnd}last`;
const forms = { keys: 0, range: 1 } as const;
/** More than any batch writes into its range. */
const rangeBytesMax = 16 << 20;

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

export class BatchNotes {
  readonly #store: Pick<Engine, "get">;
  readonly #mayNote: (store: Pick<Engine, "get">) => boolean;
  readonly #name: string;
  readonly #writer: ByteWriter = new ByteWriter();
  #lastNumber: number | null = null;

  constructor(store: Pick<Engine, "get">, { random, isAllowed }: NonNullable<MirroredKvParts["notes"]>) {
    this.#store = store;
    this.#mayNote = isAllowed;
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
    else for (const { key } of changed) writer.latin1(key);
    return encodeBatch([{ key: noteKey, value: writer.lend() }]);
  }
}

/** Brings `target` to the batch of `source` with one write. False: it lacks more than that one. */
export async function repeatLastBatch(source: Engine, marker: Marker, target: Engine): Promise<boolean> {
  const [own, note] = [target.marker(), readNote(source, marker.batchNumber)];
  if (own?.isComplete !== true || own.batchNumber !== marker.batchNumber - 1) return false;
  if (note === null || readNote(target, own.batchNumber)?.writer !== note.before) return false;
  const [{ rest }, keys, lists] = [note, [noteKey], [] as Buffer[]];
  if (rest.u8() === forms.range) {
    const range = { begin: rest.latin1(), end: rest.latin1(), bytesMax: rangeBytesMax };
    const pages = [await target.page({ ...range, form: "deletes" }), await source.page({ ...range, form: "writes" })];
    if (pages.some(({ next }) => next !== null)) return false;
    lists.push(...pages.map(({ bytes }) => bytes));
  }
  while (rest.remaining > 0) keys.push(rest.latin1());
  await target.write([...lists, ...encodeBatch(keys.map((key) => ({ key, value: source.get(key) })))], marker);
  return true;
}
