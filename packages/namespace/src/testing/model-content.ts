/**
 * Naive content: a Map from offset to a symbol for every byte that a file holds. The oracle of
 * extents.
 *
 * A symbol names a byte by where it was first written ("r3:17" is byte 17 of record 3), or by its value when it came inline ("v65").
 * "v0", reserved and missing bytes all read as zero. What payloads of the log and chunks hold is kept beside, so that any extent can be
 * turned back into symbols.
 */
import type { ExtentSource } from "../state/records.ts";

export const reservedSymbol = "reserved";
export type Symbols = readonly string[];

export class ModelFile {
  sizeBytes = 0;
  readonly bytes: Map<number, string> = new Map();

  clone(): ModelFile {
    const copy = new ModelFile();
    copy.sizeBytes = this.sizeBytes;
    for (const [offset, symbol] of this.bytes) copy.bytes.set(offset, symbol);
    return copy;
  }

  write(offset: number, symbols: Symbols): void {
    symbols.forEach((symbol, index) => this.bytes.set(offset + index, symbol));
    this.sizeBytes = Math.max(this.sizeBytes, offset + symbols.length);
  }

  truncate(sizeBytes: number): void {
    for (const offset of this.bytes.keys()) if (offset >= sizeBytes) this.bytes.delete(offset);
    this.sizeBytes = sizeBytes;
  }

  allocate(action: string, keepSize: boolean, offset: number, length: number): void {
    for (let at = offset; at < offset + length && action !== "reserve"; at++) this.bytes.delete(at);
    // Every block of 4096 bytes that the range touches is reserved whole.
    for (let at = offset - (offset % 4096); action !== "punch" && (at < offset + length || at % 4096 !== 0); at++)
      if (!this.bytes.has(at)) this.bytes.set(at, reservedSymbol);
    if (!keepSize) this.sizeBytes = Math.max(this.sizeBytes, offset + length);
  }

  copyFrom(source: ModelFile, sourceOffset: number, targetOffset: number, length: number): void {
    const copied = Math.min(length, source.sizeBytes - sourceOffset);
    if (copied <= 0) return;
    const symbols = Array.from({ length: copied }, (_, index) => source.bytes.get(sourceOffset + index));
    symbols.forEach((symbol, index) => {
      if (symbol === undefined || symbol === reservedSymbol) this.bytes.delete(targetOffset + index);
      else this.bytes.set(targetOffset + index, symbol);
    });
    this.sizeBytes = Math.max(this.sizeBytes, targetOffset + copied);
  }

  /** Offsets of the bytes that were written, in order. */
  dataOffsets(): number[] {
    const offsets: number[] = [];
    this.bytes.forEach((symbol, offset) => {
      if (symbol !== reservedSymbol && offset < this.sizeBytes) offsets.push(offset);
    });
    return offsets.toSorted((a, b) => a - b);
  }

  /** Bytes that do not read as zero. */
  visible(): Map<number, string> {
    const written = this.dataOffsets().map((offset) => [offset, this.bytes.get(offset) as string] as const);
    return new Map(written.filter(([, symbol]) => symbol !== "v0"));
  }
}

/** What was stored where. */
export class Shelf {
  readonly #payloads: Map<number, Symbols> = new Map();
  readonly #chunks: Map<string, Symbols> = new Map();

  putPayload(entryIndex: number, symbols: Symbols): void {
    this.#payloads.set(entryIndex, symbols);
  }

  putChunk(segment: number, chunkIndex: number, symbols: Symbols): void {
    this.#chunks.set(`${segment}/${chunkIndex}`, symbols);
  }

  /** The bytes of an extent; "?" for what was never stored. */
  symbols(source: ExtentSource, lengthBytes: number): string[] {
    if (source.kind === "reserved") return Array.from({ length: lengthBytes }, () => reservedSymbol);
    const stored =
      source.kind === "log" ? this.#payloads.get(source.entryIndex) : this.#chunks.get(`${source.segment}/${source.chunkIndex}`);
    const from = source.kind === "log" ? source.payloadOffsetBytes : source.rawOffsetBytes;
    return Array.from({ length: lengthBytes }, (_, index) => stored?.[from + index] ?? "?");
  }
}
