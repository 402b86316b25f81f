/**
 * The drives of a segment store: those that it can use, what the table of drives says about them,
 * and the planner for both.
 *
 * Invariant: `planner` is the same object as long as nothing about the drives has changed.
 */
import { CfsError, inParallel } from "@cfs/core";
import type { FragmentPlace } from "@cfs/namespace";
import { mayBeDisk } from "../device/disk-use.ts";
import { DriveRooms } from "./drive-rooms.ts";
import type { DrivePresence, FragmentDrive } from "./fragment-drive.ts";
import type { Layout } from "./placement.ts";
import { Planner } from "./planner.ts";
import type { PlannedDrive, PlannedSegment } from "./planner.ts";
import type { ShardTerm } from "./shard-fences.ts";
import { UsualDelay } from "./usual-delay.ts";

export type TableDrive = Omit<PlannedDrive, "presence">;

export interface PlacedFragment {
  readonly place: FragmentPlace;
  readonly fragmentBytes: number;
  readonly segment: number;
}

const headerBytes = 4096;
/** On one drive, where they share a sync. */
const freesInParallel = 32;
/** Of one drive. The sweeper of the next term frees the rest. */
const owedMax = 100_000;

/** Fragments of one drive that follow each other without a gap count as one. */
function joinNeighbours(fragments: readonly PlacedFragment[]): PlacedFragment[] {
  const joined: PlacedFragment[] = [];
  for (const next of fragments.toSorted(({ place: a }, { place: b }) => a.container - b.container || a.offsetBytes - b.offsetBytes)) {
    const last = joined.at(-1);
    const lastBytes = headerBytes + (last?.fragmentBytes ?? 0);
    if (last?.place.container !== next.place.container || last.place.offsetBytes + lastBytes !== next.place.offsetBytes) joined.push(next);
    else joined[joined.length - 1] = { ...last, fragmentBytes: lastBytes + next.fragmentBytes };
  }
  return joined;
}

export class StoreDrives {
  readonly usualDelay: UsualDelay = new UsualDelay();
  readonly #drives = new Map<number, FragmentDrive>();
  #table: readonly TableDrive[] = [];
  #nodes: ReadonlyMap<number, number> = new Map();
  #planned: { readonly planner: Planner; readonly seen: readonly (readonly [FragmentDrive, DrivePresence])[] } | null = null;
  /** By drive: the places that became free while it did not answer. */
  readonly #owed = new Map<number, Parameters<StoreDrives["free"]>[]>();
  #slow: ReadonlySet<number> = new Set();
  readonly rooms: DriveRooms = new DriveRooms();
  /** How often a drive did not take a new fragment. The segment may need a repair then. */
  detours = 0;
  protected hasSeveralNodes = false;
  /** By their class. */
  protected disks: ReadonlySet<number> = new Set();
  /**
   * Is notified of the bytes that go to a drive; Infinity when the drive has turned out to be full.
   */
  onSpent: ((drive: number, bytes: number) => void) | null = null;
  /**
   * In which this node changes the fragments of a segment; null stands for a probe. Undefined in an
   * epoch. Throws STALE_HANDLE when the shard has left this node.
   */
  termOf: (segment: number | null) => ShardTerm | undefined = () => undefined;

  addDrive(drive: FragmentDrive): void {
    this.#drives.set(drive.index, drive);
    this.hasSeveralNodes = [...this.#drives.values()].some(({ node }) => node !== drive.node);
    this.#planned = null;
  }

  /** The drive is gone for reads and writes. Returns it; null when it was not there. */
  removeDrive(index: number): FragmentDrive | null {
    const drive = this.drive(index);
    if (this.#drives.delete(index)) this.#planned = null;
    return drive;
  }

  /** The drives that there should be, missing ones too. */
  get table(): readonly TableDrive[] {
    return this.#table;
  }

  setTable(table: readonly TableDrive[]): void {
    if (JSON.stringify(table) === JSON.stringify(this.#table)) return;
    this.#table = table;
    this.#nodes = new Map(table.map(({ index, node }) => [index, node]));
    this.disks = new Set(table.filter(({ driveClass }) => mayBeDisk(driveClass)).map(({ index }) => index));
    this.#planned = null;
    for (const drive of this.#owed.keys()) if (!table.some(({ index }) => index === drive)) this.#owed.delete(drive);
  }

  get planner(): Planner {
    if (this.#planned?.seen.every(([drive, presence]) => drive.presence === presence) === true) return this.#planned.planner;
    this.#planned = { planner: this.#plan(this.#slow), seen: [...this.#drives.values()].map((drive) => [drive, drive.presence]) };
    return this.#planned.planner;
  }

  #plan(slow: ReadonlySet<number>): Planner {
    const present = [...this.#drives.values()];
    const byIndex = new Map<number, TableDrive>(
      present.map(({ index, node }) => [index, { index, node, isLeaving: false, isExpected: true }]),
    );
    for (const drive of this.#table) byIndex.set(drive.index, drive);
    const drives = [...byIndex.values()].map((drive) => ({ ...drive, presence: this.drive(drive.index)?.presence ?? "lost" }));
    return new Planner(
      drives.map((drive) => (slow.has(drive.index) ? { ...drive, isAvoided: true } : drive)),
      drives.length,
      this.rooms,
    );
  }

  /** Of an average node, for `windowsOf`. */
  get drivesOfNode(): { readonly diskCount: number; readonly flashCount: number } {
    const { nodeCount } = this;
    return { diskCount: this.disks.size / nodeCount, flashCount: (this.#table.length - this.disks.size) / nodeCount };
  }

  /** Such a drive is much slower than others while it is healthy. */
  isDiskBesideSsds(drive: number): boolean {
    return this.disks.has(drive) && this.disks.size < this.#table.length;
  }

  /** A drive has stored a fragment for which a writer waits. */
  noteStored(drive: number, tookMs: number, nowMs: number): void {
    const node = this.#nodes.get(drive);
    if (node !== undefined && !this.isDiskBesideSsds(drive)) this.usualDelay.note(node, tookMs, nowMs);
  }

  /** Drives that new segments avoid, because they have held up writes. */
  get slow(): ReadonlySet<number> {
    return this.#slow;
  }

  /** Returns false and changes nothing if the safety of new segments needs one of the drives. */
  trySetSlow(drives: readonly number[]): boolean {
    const slow = new Set([...this.#slow, ...drives]);
    if (this.#plan(slow).preferred.some(({ index }) => drives.includes(index))) return false;
    this.#slow = slow;
    this.#planned = null;
    return true;
  }

  setFast(drive: number): void {
    this.#slow = new Set([...this.#slow].filter((one) => one !== drive));
    this.#planned = null;
  }

  /** k+m of what is written now; null without a healthy drive. */
  get layout(): Layout | null {
    return this.planner.layout;
  }

  /** The drives that take new data. */
  get driveIndexes(): readonly number[] {
    return this.planner.writable.map(({ index }) => index);
  }

  /** The nodes that take new data; at least one. */
  get nodeCount(): number {
    return Math.max(1, new Set(this.planner.writable.map(({ node }) => node)).size);
  }

  isWritable(drive: number): boolean {
    return this.planner.writable.some(({ index }) => index === drive);
  }

  /** It can be read. */
  isHere(drive: number): boolean {
    return this.#drives.get(drive)?.presence === "here";
  }

  /** What lies there stays there, though nobody can read it at the moment. */
  isAway(drive: number): boolean {
    return this.#drives.get(drive)?.presence === "away";
  }

  drive(index: number): FragmentDrive | null {
    return this.#drives.get(index) ?? null;
  }

  /** Another drive for a fragment of a new segment. It is added to `tried`. */
  takeSpare(
    segment: Pick<PlannedSegment, "id" | "m" | "hasOwnCode">,
    others: readonly (FragmentDrive | null)[],
    tried: Set<number>,
  ): FragmentDrive | null {
    this.detours++;
    const taken = others.flatMap((drive) => drive?.index ?? []);
    const spare = this.drive(this.planner.spare(segment, taken, tried) ?? -1);
    if (spare !== null) tried.add(spare.index);
    return spare;
  }

  /** Gives the space of one fragment back. A drive that does not answer does so at `freeOwed`. */
  async free(place: FragmentPlace, fragmentBytes: number, segment: number | null): Promise<void> {
    if (place.container === 0) return;
    const [drive, by] = [this.drive(place.drive), this.termOf(segment)];
    if (drive?.presence !== "here") return this.#owe(place, fragmentBytes, segment);
    try {
      await drive.free(place, fragmentBytes + headerBytes, by);
    } catch (reason) {
      if (CfsError.from(reason).code === "UNREACHABLE") this.#owe(place, fragmentBytes, segment);
      throw reason;
    }
  }

  /** As `free`, for fragments of one shard. It has ended on all drives when it fails. */
  async freeJoined(fragments: readonly PlacedFragment[]): Promise<void> {
    const byDrive = Map.groupBy(fragments, ({ place }) => place.drive);
    await inParallel(byDrive.values(), byDrive.size, (ofDrive) =>
      inParallel(joinNeighbours(ofDrive), freesInParallel, ({ place, fragmentBytes, segment }) => this.free(place, fragmentBytes, segment)),
    );
  }

  #owe(place: FragmentPlace, fragmentBytes: number, segment: number | null): void {
    if (!this.#table.some(({ index }) => index === place.drive)) return;
    const owed = this.#owed.get(place.drive) ?? [];
    this.#owed.set(place.drive, owed);
    if (owed.length < owedMax) owed.push([place, fragmentBytes, segment]);
  }

  /** A drive is back: it frees the fragments that were deleted or stored elsewhere meanwhile. */
  async freeOwed(drive: number): Promise<void> {
    const owed = this.#owed.get(drive) ?? [];
    while (this.isHere(drive)) {
      const next = owed.pop();
      if (next === undefined) return;
      await this.free(...next).catch((reason: unknown) => {
        // The shard has moved, so the sweeper of that roster frees the fragment.
        if (CfsError.from(reason).code !== "STALE_HANDLE") throw reason;
      });
    }
  }
}
