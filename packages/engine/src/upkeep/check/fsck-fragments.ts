/**
 * The part of fsck that names and repairs fragments, in the living state. Of a fragment it reads
 * the header, and all bytes if a repair of it has failed.
 */
import type { CfsError, SegmentId } from "@cfs/core";
import { nameOfMember } from "@cfs/drives";
import { segmentKey } from "@cfs/namespace";
import type { DamagedSegment, Segment, SegmentSpan } from "@cfs/namespace";
import { AbsentDrives } from "./absent-drives.ts";
import { filesIn, heldFiles } from "./damaged-files.ts";
import type { FsckTally } from "./fsck-tally.ts";
import type { FsckParts } from "./fsck.ts";
import { faultOfHeader } from "./header-fault.ts";
import type { Suspects } from "./screening.ts";

export interface FragmentCheckOptions {
  readonly isRepair: boolean;
  /** Null: all fragments. */
  readonly suspects: Suspects | null;
  readonly signal: AbortSignal;
}

const segmentsAtOnce = 16;
const repairsAtOnce = 8_192;

export class FragmentCheck {
  readonly #parts: FsckParts;
  readonly #tally: FsckTally;
  readonly #options: FragmentCheckOptions;
  readonly #absent = new AbsentDrives();
  readonly #toRepair: { readonly segment: SegmentId; readonly fragment: number }[] = [];
  /** Until the files that lie there are known. */
  readonly #toName: { readonly segment: SegmentId; readonly finding: string }[] = [];
  /** What the repairers have given up. */
  readonly #unrepaired: ReadonlyMap<SegmentId, readonly { readonly fragment: number }[]>;
  #hasRepaired = false;

  constructor(parts: FsckParts, tally: FsckTally, options: FragmentCheckOptions) {
    this.#parts = parts;
    this.#tally = tally;
    this.#options = options;
    this.#unrepaired = Map.groupBy(parts.engine.overview.damage.problems, ({ segment }) => segment);
  }

  async run(): Promise<void> {
    const [tally, { suspects, signal }] = [this.#tally, this.#options];
    let reached = { segment: tally.cursor.segment, segmentsDone: tally.cursor.segmentsDone };
    const spans = await this.#suspectSpans();
    const spanned = spans?.reduce((sum, [first, last]) => sum + last - first + 1, 0) ?? Infinity;
    const totalCount = Math.min(spanned, this.#parts.engine.overview.usage.segments);
    const phase = suspects === null ? "fragments" : "suspect fragments";
    // In their order, each with the cursor in front of its segment.
    const working = new Map<Promise<unknown>, typeof reached>();
    tally.counts = () => ({ phase, doneCount: reached.segmentsDone - working.size, totalCount });
    for await (const segment of this.#segments(spans, reached.segment as SegmentId)) {
      signal.throwIfAborted();
      const work: Promise<unknown> = this.#checkSegment(segment).then(() => working.delete(work));
      // One that fails stays in the set, and ends the run.
      work.catch(() => undefined);
      working.set(work, reached);
      reached = { segment: segment.id, segmentsDone: reached.segmentsDone + 1 };
      if (tally.foundCount === 0) Object.assign(tally.cursor, working.values().next().value);
      if (working.size >= segmentsAtOnce) await Promise.race(working.keys());
      if (this.#toRepair.length >= repairsAtOnce) await this.#nameFiles().then(() => this.#repair());
    }
    await Promise.all(working.keys());
    await this.#nameFiles();
    tally.findings.push(...this.#absent.lines((drive) => nameOfMember(this.#parts.drives.members, drive)));
    await this.#repair();
  }

  /** Null: all segments. A drive can have gone since the screening has read its headers. */
  async #suspectSpans(): Promise<readonly SegmentSpan[] | null> {
    const [{ allShards, segments }, { suspects }] = [this.#parts.engine, this.#options];
    if (suspects === null) return null;
    return (await allShards.usedDrives())?.every((drive) => segments.isHere(drive)) === true ? suspects.spans : null;
  }

  /** In ascending order. */
  async *#segments(suspected: readonly SegmentSpan[] | null, after: SegmentId | 0): AsyncGenerator<Segment> {
    const { allShards } = this.#parts.engine;
    if (suspected === null) {
      yield* allShards.segments(after, this.#noteDamaged);
      return;
    }
    const spans = [...suspected, ...Array.from(this.#unrepaired.keys(), (id): SegmentSpan => [id, id])];
    for (const [first, last] of spans.sort(([one], [other]) => one - other)) {
      if (last <= after) continue;
      yield* allShards.segmentsIn([Math.max(first, after + 1) as SegmentId, last], this.#noteDamaged);
      after = last;
    }
  }

  /** The check of the records can be days old, and may have counted this one or not. */
  readonly #noteDamaged = ({ id, damage }: DamagedSegment): void => {
    const tally = this.#tally;
    if (!tally.damagedKeys.has(Buffer.from(segmentKey(id), "latin1").toString("hex"))) tally.foundCount++;
    if (tally.takePlace()) tally.findings.push(damage);
  };

  #isUnrepaired({ id }: Segment, fragment: number): boolean {
    return this.#unrepaired.get(id)?.some((problem) => problem.fragment === fragment) === true;
  }

  #faultOf(segment: Segment, fragment: number): Promise<CfsError | null> {
    return faultOfHeader(this.#parts.engine, segment, fragment, this.#isUnrepaired(segment, fragment));
  }

  async #checkSegment(segment: Segment): Promise<void> {
    const { isRepair, suspects } = this.#options;
    for (const [fragment, { drive }] of segment.places.entries()) {
      const isCleared = suspects?.drives.has(drive) === false && this.#parts.engine.segments.isHere(drive);
      if (isCleared && !this.#isUnrepaired(segment, fragment)) continue;
      const fault = await this.#faultOf(segment, fragment);
      if (fault === null) continue;
      this.#tally.foundCount++;
      const isAway = fault.code === "UNREACHABLE";
      if (isAway || fault.code === "NO_DEVICE") this.#absent.add({ segment: segment.id, fragment, drive, isAway });
      else if (this.#tally.takePlace()) {
        const finding = `fragment ${fragment} of segment ${segment.id} on ${nameOfMember(this.#parts.drives.members, drive)}: ${fault.text}`;
        this.#toName.push({ segment: segment.id, finding });
      }
      if (isRepair && !isAway) this.#toRepair.push({ segment: segment.id, fragment });
    }
  }

  async #nameFiles(): Promise<void> {
    const wrong = this.#toName.splice(0);
    const ids = wrong.map(({ segment }) => segment);
    const files = await filesIn(this.#parts.engine, ids, this.#options.signal);
    for (const { segment, finding } of wrong) this.#tally.findings.push(`${finding}${heldFiles(files.get(segment))}`);
  }

  async #repair(): Promise<void> {
    const [{ allShards }, tally, wrong] = [this.#parts.engine, this.#tally, this.#toRepair.splice(0)];
    if (wrong.length === 0) return;
    const [before, counts] = [tally.counts, { phase: "repair", doneCount: 0, totalCount: wrong.length }];
    tally.counts = () => counts;
    if (!this.#hasRepaired) await allShards.repairMissing();
    this.#hasRepaired = true;
    for (const { segment, fragment } of wrong) await allShards.repair(segment, fragment);
    await allShards.repaired();
    for (const { segment: id, fragment } of wrong) {
      this.#options.signal.throwIfAborted();
      const segment = await allShards.segment(id);
      if (segment === null || (await this.#faultOf(segment, fragment)) === null) tally.repairedCount++;
      counts.doneCount++;
    }
    tally.counts = before;
  }
}
