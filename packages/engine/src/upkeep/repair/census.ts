/**
 * Where the data lies, which losses it survives, and how much of it has to move. It adds up single
 * segments, and the estimates for cohorts (cohort-census.ts). It trusts no counter of a worker.
 * Pure.
 */
import type { Code } from "@cfs/core";
import { fragmentHeaderBytes } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Planner, Tolerance } from "@cfs/storage";
import { lowerOf } from "./layout-tally.ts";

export interface DriveLoad {
  fragments: number;
  bytes: number;
}

/** The segments of one code on one class that files use. */
export interface CodeLoad extends Code {
  readonly hasOwnCode: boolean;
  /** Empty if their drives have several classes, or none. */
  readonly driveClass: string;
  segmentCount: number;
  storedBytes: number;
  rawBytes: number;
  tolerance: Tolerance;
}

const censusSums = [
  "segmentCount",
  "unreadableBytes",
  "doubtfulBytes",
  "degradedBytes",
  "nodeRiskBytes",
  "domainRiskBytes",
  "moveBytes",
  "reencodeBytes",
  "unplacedFragments",
] as const;

/** The result of a census as plain data, for another node. */
export interface CensusResult {
  readonly sums: Readonly<Record<string, number>>;
  readonly tolerance: Tolerance | null;
  readonly loads: readonly (readonly [drive: number, DriveLoad])[];
  /** An older release does not report them. */
  readonly codes?: readonly CodeLoad[];
}

/** What a segment needs. */
export interface Needs {
  readonly isUnreadable: boolean;
  /** Fragments that can move, and those that find no drive. */
  readonly moveCount: number;
  readonly unplacedCount: number;
  readonly isNarrow: boolean;
}

const noNeeds: Needs = { isUnreadable: false, moveCount: 0, unplacedCount: 0, isNarrow: false };

export function isNarrow(planner: Planner, segment: Segment): boolean {
  return segment.liveBytes > 0 && segment.places.length > 0 && (planner.mustReencode(segment) || planner.isTooWide(segment));
}

export class Census {
  /** The drives as they were when it began. */
  readonly planner: Planner;
  readonly isBalancing: boolean;
  readonly #loads = new Map<number, DriveLoad>();
  readonly #codes = new Map<string, CodeLoad>();
  segmentCount = 0;
  /** Of the segment that survives least; null without data. */
  tolerance: Tolerance | null = null;
  /** File data with too few fragments on drives that answer. */
  unreadableBytes = 0;
  /** Further file data of which the sums cannot tell whether it has enough. */
  doubtfulBytes = 0;
  /** File data that can be read, and lacks a fragment. */
  degradedBytes = 0;
  /** File data that the loss of one node makes unreadable. */
  nodeRiskBytes = 0;
  /** File data that the loss of one failure domain makes unreadable. */
  domainRiskBytes = 0;
  /** Of fragments that are to be rebuilt or moved. */
  moveBytes = 0;
  /** File data that is to be stored in another layout. */
  reencodeBytes = 0;
  /** They have to move, and no drive can take them. */
  unplacedFragments = 0;
  /** A drive that goes has fragments of segments that are about to be deleted. */
  isWaitingForDeletes = false;
  hasOwnCodes = false;

  constructor(planner: Planner, isBalancing: boolean) {
    this.planner = planner;
    this.isBalancing = isBalancing;
  }

  /** What lies on a drive, also of segments that wait for their deletion. */
  loadOf(drive: number): Readonly<DriveLoad> {
    return this.#loads.get(drive) ?? { fragments: 0, bytes: 0 };
  }

  get codes(): readonly Readonly<CodeLoad>[] {
    return [...this.#codes.values()];
  }

  get result(): CensusResult {
    return {
      sums: Object.fromEntries(censusSums.map((name) => [name, this[name]])),
      tolerance: this.tolerance,
      loads: [...this.#loads],
      codes: this.codes,
    };
  }

  /** Adds the census of other shards. */
  merge({ sums, tolerance, loads, codes = [] }: CensusResult): void {
    for (const load of codes) this.#addCode(load);
    for (const name of censusSums) this[name] += sums[name] ?? 0;
    if (tolerance !== null) this.#lower(tolerance);
    for (const [drive, { fragments, bytes }] of loads) this.addLoad(drive, fragments, bytes);
  }

  addLoad(drive: number, fragments: number, bytes: number): void {
    const old = this.loadOf(drive);
    this.#loads.set(drive, { fragments: old.fragments + fragments, bytes: old.bytes + bytes });
  }

  add(segment: Segment): Needs {
    const { places, fragmentBytes, liveBytes } = segment;
    this.segmentCount++;
    this.hasOwnCodes ||= segment.hasOwnCode === true;
    if (places.length === 0 && segment.copy === undefined) this.unreadableBytes += liveBytes;
    for (const { drive } of places) this.addLoad(drive, 1, fragmentBytes);
    this.isWaitingForDeletes ||= liveBytes === 0 && places.some(({ drive }) => this.planner.isGoing(drive));
    return places.length === 0 || liveBytes === 0 ? noNeeds : this.judge(segment);
  }

  /** For a live segment with places, whose loads are counted already. */
  judge(segment: Segment): Needs {
    if (!this.#addRisk(segment)) return { ...noNeeds, isUnreadable: true };
    const moves = this.planner.repairs(segment);
    const moveCount = moves.filter(({ to }) => to !== null).length;
    const needs = { isUnreadable: false, moveCount, unplacedCount: moves.length - moveCount, isNarrow: isNarrow(this.planner, segment) };
    this.moveBytes += moveCount * segment.fragmentBytes;
    this.unplacedFragments += needs.unplacedCount;
    if (needs.isNarrow) this.reencodeBytes += segment.liveBytes;
    return needs;
  }

  #addCode(load: CodeLoad): void {
    const key = `${load.k} ${load.m} ${load.hasOwnCode} ${load.driveClass}`;
    const known = this.#codes.get(key);
    this.hasOwnCodes ||= load.hasOwnCode;
    if (known === undefined) return void this.#codes.set(key, { ...load });
    known.segmentCount += load.segmentCount;
    known.storedBytes += load.storedBytes;
    known.rawBytes += load.rawBytes;
    known.tolerance = lowerOf(known.tolerance, load.tolerance);
  }

  #lower(own: Tolerance): void {
    this.tolerance = lowerOf(this.tolerance ?? own, own);
  }

  /** Returns whether the segment can be read. */
  #addRisk(segment: Segment): boolean {
    const { k, m, hasOwnCode = false, liveBytes, fragmentBytes } = segment;
    const own = this.planner.tolerance(segment);
    this.#lower(own);
    const [driveClass, rawBytes] = [this.planner.classOf(segment) ?? "", (k + m) * (fragmentBytes + fragmentHeaderBytes)];
    this.#addCode({ k, m, hasOwnCode, driveClass, segmentCount: 1, storedBytes: liveBytes, rawBytes, tolerance: own });
    if (own.drives < 0) this.unreadableBytes += liveBytes;
    else if (own.drives < segment.m) this.degradedBytes += liveBytes;
    if (own.nodes === 0) this.nodeRiskBytes += liveBytes;
    if (own.domains === 0) this.domainRiskBytes += liveBytes;
    return own.drives >= 0;
  }
}
