/**
 * One walk over the extents of a shard or a parcel: which segments lack the code or the class of
 * their files. It reads only the state, so data that lies right costs its disks nothing. Segments
 * come in the order of their files, and so a file's bytes meet in the copies.
 */
import type { SegmentId } from "@cfs/core";
import { soundSegment } from "@cfs/namespace";
import type { KvState, ListedRegion, RestBytes, Segment } from "@cfs/namespace";
import { isCold, isSameCode } from "@cfs/storage";
import type { Goal, Goals } from "../../io/placement/goals.ts";

/** The next survey finds more. */
const segmentsMax = 32_768;
/** So many small segments of one code and class are joined. */
const joinedCount = 8;

/** Under a quarter of each limit of a load, so that joining leaves fewer segments. */
function isSmall(segment: Segment, fragmentBytesMax: number): boolean {
  const { k, chunks, fragmentBytes, isShared } = segment;
  if (fragmentBytes >= fragmentBytesMax / 4 || isShared || isCold(segment)) return false;
  return chunks.reduce((sum, { refs }) => sum + refs, 0) < 256 && chunks.reduce((sum, { rawBytes }) => sum + rawBytes, 0) < k * (256 << 10);
}

export class Survey {
  readonly #state: KvState;
  readonly #goals: Goals;
  readonly #fragmentBytesMax: number;
  readonly #isOverruled: (id: SegmentId) => boolean;
  readonly #small = new Map<string, Set<SegmentId>>();
  /** The segments that have to move, each with the bytes of files that want that. */
  readonly due: Map<SegmentId, number> = new Map();
  /** Those of `due` that move because a trickle of writes has left them small. */
  readonly joined: Set<SegmentId> = new Set();
  /** Of files, before compression. Shared data counts for each file. */
  readonly bytes: Record<Goal["verdict"], number> = { stays: 0, waits: 0, moves: 0, blocked: 0 };
  /** From then on, the result is old even if nothing has changed. */
  dueSec: number = Infinity;
  /** What could not move is to be tried again then. */
  retrySec: number = Infinity;
  regionCount = 0;

  /** `isOverruled`: another file with a safer setting shares the segment. */
  constructor(state: KvState, goals: Goals, fragmentBytesMax: number, isOverruled: (id: SegmentId) => boolean) {
    this.#state = state;
    this.#goals = goals;
    this.#fragmentBytesMax = fragmentBytesMax;
    this.#isOverruled = isOverruled;
  }

  get figures(): RestBytes {
    return { waitingBytes: this.bytes.waits, dueBytes: this.bytes.moves, blockedBytes: this.bytes.blocked };
  }

  add({ ino, region }: ListedRegion): void {
    this.regionCount++;
    const used = new Map<SegmentId, number>();
    for (const { source, lengthBytes } of region.extents)
      if (source.kind === "chunk") used.set(source.segment, (used.get(source.segment) ?? 0) + lengthBytes);
    for (const [id, bytes] of used) {
      const segment = soundSegment(this.#state, id);
      if (segment === null || segment.places.length === 0) continue;
      const { verdict, target, isResting, dueSec } = this.#goals.of(segment, [{ ino }]);
      if ((target?.m ?? 0) <= segment.m && this.#isOverruled(id)) continue;
      this.dueSec = Math.min(this.dueSec, dueSec);
      this.bytes[verdict] += bytes;
      if (verdict === "moves") this.#addDue(id, bytes);
      else if (
        verdict === "stays" &&
        isResting &&
        target?.hasOwnCode &&
        isSameCode(target, segment) &&
        isSmall(segment, this.#fragmentBytesMax)
      )
        this.#addSmall(`${target.k} ${target.m} ${target.driveClass}`, id);
    }
  }

  #addDue(id: SegmentId, bytes: number): void {
    if (this.due.size < segmentsMax || this.due.has(id)) this.due.set(id, (this.due.get(id) ?? 0) + bytes);
  }

  #addSmall(key: string, id: SegmentId): void {
    if (this.joined.has(id) || this.due.size >= segmentsMax) return;
    const small = (this.#small.get(key) ?? new Set<SegmentId>()).add(id);
    this.#small.set(key, small);
    if (small.size < joinedCount) return;
    this.#small.delete(key);
    for (const one of small) {
      this.joined.add(one);
      this.#addDue(one, 0);
    }
  }

  /** The segment has moved, or has turned out not to. */
  settle(id: SegmentId, verdict: Goal["verdict"]): void {
    const bytes = this.due.get(id) ?? 0;
    this.due.delete(id);
    this.bytes.moves -= bytes;
    this.bytes[verdict] += bytes;
  }
}
