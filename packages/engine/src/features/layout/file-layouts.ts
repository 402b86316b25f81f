/**
 * Finds out where a file lies, on the node that serves its shard.
 *
 * Invariant: the work has a limit whatever the size of the file, and others get their turn in it.
 * So a file that changes meanwhile shows each region as it was at some moment of the call.
 */
import type { FileStorage } from "@cfs/api";
import { CfsError, codeText, pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { extentsNotIn, isBacked, regionBytes, versionsOfRegion } from "@cfs/namespace";
import type { Extent, Inode, KvState, Segment } from "@cfs/namespace";
import { Planner } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { LayoutTally } from "../../upkeep/repair/layout-tally.ts";
import type { TalliedLayout } from "../../upkeep/repair/layout-tally.ts";

export interface LayoutQuestion {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  /** The snapshot to compare with. */
  readonly cut: number | null;
  /** The indexes of the drives that answer. The coordinator knows them best. */
  readonly readable: readonly number[];
}

export interface FileLayout extends TalliedLayout {
  readonly inode: Pick<Inode, "kind" | "sizeBytes" | "nlink" | "entryCount" | "inlineBytes">;
  readonly beginBytes: number;
  readonly endBytes: number;
  /** Null if the snapshot does not have the file. */
  readonly snapshotBytes: number | null;
  /** An older release does not report it. */
  readonly storage?: FileStorage;
  /** Its holes are bytes of a bucket. */
  readonly hasOrigin?: true;
}

interface LayoutCalls {
  fileLayout(question: LayoutQuestion): Promise<FileLayout>;
}

export interface FileLayoutsParts {
  readonly shards: Shards;
  readonly segments: Pick<SegmentStore, "table" | "planner">;
  readonly goals: Goals;
}

/** Holes cost nothing, so these are 16 GiB of data. */
const regionsMaxDefault = 16_384;
/** For files of many small pieces. */
const extentsMax = 262_144;
const segmentsMax = 16_384;
/** Records and extents between two turns of the event loop. */
const stepsPerTurn = 256;

const bytesOf = (extents: readonly Extent[]): number => extents.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);

export class FileLayouts {
  readonly #parts: FileLayoutsParts;
  readonly #clock: Clock;
  readonly #regionsMax: number;
  readonly #callsOf: CallsOf<LayoutCalls>;

  constructor(parts: FileLayoutsParts, clock: Clock, regionsMax: number = regionsMaxDefault) {
    this.#parts = parts;
    this.#clock = clock;
    this.#regionsMax = regionsMax;
    this.#callsOf = parts.shards.offer<LayoutCalls>({ fileLayout: (question) => this.#examine(question) });
  }

  /** Servers of older releases do not answer, so the caller first checks the rules version. */
  of(question: LayoutQuestion): Promise<FileLayout> {
    return this.#callsOf.ofInode(question.ino).fileLayout(question);
  }

  async #examine({ ino, offsetBytes, cut, readable }: LayoutQuestion): Promise<FileLayout> {
    const { shards, segments } = this.#parts;
    const { state } = shards.ofInode(ino);
    const found = state.inode(ino);
    if (found === null) throw new CfsError("NOT_FOUND", "the file has just been deleted");
    const { kind, sizeBytes, nlink, entryCount, inlineBytes } = found;
    const tally = new LayoutTally((id) => withoutDamaged(state, state.segment(id)));
    const contentBytes = kind === "file" ? sizeBytes : 0;
    const first = Math.floor(Math.min(offsetBytes, contentBytes) / regionBytes);
    const search = { end: Math.ceil(contentBytes / regionBytes), countMax: stepsPerTurn, isBackward: false };
    let snapshotBytes = inSnapshot(state, cut, (view) => (view.inode(ino) === null ? null : sameInlineBytes(state, view, ino)));
    let [next, regionCount, extentCount, steps] = [first, 0, 0, 0];
    for (let indexes: number[] = []; ;) {
      if (indexes.length === 0 && next < search.end) indexes = state.findRegions(ino, { ...search, begin: next });
      const index = indexes.shift();
      next = index ?? search.end;
      if (index === undefined || regionCount >= this.#regionsMax || extentCount >= extentsMax || tally.segmentCount >= segmentsMax) break;
      const extents = within(state.region(ino, index)?.extents ?? [], contentBytes - index * regionBytes);
      const kept = versionsOfRegion(state, ino, index, "chunk").flatMap(({ region }) => region.extents);
      for (const extent of extents) tally.add(extent, index * regionBytes);
      for (const extent of kept) tally.addKept(extent);
      if (snapshotBytes !== null) snapshotBytes += inSnapshot(state, cut, (view) => sameBytes(extents, view, ino, index)) ?? 0;
      [next, regionCount, extentCount] = [index + 1, regionCount + 1, extentCount + extents.length + kept.length];
      if ((steps += 1 + extents.length + kept.length) < stepsPerTurn) continue;
      steps = 0;
      await pause(this.#clock, 0);
      shards.team.mustLast();
    }
    const here = new Set(readable);
    const drives = segments.table.map((drive) => ({ ...drive, presence: here.has(drive.index) ? ("here" as const) : ("lost" as const) }));
    return {
      ...tally.result(new Planner(drives, drives.length)),
      inode: { kind, sizeBytes, nlink, entryCount, inlineBytes: first === 0 ? inlineBytes : 0 },
      beginBytes: first * regionBytes,
      endBytes: Math.min(contentBytes, next * regionBytes),
      snapshotBytes,
      ...(isBacked(found) && { hasOrigin: true }),
      storage: await this.#storageOf(ino, state, tally),
    };
  }

  async #storageOf(ino: InodeNumber, state: KvState, tally: LayoutTally): Promise<FileStorage> {
    const { goals, segments } = this.#parts;
    await goals.refresh();
    const final = goals.finalOf(state, ino);
    const toMove = tally.toMove((segment) => goals.of(segment, [{ ino }]));
    return { codes: tally.codes(segments.planner), toMove, restingCode: codeText(final), restingClass: final.driveClass ?? "" };
  }
}

type View = ReturnType<KvState["at"]>;

/** A fragment that could not be repaired counts as one that was never written. */
function withoutDamaged({ storedDamage }: KvState, segment: Segment | null): Segment | null {
  if (segment === null || storedDamage.head.fragmentCount === 0) return segment;
  const places = segment.places.map((place, fragment) =>
    storedDamage.has({ segment: segment.id, fragment }) ? { ...place, container: 0 } : place,
  );
  return { ...segment, places };
}

/** fallocate can reserve space behind the end of a file. */
function within(extents: readonly Extent[], endBytes: number): Extent[] {
  return extents
    .filter(({ offsetBytes }) => offsetBytes < endBytes)
    .map((extent) => ({ ...extent, lengthBytes: Math.min(extent.lengthBytes, endBytes - extent.offsetBytes) }));
}

/** Null if the snapshot is gone, or has given the file up. */
function inSnapshot(state: KvState, cut: number | null, read: (view: View) => number | null): number | null {
  try {
    return cut === null ? null : read(state.at(cut));
  } catch (reason) {
    if (reason instanceof CfsError && reason.code === "STALE_HANDLE") return null;
    throw reason;
  }
}

function sameInlineBytes(state: KvState, view: View, ino: InodeNumber): number {
  const [now, then] = [state, view].map((one) => one.inodeWithInline(ino)?.inline ?? new Uint8Array());
  return now !== undefined && then !== undefined && Buffer.compare(now, then) === 0 ? now.length : 0;
}

function sameBytes(extents: readonly Extent[], view: View, ino: InodeNumber, index: number): number {
  const written = extents.filter(({ source }) => source.kind !== "reserved");
  return bytesOf(written) - bytesOf(extentsNotIn(written, view.region(ino, index) ?? { extents: [] }));
}
