/**
 * What the collector keeps in the bucket. Blobs have random names, so the starts of these names
 * divide them into even slices. A slice that grows splits into 16.
 *
 *     clusters/ID/slices           the slices, and how far the patrol has come
 *     clusters/ID/garbage[.START]  the quarantine of a slice; that of the streams ends in .meta
 *
 * Invariant: the loss of any of these objects only makes a quarantine begin again.
 */
import { inParallel } from "@cfs/core";
import { blobKey } from "../bucket/blob.ts";
import type { Bucket } from "../bucket/bucket.ts";
import type { Condemned } from "../bucket/garbage.ts";
import { nullIfDamaged } from "../ownership.ts";
import { prefixFinder } from "./blob-uses.ts";

export interface Slice {
  readonly prefix: string;
  /** As the patrol has found them last. */
  blobCount: number;
  lostCount: number;
  lostBytes: number;
  garbageBytes: number;
  /** Nothing in its quarantine is earlier. Null if that is empty. */
  first: Pick<Condemned, "timeMs" | "setNumber"> | null;
}

interface Book {
  /** That of the head. Another cluster may use what this one had condemned before a take-back. */
  readonly foreignSet: number;
  /** The next one for the patrol is the first. */
  readonly slices: Slice[];
  readonly streams: Slice;
  /** The share of all blobs that the patrol visits without a pause. */
  hurriedShare: number;
}

export function garbageKey(clusterId: string, prefix = ""): string {
  return `clusters/${clusterId}/garbage${prefix === "" ? "" : `.${prefix}`}`;
}

export function ledgerKey(clusterId: string): string {
  return `clusters/${clusterId}/slices`;
}

function newSlice(prefix: string, blobCount = 0): Slice {
  return { prefix, blobCount, lostCount: 0, lostBytes: 0, garbageBytes: 0, first: null };
}

export class Ledger {
  readonly book: Book;
  readonly #bucket: Bucket;
  readonly #clusterId: string;
  #stored: string;

  private constructor(bucket: Bucket, clusterId: string, book: Book) {
    this.#bucket = bucket;
    this.#clusterId = clusterId;
    this.book = book;
    this.#stored = JSON.stringify(book);
  }

  static async open(bucket: Bucket, clusterId: string, foreignSet: number): Promise<Ledger> {
    const stored = await bucket.getJson<Book>(ledgerKey(clusterId)).catch(nullIfDamaged);
    // Earlier releases have one quarantine, under the key of this slice.
    const all = { ...newSlice(""), first: { timeMs: 0, setNumber: 0 } };
    const fresh = { foreignSet, slices: [all], streams: newSlice("meta"), hurriedShare: Number(foreignSet > 0) };
    return new Ledger(bucket, clusterId, stored?.foreignSet === foreignSet ? stored : fresh);
  }

  async save(): Promise<void> {
    const text = JSON.stringify(this.book);
    if (text !== this.#stored) await this.#bucket.putJson(ledgerKey(this.#clusterId), this.book);
    this.#stored = text;
  }

  /** By unit. */
  async quarantineOf({ prefix, first }: Slice): Promise<Map<string, Condemned>> {
    const list = first && (await this.#bucket.getJson<Condemned[]>(garbageKey(this.#clusterId, prefix)).catch(nullIfDamaged));
    const start = prefix === "meta" ? "meta/" : blobKey(prefix);
    return new Map(list?.filter(({ unit }) => unit.startsWith(start)).map((one) => [one.unit, one]));
  }

  async change(slice: Slice, edit: (quarantine: Map<string, Condemned>) => unknown): Promise<void> {
    const quarantine = await this.quarantineOf(slice);
    const before = JSON.stringify([...quarantine.values()]);
    await edit(quarantine);
    const list = [...quarantine.values()];
    if (JSON.stringify(list) !== before) await this.#bucket.putJson(garbageKey(this.#clusterId, slice.prefix), list);
    const least = (name: "timeMs" | "setNumber"): number => list.reduce((min, one) => Math.min(min, one[name]), Infinity);
    slice.garbageBytes = list.reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0);
    slice.first = list.length === 0 ? null : { timeMs: least("timeMs"), setNumber: least("setNumber") };
  }

  /** A blob that is in quarantine already begins it again. */
  async add(condemned: readonly Condemned[], slices: readonly Slice[] = this.book.slices): Promise<void> {
    const prefixOf = prefixFinder(slices.map(({ prefix }) => blobKey(prefix)));
    const groups = Map.groupBy(condemned, ({ unit }) => prefixOf(unit));
    await inParallel(
      slices.filter(({ prefix }) => groups.has(blobKey(prefix))),
      8,
      (slice) => this.change(slice, (quarantine) => groups.get(blobKey(slice.prefix))?.forEach((one) => quarantine.set(one.unit, one))),
    );
  }

  /** The parts take its place. It has at least `blobCount` blobs. */
  async split(slice: Slice, blobCount: number): Promise<void> {
    const { slices } = this.book;
    const parts = Array.from({ length: 16 }, (_, digit) => newSlice(slice.prefix + digit.toString(16), Math.ceil(blobCount / 16)));
    await this.add([...(await this.quarantineOf(slice)).values()], parts);
    // A warning stays until the patrol has seen all parts.
    Object.assign(parts[15] as Slice, { lostBytes: slice.lostBytes });
    slices.splice(slices.indexOf(slice), 1, ...parts);
    await this.save();
    await this.change(slice, (quarantine) => quarantine.clear());
  }
}
