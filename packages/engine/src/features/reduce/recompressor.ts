/**
 * Finds the segments whose data is old enough for zstd, and has them recompressed in batches
 * (docs/adr/0057-cold-data.md).
 *
 * Invariant: a cursor passes a segment only after its batch. No setting exists before all servers
 * can read deltas.
 */
import type { SegmentId } from "@cfs/core";
import { listSegments, skipDamaged } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { isCold } from "@cfs/storage";
import { byChunk } from "../../upkeep/reclaim/compactor.ts";
import type { Reference } from "../../upkeep/reclaim/moves.ts";
import type { ReferenceWalk } from "../../upkeep/reclaim/reference-walk.ts";
import { needsAwayNode } from "../../upkeep/reclaim/rewriting.ts";
import type { Rewriting } from "../../upkeep/reclaim/rewriting.ts";
import { sumOf } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { ColdBatch } from "./cold-batch.ts";
import type { ColdBatchParts } from "./cold-batch.ts";
import { loadCursors, numbersOf } from "./cold-cursors.ts";
import type { ColdCursor, ColdCursors } from "./cold-cursors.ts";
import { ColdPartners, isMovable, sketchesOf } from "./cold-partners.ts";

export interface RecompressorParts extends Rewriting, Pick<ColdBatchParts, "packer" | "rates" | "logger"> {
  readonly deduper: { readonly bytesExamined: number };
  readonly walk: Pick<ReferenceWalk, "want">;
}

export interface ColdWork {
  readonly busyShards: number;
  /** Also by the deduper. */
  readonly doneBytes: number;
  readonly waitingBytes: number;
}

interface ColdCalls {
  coldWork(): ColdWork;
  coldRestart(): Promise<void>;
}

/** Of the new data in a batch. Its partners can make it larger. */
const batchBytesMax = 256 << 20;
const batchChunksMax = 8_192;
const withPartnersTimes = 8;
const segmentsPerBatch = 4_096;
const segmentsPerPage = 64;
/**
 * A segment can get its record so long after its number. Shorter ages mean "as soon as possible".
 */
const lateSec = 60;
/** No age is shorter, because the file may be in the middle of a write. */
const quietSec = 2;
/** A cursor rests for this share of its age, so that a batch has more than a trickle. */
const restShare = 1 / 32;

const nextSegmentOf = (state: KvState): number => state.superblock()?.nextSegment ?? 1;

export class Recompressor {
  readonly #parts: RecompressorParts;
  readonly #callsOf: CallsOf<ColdCalls>;
  #cursors = new WeakMap<Shard, ColdCursors>();
  /** Since when the deduper has had work in the shard. */
  readonly #dedupingSinceMs = new WeakMap<Shard, number>();
  #partners: ColdPartners | null = null;
  #isClosed = false;
  /** Before compression. */
  bytesMoved = 0;
  /** Of the present batch. */
  waitingBytes = 0;

  constructor(parts: RecompressorParts) {
    const { shards, deduper } = parts;
    this.#parts = parts;
    this.#callsOf = shards.offer<ColdCalls>({
      coldWork: () => ({
        busyShards: shards.list.filter((shard) => !this.#isSettled(shard)).length,
        doneBytes: this.bytesMoved + deduper.bytesExamined,
        waitingBytes: this.waitingBytes,
      }),
      coldRestart: async () => {
        this.#cursors = new WeakMap();
        await Promise.all(shards.list.map((shard) => this.#save(shard, [])));
        this.#cursors = new WeakMap();
      },
    });
  }

  /** Of all nodes. Those of older releases do not answer, so a setting must exist. */
  async work(): Promise<ColdWork> {
    return sumOf(await this.#callsOf.everywhere((calls) => calls.coldWork()));
  }

  /** All nodes look at all segments again, for old files that were moved below a setting. */
  async restart(): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.coldRestart());
  }

  #isSettled(shard: Shard): boolean {
    const { state } = shard;
    const cursors = this.#cursors.get(shard);
    const isAtEnd = ({ afterSec, passed, restUntilMs }: ColdCursor): boolean =>
      afterSec < lateSec ? passed >= nextSegmentOf(state) - 1 && state.usage().journalLiveBytes === 0 : restUntilMs !== null;
    return cursors?.tableNumber === state.trees.number && cursors.isCounted && cursors.list.every(isAtEnd);
  }

  readonly #mustYield = (): boolean => this.#isClosed || this.#parts.isTroubled() || !this.#parts.compactor.hasSpace;

  /** Chunks that the deduper is about to store belong in the same batch. But it may never rest. */
  #awaitsDeduper(shard: Shard): boolean {
    const { waitingFiles, searchedTo } = shard.state.dedupe.head;
    const nowMs = this.#parts.clock.monotonicMs();
    if (waitingFiles === 0 || !this.#dedupingSinceMs.has(shard)) this.#dedupingSinceMs.set(shard, nowMs);
    return searchedTo !== null || (waitingFiles > 0 && nowMs - (this.#dedupingSinceMs.get(shard) ?? 0) < lateSec * 1000);
  }

  async step(): Promise<void> {
    for (const shard of this.#parts.shards.list) {
      if (!shard.isLed) continue;
      if (!shard.state.dedupe.wasEverSet || this.#isClosed) return;
      await shard.turn(() => this.#stepIn(shard));
    }
  }

  async #stepIn(shard: Shard): Promise<void> {
    const { clock } = this.#parts;
    const { state } = shard;
    const known = this.#cursors.get(shard);
    const cursors = known?.tableNumber === state.trees.number ? known : await loadCursors(state);
    this.#cursors.set(shard, cursors);
    if (!cursors.isCounted || this.#awaitsDeduper(shard)) return;
    const before = numbersOf(cursors).join();
    for (const cursor of cursors.list)
      if (!this.#mustYield() && clock.monotonicMs() >= (cursor.restUntilMs ?? 0))
        await this.#advance(state, cursor).finally(() => (this.waitingBytes = 0));
    const numbers = numbersOf(cursors);
    if (numbers.join() !== before && this.#cursors.get(shard) === cursors) await this.#save(shard, numbers);
  }

  async #save(shard: Shard, numbers: readonly number[]): Promise<void> {
    await shard.commit(
      { type: "changeDedupe", change: { kind: "coldProgress", numbers } },
      `shard ${shard.id} rejected the progress of recompression`,
    );
  }

  async #advance(state: KvState, cursor: ColdCursor): Promise<void> {
    const { store, clock } = this.#parts;
    cursor.restUntilMs = null;
    const batch = new ColdBatch({ ...this.#parts, state, mustYield: this.#mustYield });
    const { passed, hasMore } = await this.#collect(state, cursor, batch);
    if (batch.chunkCount > 0) {
      this.#partners ??= new ColdPartners(store, this.#mustYield);
      for (const partner of await this.#partners.of(state, batch.chunks)) {
        if (isFull(batch, withPartnersTimes) || this.#mustYield()) break;
        const references = batch.has(partner.id) ? "later" : await this.#referencesOf(partner);
        if (references !== "later") await batch.add(partner, references, null);
      }
      this.waitingBytes = batch.rawBytes;
      const onMoved = (bytes: number): void => {
        this.bytesMoved += bytes;
        this.waitingBytes -= bytes;
      };
      if (!(await batch.store(onMoved))) return;
    }
    cursor.passed = passed;
    if (!hasMore) cursor.restUntilMs = clock.monotonicMs() + Math.min(3_600, cursor.afterSec * restShare) * 1000;
  }

  /** A copy must not have less parity. */
  async #referencesOf(segment: Segment): Promise<readonly Reference[] | "later"> {
    const { goals, store, compactor } = this.#parts;
    return goals.canCopy(segment) && !needsAwayNode(store, segment) ? await compactor.referencesOf(segment) : "later";
  }

  /** Goes on from the cursor to the first segment that is too young. */
  async #collect(state: KvState, cursor: ColdCursor, batch: ColdBatch): Promise<{ passed: SegmentId | 0; hasMore: boolean }> {
    const { compactor, store, walk, clock } = this.#parts;
    let { passed } = cursor;
    if (passed >= nextSegmentOf(state) - 1) return { passed, hasMore: false };
    // In its turn, no other worker has a segment without a record.
    const end = await compactor.inTurn(async () => nextSegmentOf(state));
    for (let count = 0; count < segmentsPerBatch; count += segmentsPerPage) {
      const page = (await listSegments(state, passed, segmentsPerPage, skipDamaged)).filter(({ id }) => id < end);
      for (const [at, { id }] of page.entries()) {
        if (isFull(batch, 1) || this.#mustYield()) return { passed, hasMore: true };
        const segment = state.segment(id);
        if (isMovable(segment) && needsAwayNode(store, segment)) return { passed, hasMore: true };
        // One with sketches has been here, although nothing in it has shrunk.
        if (isMovable(segment) && !isCold(segment) && (await sketchesOf(store, segment)).length === 0) {
          const references = await this.#referencesOf(segment);
          if (references === "later") {
            // One walk then finds the references of all these.
            for (const next of page.slice(at + 1))
              if (next.isShared && next.isIndexed !== true && !isCold(next) && !state.references.areKnown(next.id)) walk.want(next.id);
            return { passed, hasMore: true };
          }
          if (!this.#isOld(state, cursor, id, references)) {
            if (id >= cursor.markId) {
              cursor.markId = end;
              cursor.markSec = clock.wallTime().sec;
            }
            return { passed, hasMore: false };
          }
          await batch.add(segment, references, cursor.afterSec);
        }
        passed = id;
      }
      if (page.length < segmentsPerPage) return { passed: (end - 1) as SegmentId, hasMore: false };
    }
    return { passed, hasMore: true };
  }

  /** A chunk is at least as old as the last change of any file that has it. */
  #isOld(state: KvState, { afterSec, markId, markSec }: ColdCursor, id: SegmentId, references: readonly Reference[]): boolean {
    const nowSec = this.#parts.clock.wallTime().sec;
    if (id < markId && nowSec - markSec >= Math.max(afterSec, lateSec)) return true;
    const isUnchanged = ({ ino }: Reference): boolean => nowSec - (state.inode(ino)?.ctimeSec ?? 0) >= Math.max(afterSec, quietSec);
    return byChunk(references).every((group) => group.some(isUnchanged));
  }

  close(): void {
    this.#isClosed = true;
  }
}

function isFull({ rawBytes, chunkCount }: ColdBatch, times: number): boolean {
  return rawBytes >= times * batchBytesMax || chunkCount >= times * batchChunksMax;
}
