/**
 * What the deletion of snapshots would free of chunks that several files use, as after a clone or a
 * restore. It gets the extents of all versions, and a chunk knows the sum of all its extents. So
 * the rest of that sum belongs to live files.
 *
 * Invariants: a byte counts once, and what live files use of a chunk is taken off. Memory is
 * bounded: at the limit only a sample of the chunks stays, and the sums are estimates.
 */
import type { ChunkRecord, ExtentSource } from "@cfs/namespace";

type ChunkSource = Extract<ExtentSource, { readonly kind: "chunk" }>;

/** Bytes of a chunk. `cut` is the only one that reads them, or `several`. */
interface Span {
  readonly begin: number;
  readonly end: number;
  readonly cut: number;
}

interface Chunk {
  readonly source: ChunkSource;
  versionBytes: number;
  /** Sorted, and without overlap. */
  spans: readonly Span[];
}

export const several = 0;

function withSpan(spans: readonly Span[], added: Span): Span[] {
  const all: Span[] = [];
  const put = (begin: number, end: number, cut: number): void => {
    const last = all.at(-1);
    if (begin >= end) return;
    if (last?.end === begin && last.cut === cut) all[all.length - 1] = { ...last, end };
    else all.push({ begin, end, cut });
  };
  let at = added.begin;
  for (const { begin, end, cut } of spans) {
    put(at, Math.min(begin, added.end), added.cut);
    put(begin, Math.min(end, added.begin), cut);
    put(Math.max(begin, added.begin), Math.min(end, added.end), cut === added.cut ? cut : several);
    put(Math.max(begin, added.end), end, cut);
    at = Math.max(at, end);
  }
  put(at, added.end, added.cut);
  return all;
}

function hashOf({ segment, chunkIndex }: ChunkSource): number {
  const mix = (word: number): number => Math.imul(word ^ (word >>> 15), 0x9e37_79b1);
  return mix(mix(mix(segment ^ mix(segment / 2 ** 32)) + chunkIndex)) >>> 0;
}

export class SharedChunks {
  readonly #chunks = new Map<string, Chunk>();
  readonly #spansMax: number;
  #spanCount = 0;
  /** Each chunk that is kept stands for so many. */
  #weight = 1;

  constructor(spansMax = 65_536) {
    this.#spansMax = spansMax;
  }

  #isSampled(source: ChunkSource): boolean {
    return hashOf(source) < 2 ** 32 / this.#weight;
  }

  /** An extent of a version. */
  add(source: ChunkSource, lengthBytes: number, cut: number): void {
    if (!this.#isSampled(source)) return;
    const key = `${source.segment} ${source.chunkIndex}`;
    const chunk = this.#chunks.get(key) ?? { source, versionBytes: 0, spans: [] };
    const spans = withSpan(chunk.spans, { begin: source.rawOffsetBytes, end: source.rawOffsetBytes + lengthBytes, cut });
    this.#spanCount += spans.length - chunk.spans.length;
    this.#chunks.set(key, { source, versionBytes: chunk.versionBytes + lengthBytes, spans });
    if (this.#spanCount > this.#spansMax) this.#thin();
  }

  #thin(): void {
    this.#weight *= 2;
    for (const [key, { source, spans }] of this.#chunks) {
      if (this.#isSampled(source)) continue;
      this.#chunks.delete(key);
      this.#spanCount -= spans.length;
    }
  }

  /** For each chunk: what the deletion of all snapshots frees, and by cut that of one alone. */
  *freed(
    recordOf: (source: ChunkSource) => Pick<ChunkRecord, "extentBytes"> | undefined,
  ): Generator<{ totalBytes: number; ownBytes: [cut: number, bytes: number][] }> {
    for (const { source, versionBytes, spans } of this.#chunks.values()) {
      const liveBytes = Math.max(0, (recordOf(source)?.extentBytes ?? 0) - versionBytes);
      const freedOf = (some: readonly Span[]): number =>
        this.#weight *
        Math.max(
          0,
          some.reduce((sum, { begin, end }) => sum + end - begin, -liveBytes),
        );
      const byCut = [...Map.groupBy(spans, ({ cut }) => cut)].filter(([cut]) => cut !== several);
      yield { totalBytes: freedOf(spans), ownBytes: byCut.map(([cut, own]) => [cut, freedOf(own)]) };
    }
  }
}
