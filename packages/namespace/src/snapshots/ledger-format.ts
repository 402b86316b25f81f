/**
 * The ledger of what snapshots hold (docs/adr/0119-no-walks.md). It counts by **lots**: a few
 * neighbouring records with their versions, or one shared segment. A lot is named by its first key.
 * Each record begins with its version, 1 (v = varint), and each list with its count.
 *
 *     v|2           head     | basis v … | cursor | the sum of all holdings |
 *     v|3|lot       holding  | totalBytes v | cut v, bytes v … | tenant v, bytes v … |
 *     v|4|lot       due      | number of changes v |
 *     v|5|cut4|lot  watch    | 1 |                     for each cut of the holding
 *     command                | kind 1 | the fields of the step |
 */
import { shardKeyCount } from "@cfs/core";
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readFlags } from "../format/command-parts.ts";
import { big4, big8, number4, ownerOfKey } from "../format/keys.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import type { KvKey } from "../kv/ordered-kv.ts";

export type Lot = KvKey;

export interface Holding {
  /** What the deletion of all snapshots would free. */
  totalBytes: number;
  /** What that of one alone would free. It has each cut whose end may change the holding. */
  readonly ownBytes: Map<number, number>;
  readonly bytesByTenant: Map<number, number>;
}

export interface LedgerHead {
  /** What else the holdings depend on. All lots become due when it changes. */
  readonly basis: readonly number[];
  /** The key at which the listing of all lots goes on; empty when it has ended. */
  readonly cursor: KvKey;
  readonly sum: Holding;
}

export interface LotCount {
  readonly lot: Lot;
  /** As it was before the count. The lot stays due if it differs now. */
  readonly changeCount: number;
  /** Null: it has no versions with data. */
  readonly holding: Holding | null;
}

export type LedgerStep =
  /** Removes the head and these records. A new ledger may begin only when none is left. */
  | { readonly kind: "clear"; readonly keys: readonly KvKey[] }
  | { readonly kind: "list"; readonly basis: readonly number[]; readonly cursor: KvKey; readonly due: readonly Lot[] }
  | { readonly kind: "count"; readonly counts: readonly LotCount[]; readonly due: readonly Lot[] }
  /** No lot watches this cut any more. */
  | { readonly kind: "forget"; readonly cut: number };

/** Only with `rulesWithFigures`. */
export interface ChangeLedger {
  readonly type: "changeLedger";
  readonly step: LedgerStep;
}

export const ledgerKeys = { head: "v\x02", holding: "v\x03", due: "v\x04", watch: "v\x05" } as const;

/** The positions are on disk: never changed. */
const stepKinds = ["clear", "list", "count", "forget"] as const;
const itemsMax = 1 << 20;
/** The first regions of 16 files are one lot, so that a small file adds few records. */
const [inodeSpan, headRegions, lotRegions] = [16 * shardKeyCount, 4, 16];

/** Of a region, of inline data or of an extended attribute. */
export function lotOf(key: KvKey): Lot {
  const [ino, index] = [ownerOfKey(key), key.startsWith("E") ? number4(key, 9) : 0];
  if (index < headRegions) return key.charAt(0) + big8(ino - (ino % inodeSpan));
  return key.slice(0, 9) + big4(index - ((index - headRegions) % lotRegions));
}

/** No key from this one on is in the lot. */
export function endOfLot(lot: Lot): KvKey {
  if (lot.length === 9) return lot.charAt(0) + big8(ownerOfKey(lot) + inodeSpan);
  return `${lot.slice(0, 9)}${big4(Math.min(2 ** 32, number4(lot, 9) + lotRegions) - 1)}\0`;
}

export function watchPrefix(cut: number): KvKey {
  return ledgerKeys.watch + big4(cut);
}

export function emptyHolding(): Holding {
  return { totalBytes: 0, ownBytes: new Map(), bytesByTenant: new Map() };
}

/** A cut stays in the sum with 0 bytes. False if the sum has become impossible. */
export function addHolding(sum: Holding, part: Holding, sign: 1 | -1 = 1): boolean {
  let isPossible = true;
  const add = (old: number, bytes: number): number => {
    const total = old + sign * bytes;
    isPossible &&= total >= 0 && Number.isSafeInteger(total);
    return total;
  };
  sum.totalBytes = add(sum.totalBytes, part.totalBytes);
  for (const [cut, bytes] of part.ownBytes) sum.ownBytes.set(cut, add(sum.ownBytes.get(cut) ?? 0, bytes));
  for (const [tenant, bytes] of part.bytesByTenant) {
    const total = add(sum.bytesByTenant.get(tenant) ?? 0, bytes);
    if (total === 0) sum.bytesByTenant.delete(tenant);
    else sum.bytesByTenant.set(tenant, total);
  }
  return isPossible;
}

const readNumber = (reader: ByteReader): number => reader.varint();
const readKeys = (reader: ByteReader): KvKey[] => readUpTo(reader, itemsMax, () => reader.latin1());
const readPairs = (reader: ByteReader): Map<number, number> =>
  new Map(readUpTo(reader, itemsMax, () => [reader.varint(), reader.varint()] as const));

function writeKeys(writer: ByteWriter, keys: readonly KvKey[]): void {
  writer.list(keys, (_, key) => writer.latin1(key));
}

function writeHolding(writer: ByteWriter, { totalBytes, ownBytes, bytesByTenant }: Holding): void {
  writer.varint(totalBytes);
  for (const pairs of [ownBytes, bytesByTenant]) writer.list([...pairs], (_, [id, bytes]) => writer.varint(id).varint(bytes));
}

function readHolding(reader: ByteReader): Holding {
  return { totalBytes: reader.varint(), ownBytes: readPairs(reader), bytesByTenant: readPairs(reader) };
}

export const holdingCodec: RecordCodec<Holding> = recordCodec("what snapshots hold of a lot", writeHolding, readHolding);
export const changeCountCodec: RecordCodec<number> = recordCodec("a count of changes", (writer, count) => writer.varint(count), readNumber);
export const ledgerHeadCodec: RecordCodec<LedgerHead> = recordCodec<LedgerHead>(
  "the ledger of snapshots",
  (writer, { basis, cursor, sum }) => writeHolding(writer.varints(basis).latin1(cursor), sum),
  (reader) => ({ basis: readUpTo(reader, itemsMax, readNumber), cursor: reader.latin1(), sum: readHolding(reader) }),
);

function writeCount(writer: ByteWriter, { lot, changeCount, holding }: LotCount): void {
  writer.latin1(lot).varint(changeCount);
  if (holding === null) writer.u8(0);
  else writeHolding(writer.u8(1), holding);
}

function readCount(reader: ByteReader): LotCount {
  return { lot: reader.latin1(), changeCount: reader.varint(), holding: readFlags(reader, 1) === 0 ? null : readHolding(reader) };
}

export function writeChangeLedger(writer: ByteWriter, { step }: ChangeLedger): void {
  writer.u8(stepKinds.indexOf(step.kind));
  switch (step.kind) {
    case "clear":
      return writeKeys(writer, step.keys);
    case "list":
      return writeKeys(writer.varints(step.basis).latin1(step.cursor), step.due);
    case "count":
      return writeKeys(writer.list(step.counts, writeCount), step.due);
    case "forget":
      return void writer.varint(step.cut);
  }
}

function readStep(reader: ByteReader): LedgerStep {
  const kind = stepKinds[reader.u8()] ?? corrupt("a change of the ledger of snapshots is of unknown kind");
  switch (kind) {
    case "clear":
      return { kind, keys: readKeys(reader) };
    case "list":
      return { kind, basis: readUpTo(reader, itemsMax, readNumber), cursor: reader.latin1(), due: readKeys(reader) };
    case "count":
      return { kind, counts: readUpTo(reader, itemsMax, readCount), due: readKeys(reader) };
    case "forget":
      return { kind, cut: reader.varint() };
  }
}

export function readChangeLedger(reader: ByteReader): ChangeLedger {
  return { type: "changeLedger", step: readStep(reader) };
}
