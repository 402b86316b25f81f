/**
 * Segments of one shard that are recompressed together, so that their similar chunks meet. It reads
 * them twice: for their sketches, and then in the order of families. Between them it keeps no data.
 *
 * Invariant: all data moves through the compactor. So a write or a crash costs only the work.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Logger, SegmentId } from "@cfs/core";
import { hasOrigin, isCached } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Sketch } from "@cfs/native";
import { familiesOf, isCold, loadsOf } from "@cfs/storage";
import type { SegmentPacker } from "@cfs/storage";
import type { Rates } from "../../io/rates.ts";
import { byChunk } from "../../upkeep/reclaim/compactor.ts";
import { joinReferences, planPieces, referencesWithin } from "../../upkeep/reclaim/moves.ts";
import type { ChunkSource, MovedPiece, Reference } from "../../upkeep/reclaim/moves.ts";
import { needsAwayNode } from "../../upkeep/reclaim/rewriting.ts";
import type { Rewriting } from "../../upkeep/reclaim/rewriting.ts";
import { pieceOverheadBytes } from "../../io/write/segment-writer.ts";

export interface ColdBatchParts extends Pick<Rewriting, "shards" | "store" | "reads" | "writer" | "goals" | "compactor"> {
  readonly rates: Pick<Rates, "inBackground">;
  readonly packer: Pick<SegmentPacker, "survey" | "tryCold">;
  readonly state: KvState;
  readonly logger: Logger;
  /** Other work goes first now. */
  readonly mustYield: () => boolean;
}

/** What will be one chunk of a new segment. */
export interface ColdChunk {
  readonly source: ChunkSource;
  readonly lengthBytes: number;
  readonly sketch: Sketch;
  readonly tenant: InodeNumber | 0;
  /** What it takes now. */
  readonly storedBytes: number;
}

interface Member {
  readonly segment: Segment;
  readonly chunks: readonly ColdChunk[];
  /** What zstd would save by itself. */
  readonly gainBytes: number;
}

/** A segment is copied if that saves this share of it. */
const gainShareMin = 1 / 8;
/** Of a chunk that has a similar one. */
const deltaGainShare = 1 / 2;
/** Of each segment, zstd is tried on so many chunks. */
const trialChunks = 4;
const loadChunksMax = 256;
const wideLoadTimes = 16;
const turnBytes = 2 << 20;
/** About 100 bytes each. */
const keptReferencesMax = 131_072;

const total = <Item>(items: readonly Item[], of: (item: Item) => number): number => items.reduce((sum, item) => sum + of(item), 0);

export class ColdBatch {
  readonly #parts: ColdBatchParts;
  readonly #members = new Map<SegmentId, Member>();
  /** By segment and chunk. */
  readonly #references = new Map<SegmentId, Map<number, Reference[]>>();
  #referenceCount = 0;
  rawBytes = 0;
  chunkCount = 0;

  constructor(parts: ColdBatchParts) {
    this.#parts = parts;
  }

  get chunks(): ColdChunk[] {
    return [...this.#members.values()].flatMap(({ chunks }) => chunks);
  }

  has(id: SegmentId): boolean {
    return this.#members.has(id);
  }

  /** Takes in the chunks that some file wants as zstd at this age, or with null at any age. */
  async add(segment: Segment, references: readonly Reference[], afterSec: number | null): Promise<void> {
    const { rates, state, logger, mustYield } = this.#parts;
    const wanted = byChunk(references).flatMap((group) => {
      const tenant = this.#wantingTenant(segment, group, afterSec);
      return tenant === null ? [] : planPieces(joinReferences(group)).map((piece) => ({ piece, tenant }));
    });
    if (wanted.length === 0) return;
    try {
      const member = await rates.inBackground(turnBytes, () => this.#examine(segment, wanted));
      this.#members.set(segment.id, member);
      this.#keep(segment.id, references);
      this.chunkCount += member.chunks.length;
      this.rawBytes += total(member.chunks, ({ lengthBytes }) => lengthBytes);
    } catch (reason) {
      if (!(reason instanceof CfsError) || !["CORRUPT", "IO"].includes(reason.code) || mustYield()) throw reason;
      if (needsAwayNode(this.#parts.store, segment)) throw reason;
      if ((state.segment(segment.id)?.liveBytes ?? 0) > 0)
        logger.warn("a damaged segment is not recompressed", { segment: segment.id, reason: reason.message });
    }
  }

  #wantingTenant({ chunks }: Segment, references: readonly Reference[], age: number | null): ColdChunk["tenant"] | null {
    const { state } = this.#parts;
    for (const { ino, source } of references) {
      const inode = state.inode(ino);
      // The deduper will store these bytes anew, or not at all.
      const isWaiting = chunks[source.chunkIndex]?.fingerprint === undefined && state.dedupe.waiting(ino) !== null;
      if (inode === null || isWaiting || isCached(inode) || hasOrigin(inode)) continue;
      const { compress, afterSec, tenant } = state.trees.reductionOf(inode.tree);
      if (compress === "zstd" && afterSec === (age ?? afterSec)) return tenant;
    }
    return null;
  }

  async #examine(segment: Segment, wanted: readonly { piece: MovedPiece; tenant: ColdChunk["tenant"] }[]): Promise<Member> {
    const { shards, reads, packer } = this.#parts;
    const found: { chunk: ColdChunk; bytes: Uint8Array }[] = [];
    for (const { piece, tenant } of wanted) {
      shards.ofSegment(segment.id).mustLead();
      const start = { kind: "chunk", segment: segment.id, chunkIndex: piece.chunkIndex, rawOffsetBytes: piece.rawOffsetBytes } as const;
      const range = await reads.readChunk(start, piece.lengthBytes);
      const bytes = Buffer.concat(range.parts);
      range.release();
      const { storedBytes = 0, rawBytes = 1 } = segment.chunks[piece.chunkIndex] ?? {};
      for (const { offsetBytes, lengthBytes, sketch } of await packer.survey(bytes, { isSketched: true })) {
        const source = { ...start, rawOffsetBytes: start.rawOffsetBytes + offsetBytes };
        const chunk = { source, lengthBytes, sketch, tenant, storedBytes: (storedBytes * lengthBytes) / rawBytes };
        found.push({ chunk, bytes: bytes.subarray(offsetBytes, offsetBytes + lengthBytes) });
      }
    }
    const chunks = found.map(({ chunk }) => chunk);
    if (isCold(segment)) return { segment, chunks, gainBytes: 0 };
    shards.ofSegment(segment.id).mustLead();
    const trial = found.filter((_, at) => at % Math.ceil(found.length / trialChunks) === 0);
    const tried = await packer.tryCold(trial.map(({ bytes }) => bytes));
    const gainShare = 1 - total(tried.chunks, ({ storedBytes }) => storedBytes) / total(trial, ({ chunk }) => chunk.storedBytes);
    return { segment, chunks, gainBytes: gainShare * total(chunks, ({ storedBytes }) => storedBytes) };
  }

  #keep(id: SegmentId, references: readonly Reference[]): void {
    if ((this.#referenceCount += references.length) > keptReferencesMax) {
      this.#references.clear();
      this.#referenceCount = references.length;
    }
    this.#references.set(
      id,
      Map.groupBy(references, ({ source }) => source.chunkIndex),
    );
  }

  /** A reference that came after the first look would keep the old chunk alive beside its copy. */
  async #referencesOf({ source, lengthBytes }: ColdChunk): Promise<Reference[]> {
    const { state, compactor } = this.#parts;
    const segment = state.segment(source.segment);
    const extentBytes = segment?.chunks[source.chunkIndex]?.extentBytes ?? 0;
    if (segment === null || segment.places.length === 0 || extentBytes === 0) return [];
    const known = (): Reference[] => this.#references.get(segment.id)?.get(source.chunkIndex) ?? [];
    if (total(known(), (reference) => reference.lengthBytes) < extentBytes) {
      const references = await compactor.referencesOf(segment);
      if (references === "later") return [];
      this.#keep(segment.id, references);
    }
    return referencesWithin(known(), { rawOffsetBytes: source.rawOffsetBytes, lengthBytes });
  }

  /**
   * The families of each tenant. The newest chunk is the base, because its file is read most and
   * deleted last.
   */
  static #families(members: readonly Member[]): [ColdChunk["tenant"], ColdChunk[][]][] {
    const isNewer = (one: Segment, other: Segment): number => Number(isCold(one)) - Number(isCold(other)) || other.id - one.id;
    const chunks = members.toSorted((one, other) => isNewer(one.segment, other.segment)).flatMap((member) => member.chunks);
    return Array.from(
      Map.groupBy(chunks, ({ tenant }) => tenant),
      ([tenant, own]) => [tenant, familiesOf(own)],
    );
  }

  /** A cold segment pays if it has a relative of a new chunk. */
  #paying(): Member[] {
    const members = [...this.#members.values()];
    const cold = new Set(members.filter(({ segment }) => isCold(segment)).map(({ segment }) => segment.id));
    const families = ColdBatch.#families(members).flatMap(([, own]) => own);
    const related = new Set(
      families.filter((family) => family.length > 1 && family.some(({ source }) => !cold.has(source.segment))).flat(),
    );
    return members.filter(({ segment, chunks, gainBytes }) => {
      const relatedBytes = total(chunks, (chunk) => (related.has(chunk) ? chunk.storedBytes : 0));
      return cold.has(segment.id) ? relatedBytes > 0 : gainBytes + deltaGainShare * relatedBytes >= gainShareMin * segment.liveBytes;
    });
  }

  /** False if it had to yield before the end. */
  async store(onMoved: (rawBytes: number) => void): Promise<boolean> {
    const { writer, goals, compactor, state, mustYield } = this.#parts;
    // Sorting a large batch into families blocks the event loop.
    if (mustYield()) return false;
    const members = this.#paying();
    // In a wide code, the headers and the padding of a small load would use up what zstd saves.
    const isWide = members.some(({ segment }) => {
      const [files] = this.#references.get(segment.id)?.values() ?? [];
      return files !== undefined && goals.of(segment, files).isResting;
    });
    const times = isWide ? wideLoadTimes : 1;
    const limits = { bytesMax: times * (writer.rawBytesMax - loadChunksMax * pieceOverheadBytes), countMax: times * loadChunksMax };
    for (const [tenant, families] of ColdBatch.#families(members)) {
      for (const load of loadsOf(families, limits)) {
        if (mustYield()) return false;
        await compactor.moveCold(tenant, load, (chunk) => this.#referencesOf(chunk));
        onMoved(total(load, ({ lengthBytes }) => lengthBytes));
      }
    }
    // Data of other directories would hold on to the space of all that has moved.
    for (const { segment } of members) {
      const rest = state.segment(segment.id);
      if (rest !== null && rest.liveBytes > 0 && rest.places.length > 0 && !mustYield()) await compactor.compact([rest]);
    }
    return true;
  }
}
