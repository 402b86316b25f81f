/**
 * Counts what data reduction saves: for the whole file system from the records of all segments, and
 * for a directory from the extents of its files. No write has to keep a counter for this.
 * The worker counts a large shard again only when its sums have moved.
 *
 * Invariant: a count keeps only sums, and others get their turn in it. So data that moves meanwhile
 * can count twice or not at all.
 */
import { pause } from "@cfs/core";
import type { Clock, InodeNumber, SegmentId } from "@cfs/core";
import { listSegments, live, regionBytes, skipDamaged, soundSegment } from "@cfs/namespace";
import type { Figures } from "@cfs/namespace";
import { addChunk, plainSizes, savingsOf } from "@cfs/storage";
import type { Savings, StepSizes } from "@cfs/storage";
import { sumOf } from "../../shards/shards.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { ViewTree } from "../../shards/views/view-tree.ts";
import type { Views } from "../../shards/views/views.ts";
import { Rest } from "../../shards/walk/walk.ts";

export interface SavingsCountsParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly clock: Clock;
}

interface FileRest {
  readonly ino: InodeNumber;
  readonly region: number;
}

interface SavingsCalls {
  /** `next` is 0 after the last page. `fileBytes` is all data of the shard's live files. */
  sizesOfSegments(shard: number, after: SegmentId | 0): Promise<{ sizes: StepSizes; next: SegmentId | 0; fileBytes: number }>;
  /** Both need `rulesWithFigures`. `sizes` is null if the shard has to be counted. */
  savedSizes(shard: number): { basis: number[]; sizes: StepSizes | null };
  saveSizes(shard: number, figures: Figures): Promise<void>;
  sizesOfFiles(files: readonly FileRest[]): { sizes: StepSizes; rest: FileRest[] };
}

const recordsPerCall = 256;
/** The worker rests so many times as long as a count took. */
const restTimes = 50;
/** A saved count holds while the sums of its shard stay within this share. */
const driftShare = 0.01;

export class SavingsCounts {
  readonly #parts: SavingsCountsParts;
  readonly #callsOf: CallsOf<SavingsCalls>;
  readonly #rest: Rest;
  #isClosed = false;
  /** Of the whole file system at the last count, on the coordinator. */
  latest: Savings | null = null;

  constructor(parts: SavingsCountsParts) {
    this.#parts = parts;
    this.#rest = new Rest(parts.clock, restTimes);
    this.#callsOf = parts.shards.offer<SavingsCalls>({
      sizesOfSegments: (shard, after) => this.#sizesOfSegments(shard, after),
      savedSizes: (shard) => this.#savedSizes(shard),
      saveSizes: (shard, figures) => this.#saveSizes(shard, figures),
      sizesOfFiles: (files) => this.#sizesOfFiles(files),
    });
  }

  async #sizesOfSegments(shard: number, after: SegmentId | 0): ReturnType<SavingsCalls["sizesOfSegments"]> {
    const { state } = this.#parts.shards.at(shard);
    const [page, sizes] = [await listSegments(state, after, recordsPerCall, skipDamaged), plainSizes(0)];
    for (const segment of page) for (const chunk of segment.chunks) addChunk(sizes, segment, chunk, chunk.extentBytes);
    const { allocatedBytes, reservedBytes } = state.usage();
    return { sizes, next: page[recordsPerCall - 1]?.id ?? 0, fileBytes: allocatedBytes - reservedBytes };
  }

  #savedSizes(shard: number): ReturnType<SavingsCalls["savedSizes"]> {
    const { state } = this.#parts.shards.at(shard);
    const { allocatedBytes, segmentLiveBytes } = state.usage();
    const [basis, saved] = [[allocatedBytes, segmentLiveBytes], state.figures.get("savings")];
    if (saved === null || basis.some((bytes, at) => Math.abs(bytes - (saved.basis[at] ?? 0)) > driftShare * bytes))
      return { basis, sizes: null };
    const [logicalBytes = 0, uniqueBytes = 0, compressedBytes = 0, storedBytes = 0] = saved.amounts;
    return { basis, sizes: { logicalBytes, uniqueBytes, compressedBytes, storedBytes } };
  }

  async #saveSizes(number: number, { basis, amounts }: Figures): Promise<void> {
    const shard = this.#parts.shards.at(number);
    const { figures } = shard.state;
    if (!figures.areKept || !amounts.every(Number.isSafeInteger)) return;
    if (JSON.stringify(figures.get("savings")) === JSON.stringify({ basis, amounts })) return;
    await shard.commit({ type: "changeFigures", kind: "savings", basis, amounts }, `shard ${shard.id} rejected the count of its savings`);
  }

  /** Each name of a file has an equal share of it. */
  #sizesOfFiles(files: readonly FileRest[]): ReturnType<SavingsCalls["sizesOfFiles"]> {
    const [sizes, rest] = [plainSizes(0), [...files]];
    let plainBytes = 0;
    for (let count = 0; count < recordsPerCall && rest.length > 0; count++) {
      const { ino, region: begin } = rest.pop() as FileRest;
      const { state } = this.#parts.shards.ofInode(ino);
      const inode = state.inode(ino);
      if (inode === null || inode.nlink === 0) continue;
      plainBytes += inode.inlineBytes / inode.nlink;
      const search = { begin, end: Math.ceil(inode.sizeBytes / regionBytes), countMax: 1, isBackward: false };
      const [index] = inode.hasExtents && begin < search.end ? state.findRegions(ino, search) : [];
      if (index === undefined) continue;
      rest.push({ ino, region: index + 1 });
      for (const { source, lengthBytes } of state.region(ino, index)?.extents ?? []) {
        if (source.kind === "log") plainBytes += lengthBytes / inode.nlink;
        if (source.kind !== "chunk") continue;
        const segment = soundSegment(state, source.segment);
        const chunk = segment?.chunks[source.chunkIndex];
        if (segment && chunk) addChunk(sizes, segment, chunk, lengthBytes / inode.nlink);
      }
    }
    return { sizes: sumOf([sizes, plainSizes(plainBytes)]), rest };
  }

  /** Yields the sums so far. They include what snapshots and the trash hold. */
  async *ofAll(mayUseSaved = false): AsyncGenerator<Savings, void, void> {
    const { shards } = this.#parts;
    let total = plainSizes(0);
    for (const shard of shards.team.owners.keys()) {
      const before = total;
      for await (const sizes of this.#ofShard(shard, mayUseSaved)) yield savingsOf((total = sumOf([before, sizes])));
    }
    if (shards.first.state.dedupe.wasEverSet) this.latest = savingsOf(total);
    yield savingsOf(total);
  }

  async *#ofShard(shard: number, mayUseSaved: boolean): AsyncGenerator<StepSizes, void, void> {
    const { shards, clock } = this.#parts;
    const { figures, dedupe } = shards.first.state;
    const saved = figures.areKept && dedupe.wasEverSet ? await this.#callsOf.ofShard(shard).savedSizes(shard) : null;
    if (mayUseSaved && saved?.sizes) return yield saved.sizes;
    let [sizes, pageCount] = [plainSizes(0), 0];
    let page = { sizes, next: 0 as SegmentId | 0, fileBytes: 0 };
    do {
      page = await this.#callsOf.ofShard(shard).sizesOfSegments(shard, page.next);
      yield (sizes = sumOf([sizes, page.sizes]));
      await pause(clock, 0);
      pageCount++;
    } while (page.next !== 0);
    // Small files and the journal have what no segment has.
    yield (sizes = sumOf([sizes, plainSizes(Math.max(0, page.fileBytes - sizes.logicalBytes))]));
    if (saved === null || (pageCount === 1 && saved.sizes === null)) return;
    const amounts = [sizes.logicalBytes, sizes.uniqueBytes, sizes.compressedBytes, sizes.storedBytes].map(Math.round);
    await this.#callsOf.ofShard(shard).saveSizes(shard, { basis: saved.basis, amounts });
  }

  /** Yields the sums so far. */
  async *below(directory: InodeNumber): AsyncGenerator<Savings, void, void> {
    const { views, clock } = this.#parts;
    let total = plainSizes(0);
    for await (const { entries, enter } of new ViewTree(views, live, directory).walk(directory, "")) {
      enter.push(...entries.filter(({ kind }) => kind === "directory"));
      const files = entries.filter(({ kind }) => kind === "file").map(({ ino }): FileRest => ({ ino, region: 0 }));
      for (const [calls, own] of Map.groupBy(files, ({ ino }) => this.#callsOf.ofInode(ino))) {
        for (let rest = own; rest.length > 0;) {
          const page = await calls.sizesOfFiles(rest);
          rest = page.rest;
          yield savingsOf((total = sumOf([total, page.sizes])));
          await pause(clock, 0);
        }
      }
    }
    yield savingsOf(total);
  }

  /** A step of the worker. */
  async countIfDue(): Promise<void> {
    if (!this.#rest.isOver || !this.#parts.shards.first.state.dedupe.wasEverSet) return;
    for await (const _ of this.#rest.after(this.ofAll(true))) if (this.#isClosed) return;
  }

  close(): void {
    this.#isClosed = true;
  }
}
