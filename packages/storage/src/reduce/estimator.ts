/**
 * Estimates what dedupe, zstd and deltas would leave of some files, with the chunks and the packer
 * of a server.
 *
 * Invariant: memory has a limit. Above it, the content of a chunk decides whether it is in a
 * sample, so that all its copies are in it too.
 */
import { inlineBytesMax } from "@cfs/namespace";
import { segmentPiecesMax, segmentRawBytesMax } from "@cfs/native";
import type { SurveyedChunk } from "@cfs/native";
import { NativePacker } from "../segment/native-packer.ts";
import { familiesOf, loadsOf } from "./families.ts";
import type { Sketched } from "./families.ts";
import { addChunk, plainSizes, savingsOf } from "./savings.ts";
import type { Savings } from "./savings.ts";

export interface EstimatorLimits {
  readonly hashesMax: number;
  readonly sampleBytesMax: number;
}

/** Keeps the items whose lot is below `share`, and lowers that when they weigh too much. */
class Sample<Item> {
  readonly entries = new Map<string, { readonly lot: number; readonly weight: number; readonly item: Item }>();
  share = 1;
  #spareWeight: number;

  constructor(weightMax: number) {
    this.#spareWeight = weightMax;
  }

  add(key: string, word: number, weight: number, make: () => Item): void {
    const lot = (Math.imul(word, 0x9e37_79b1) >>> 0) / 2 ** 32;
    if (lot >= this.share || this.entries.has(key)) return;
    this.entries.set(key, { lot, weight, item: make() });
    for (this.#spareWeight -= weight; this.#spareWeight < 0;) {
      this.share *= 0.75;
      for (const [other, entry] of this.entries)
        if (entry.lot >= this.share && this.entries.delete(other)) this.#spareWeight += entry.weight;
    }
  }

  get items(): Item[] {
    return Array.from(this.entries.values(), ({ item }) => item);
  }
}

export class Estimator {
  readonly #packer = new NativePacker(
    { takeOrWait: async (bytes) => Buffer.allocUnsafeSlow(bytes), give: () => undefined },
    "0".repeat(32),
  );
  readonly #lengths: Sample<number>;
  readonly #contents: Sample<Sketched & { readonly bytes: Uint8Array }>;
  #inlineBytes = 0;
  #chunkedBytes = 0;

  constructor({ hashesMax = 1 << 18, sampleBytesMax = 128 << 20 }: Partial<EstimatorLimits> = {}) {
    this.#lengths = new Sample(hashesMax);
    this.#contents = new Sample(sampleBytesMax);
  }

  async addFile(blocks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
    let [rest, sizeBytes] = [Buffer.alloc(0), 0];
    let last: SurveyedChunk | undefined;
    for await (const block of blocks) {
      const bytes = Buffer.concat([rest, block]);
      const chunks = await this.#packer.survey(bytes, { isSketched: true });
      // The end of the block has cut this one, and not its content.
      last = chunks.pop();
      for (const chunk of chunks) this.#add(chunk, bytes.subarray(chunk.offsetBytes, chunk.offsetBytes + chunk.lengthBytes));
      rest = bytes.subarray(last?.offsetBytes);
      sizeBytes += block.length;
    }
    if (sizeBytes <= inlineBytesMax) this.#inlineBytes += sizeBytes;
    else if (last !== undefined) this.#add(last, rest);
  }

  #add({ hash, sketch, lengthBytes }: SurveyedChunk, bytes: Uint8Array): void {
    const name = Buffer.from(hash);
    const [key, word] = [name.toString("latin1", 0, 12), name.readUInt32LE(12)];
    this.#chunkedBytes += lengthBytes;
    this.#lengths.add(key, word, 1, () => lengthBytes);
    // Similar chunks mostly get the same lot, so the sample has their deltas.
    this.#contents.add(key, sketch[0] || word, lengthBytes, () => ({ sketch, lengthBytes, bytes: new Uint8Array(bytes) }));
  }

  get isSampled(): boolean {
    return this.#contents.share < 1 || this.#lengths.share < 1;
  }

  /** Compresses the sample. */
  async finish(onProgress?: (doneBytes: number, totalBytes: number) => void): Promise<Savings> {
    const [sample, packed] = [this.#contents.items.reverse(), plainSizes(0)];
    const totalBytes = sample.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
    for (const load of loadsOf(familiesOf(sample), { bytesMax: segmentRawBytesMax, countMax: segmentPiecesMax })) {
      const segment = await this.#packer.tryCold(load.map(({ bytes }) => bytes));
      for (const chunk of segment.chunks) addChunk(packed, segment, chunk, chunk.rawBytes);
      onProgress?.(packed.logicalBytes, totalBytes);
    }
    const uniqueBytes = Math.min(this.#chunkedBytes, this.#lengths.items.reduce((sum, bytes) => sum + bytes, 0) / this.#lengths.share);
    const scaled = (bytes: number): number => this.#inlineBytes + uniqueBytes * (totalBytes === 0 ? 1 : bytes / totalBytes);
    return savingsOf({
      logicalBytes: this.#inlineBytes + this.#chunkedBytes,
      uniqueBytes: this.#inlineBytes + uniqueBytes,
      compressedBytes: scaled(packed.compressedBytes),
      storedBytes: scaled(packed.storedBytes),
    });
  }
}
