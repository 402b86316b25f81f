/**
 * The free space of the drives as placement sees it, and how much of it repairs may take. Pure.
 *
 * Invariant: a rebuild leaves users a twentieth of the file system, or half of what was free before
 * the loss if that is less. All nodes rebuild at once, so each takes only its part of a drive
 * between two measurements.
 */
import type { ClassedDrive } from "./targets.ts";

/** Both figures are without the reserve. */
export interface Room {
  readonly sizeBytes: number;
  /** Below 0 when the reserve is in use. */
  readonly freeBytes: number;
  readonly reserveBytes: number;
}

export type Rooms = ReadonlyMap<number, Room>;
export type DriveFullness = Required<Pick<ClassedDrive, "isTight" | "isFull" | "isSpent" | "isKeptForUsers" | "isKeptForState">>;

/** File data in the usual layout. */
export interface ClusterRoom {
  readonly availableBytes: number;
  /** What empty drives would take. */
  readonly emptyBytes: number;
  readonly isAnyLost: boolean;
}

/** A drive is nearly full when no more than this share is free, beside its reserve. */
const tightShare = 0.08;
/** Of the reserve. At half of it, a drive loses its journal. */
const spentShare = 0.4;
/** A disk reads so much in about the time of a seek. */
const seekBytes = 1 << 20;
const fragmentsPerReserve = 4;
const usersShareMax = 0.05;
/** Free space for one compaction of the whole state, and as much for its growth. */
const forState = { times: 2, shareMax: 0.5 } as const;
/** Of the reserve. A small drive stays at its limit for years, and each change starts a census. */
const hysteresisShare = 1 / 8;
/** A rebalance begins by itself when less than `below` is free, and it promises so much more. */
const stranded = { below: 0.3, factor: 1.1, share: 0.01 } as const;
const empty: DriveFullness = { isTight: false, isFull: false, isSpent: false, isKeptForUsers: false, isKeptForState: false };

export class DriveRooms {
  /** Another object after each measurement. A drive that does not answer keeps its last figures. */
  measured: Rooms = new Map();
  /** Uneven filling keeps much of the remaining space from users. */
  isStranded = false;
  emptyBytes: number = Infinity;
  /** For copies. Full drives free garbage only if a reserve can take such a fragment once more. */
  fragmentBytesMax: number = seekBytes;
  /** Data lacks fragments. Their drive may have left the table. */
  isRebuilding = false;
  /** The size of a copy of the state, for each drive that keeps space for one. */
  stateBytes: ReadonlyMap<number, number> = new Map();
  /** By drive, since the measurement. */
  readonly #spentBytes = new Map<number, number>();
  readonly #movedBytes = new Map<number, number>();
  readonly #fullness = new Map<number, DriveFullness>();
  #availableShare = 1;
  #usersShare = 0;

  note(rooms: Rooms, { availableBytes, emptyBytes, isAnyLost }: ClusterRoom): void {
    const knownCount = this.measured.size;
    this.measured = new Map([...this.measured, ...rooms]);
    this.emptyBytes = emptyBytes;
    this.#spentBytes.clear();
    this.#movedBytes.clear();
    const share = (this.#availableShare = availableBytes / Math.max(1, emptyBytes));
    if (!(isAnyLost || this.isRebuilding) || this.measured.size > knownCount) this.#usersShare = Math.min(usersShareMax, share / 2);
    let [freeBytes, sizeBytes] = [0, 0];
    this.fragmentBytesMax = seekBytes;
    for (const [drive, room] of rooms) {
      if (room.reserveBytes > 0) this.fragmentBytesMax = Math.min(this.fragmentBytesMax, room.reserveBytes / fragmentsPerReserve);
      freeBytes += Math.max(0, room.freeBytes);
      sizeBytes += room.sizeBytes;
      this.#judge(drive, room);
    }
    this.isStranded = !isAnyLost && share < stranded.below && freeBytes / sizeBytes > share * stranded.factor + stranded.share;
  }

  fullnessOf(drive: number): DriveFullness {
    return this.#fullness.get(drive) ?? empty;
  }

  /**
   * Between two measurements a drive could lose its whole reserve, so what it gets is taken off.
   * Returns whether its fullness has changed.
   */
  spend(drive: number, bytes: number): boolean {
    const room = this.measured.get(drive);
    if (room === undefined) return false;
    this.#spentBytes.set(drive, (this.#spentBytes.get(drive) ?? 0) + bytes);
    const [was, now] = [this.fullnessOf(drive), this.#judge(drive, room)];
    return (
      was.isTight !== now.isTight || was.isFull !== now.isFull || was.isSpent !== now.isSpent || was.isKeptForState !== now.isKeptForState
    );
  }

  /** False if the fragment has to wait for the next measurement. */
  tryMoveTo(drive: number, bytes: number, nodeCount: number): boolean {
    const { freeBytes = Infinity, sizeBytes = 0 } = this.measured.get(drive) ?? {};
    const [movedBytes, usersBytes] = [this.#movedBytes.get(drive) ?? 0, sizeBytes * this.#usersShare];
    const openBytes = freeBytes > usersBytes ? freeBytes - usersBytes : freeBytes / 4;
    if (movedBytes > 0 && (movedBytes + bytes) * nodeCount > openBytes) return false;
    this.#movedBytes.set(drive, movedBytes + bytes);
    return true;
  }

  #judge(drive: number, { sizeBytes, freeBytes, reserveBytes }: Room): DriveFullness {
    const was = this.fullnessOf(drive);
    const leftBytes = freeBytes - (this.#spentBytes.get(drive) ?? 0);
    const marginBytes = this.#availableShare > tightShare ? reserveBytes * hysteresisShare : 0;
    const keptBytes = Math.min(forState.times * (this.stateBytes.get(drive) ?? 0), forState.shareMax * sizeBytes);
    const isKeptForState = keptBytes > 0 && leftBytes <= keptBytes + (was.isKeptForState ? reserveBytes * hysteresisShare : 0);
    const now = {
      isKeptForState,
      isTight: isKeptForState || leftBytes <= (sizeBytes + reserveBytes) * tightShare + (was.isTight ? marginBytes : 0),
      isFull: leftBytes <= (was.isFull ? marginBytes : 0),
      isSpent: leftBytes <= -reserveBytes * spentShare,
      isKeptForUsers: Math.max(this.#availableShare, freeBytes / sizeBytes) < this.#usersShare,
    };
    this.#fullness.set(drive, now);
    return now;
  }
}
