/**
 * The order in which changes reach the bucket: a deletion, a rename and an empty file wait for the
 * earlier uploads below their directory. One pass builds it from the records, so it holds after a
 * restart and on the next leader.
 *
 * Invariant: a file waits only for one with an earlier place, and no file waits for a deletion. So
 * nothing waits in a circle.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { isBacked, keyOf } from "@cfs/namespace";
import type { Inode, UnsentInode, Waiting } from "@cfs/namespace";
import { partsOfUrl } from "../settings.ts";
import type { Errand } from "./errand.ts";
import { Successions } from "./successions.ts";

/**
 * The files of one renamed directory share its serial number, and keep their order by the second.
 */
export type Place = readonly [serial: number, innerSerial: number];

/** A file that the bucket lacks, or a directory whose entries may still lack their records. */
export interface Pending {
  readonly ino: InodeNumber;
  readonly kind: "upload" | "rename" | "empty" | "directory";
  readonly waiting: Waiting;
  /** Those above it, the nearest first. */
  readonly directories: readonly InodeNumber[];
  /** The first of them whose earlier uploads it waits for. */
  readonly depth: number;
  place: Place;
}

interface Queue {
  readonly all: Pending[];
  /** The bucket has those before this one. */
  at: number;
}

/** The later ones get their turn when these are sent. */
const pendingMax = 100_000;

export function comparePlaces(one: Place, other: Place): number {
  return one[0] - other[0] || one[1] - other[1];
}

export function kindOf(inode: Inode, { move }: UnsentInode): Pending["kind"] {
  if (inode.kind !== "file") return "directory";
  return inode.sizeBytes === 0 ? "empty" : move !== undefined || isBacked(inode) ? "rename" : "upload";
}

/** An empty file can get a later one (`seal`). It is the last in a renamed directory. */
export function placeOf(inode: Inode, entry: UnsentInode): Place {
  const [kind, { move, waiting }] = [kindOf(inode, entry), entry];
  if (waiting === null) return [Infinity, 0];
  if (kind === "empty") return [waiting.lastSerial, Number.MAX_SAFE_INTEGER];
  if (kind !== "rename" || move === undefined) return [waiting.firstSerial, 0];
  // In a renamed directory the uploads come first, then the copies, and then its own renames.
  return [move.serial, move.innerSerial > 0 ? move.innerSerial + 1 : Number(isBacked(inode))];
}

export class Order {
  readonly #errand: Errand;
  /** It has a writer since after that change, and nothing of it was closed before. */
  readonly #isOpen: (pending: Pending, serial: number) => boolean;
  #all: Pending[] = [];
  /** The earliest of those that did not fit. */
  #left: { place: Place; firstSerial: number } = { place: [Infinity, 0], firstSerial: Infinity };
  readonly #successions = new Successions();
  readonly #directories = new Map<InodeNumber, Pending>();
  /** By directory, all that lies below it. */
  readonly #byPlace = new Map<InodeNumber, Queue>();
  readonly #byFirstChange = new Map<InodeNumber, Queue>();

  constructor(errand: Errand, isOpen: (pending: Pending, serial: number) => boolean) {
    this.#errand = errand;
    this.#isOpen = isOpen;
  }

  /** Null if nothing waits for it. */
  add(inode: Inode, entry: UnsentInode): Pending | null {
    const errand = this.#errand;
    const [kind, { waiting }] = [kindOf(inode, entry), entry];
    if (waiting === null) return null;
    const isRenamed = (): boolean => entry.heldKey !== "" || errand.marked(inode.ino)?.mark.key !== keyOf(errand.state, inode);
    if (kind === "directory" && inode.entryCount === 0 && !isRenamed()) return null;
    const directories: InodeNumber[] = [];
    for (let at: Inode | null = inode; at?.home !== undefined && at.ino !== errand.setting.root; at = errand.state.inode(at.home.parent))
      directories.push(at.home.parent);
    const depth = Math.min(entry.move?.depth ?? 0, directories.length - 1);
    const pending = { ino: inode.ino, kind, waiting, directories, depth, place: placeOf(inode, entry) };
    if (this.#all.push(pending) === 2 * pendingMax) this.#prune();
    return pending;
  }

  #prune(): void {
    for (const { place, waiting } of this.#all.sort((one, other) => comparePlaces(one.place, other.place)).splice(pendingMax)) {
      if (comparePlaces(place, this.#left.place) < 0) this.#left.place = place;
      this.#left.firstSerial = Math.min(this.#left.firstSerial, waiting.firstSerial);
    }
  }

  /** After all calls of `add`. */
  addRemoval(key: string, gone: Waiting): void {
    if (gone.firstSerial < gone.lastSerial) this.#successions.add(this.#walk(key).directories, gone);
  }

  /** Ends the building. Returns the files that must ask `blockerOf`, by their places. */
  seal(): Pending[] {
    this.#prune();
    for (const pending of this.#all) {
      if (pending.kind === "directory") this.#directories.set(pending.ino, pending);
      if (pending.kind !== "empty") continue;
      const place: Place = [this.#successions.horizonOf(scopeOf(pending), pending.waiting), pending.place[1]];
      pending.place = comparePlaces(place, this.#left.place) < 0 ? place : this.#left.place;
    }
    fill(
      this.#byFirstChange,
      this.#all.sort((one, other) => one.waiting.firstSerial - other.waiting.firstSerial),
    );
    fill(
      this.#byPlace,
      this.#all.sort((one, other) => comparePlaces(one.place, other.place)),
    );
    return this.#all.filter(({ kind }) => kind === "rename" || kind === "empty");
  }

  /** What the file waits for. "later": the next pass can tell. */
  blockerOf(pending: Pending): Pending | "later" | null {
    const { kind, place, directories } = pending;
    if (kind === "upload" || kind === "directory") return null;
    if (place[0] > this.#errand.serial) return "later";
    const isEarlier = (other: Pending): boolean => comparePlaces(other.place, place) < 0;
    return this.#directoryAmong(directories, place[0]) ?? this.#first(this.#byPlace.get(scopeOf(pending)), place[0], isEarlier);
  }

  /** What the deletion of the key waits for. */
  blockerOfDeletion(key: string, gone: Waiting): Pending | "later" | null {
    const { directories, isInTheWay } = this.#walk(key);
    if (isInTheWay) return null;
    const scope = directories[0] as InodeNumber;
    const horizon = this.#successions.horizonOf(scope, gone);
    const isEarlier = (other: Pending): boolean => other.waiting.firstSerial <= horizon;
    const blocker = this.#directoryAmong(directories, horizon) ?? this.#first(this.#byFirstChange.get(scope), horizon, isEarlier);
    return blocker ?? (horizon > this.#errand.serial || horizon >= this.#left.firstSerial ? "later" : null);
  }

  /** It may have handed its rename on to entries that the pass had seen already. */
  #directoryAmong(directories: readonly InodeNumber[], serial: number): Pending | undefined {
    return directories
      .map((ino) => this.#directories.get(ino))
      .find((pending) => pending !== undefined && pending.waiting.firstSerial <= serial);
  }

  #first(queue: Queue | undefined, serial: number, isEarlier: (pending: Pending) => boolean): Pending | null {
    if (queue === undefined) return null;
    for (let at = queue.at; at < queue.all.length; at++) {
      const pending = queue.all[at] as Pending;
      if (!isEarlier(pending)) break;
      const hasArrived = this.#hasArrived(pending);
      if (!hasArrived && !this.#isOpen(pending, serial)) return pending;
      if (!hasArrived) continue;
      // The open files before it move up, so that no call looks at it again.
      queue.all.copyWithin(queue.at + 1, queue.at, at);
      queue.at++;
    }
    return null;
  }

  /** Only the next pass knows what has become of a directory, or of a file that was removed. */
  #hasArrived({ ino, kind }: Pending): boolean {
    const errand = this.#errand;
    if (kind === "directory") return false;
    const waiting = errand.entry(ino)?.waiting ?? null;
    return waiting === null ? (errand.state.inode(ino)?.nlink ?? 0) > 0 : waiting.firstSerial > errand.serial;
  }

  /**
   * The directories of the key that still exist, the nearest first. So `rm -r` counts as one
   * deletion in the parent. `isInTheWay`: a name on its path has changed its kind, and some stores
   * refuse the new keys until the old ones are gone.
   */
  #walk(key: string): { readonly directories: InodeNumber[]; readonly isInTheWay: boolean } {
    const { state, setting } = this.#errand;
    const names = key.slice(partsOfUrl(setting.url).prefix.length).split("/");
    const directories = [setting.root];
    for (const [at, name] of names.entries()) {
      const dirent = name === "" ? null : state.dirent(directories[0] as InodeNumber, name as Name);
      if (dirent === null) break;
      const isLast = at === names.length - 1;
      if (isLast === (dirent.kind === "directory")) return { directories, isInTheWay: true };
      if (!isLast) directories.unshift(dirent.ino);
    }
    return { directories, isInTheWay: false };
  }
}

export function scopeOf({ directories, depth }: Pending): InodeNumber {
  return directories[depth] as InodeNumber;
}

function fill(queues: Map<InodeNumber, Queue>, sorted: readonly Pending[]): void {
  for (const pending of sorted)
    for (const directory of pending.directories) {
      const queue = queues.get(directory) ?? { all: [], at: 0 };
      if (queue.all.push(pending) === 1) queues.set(directory, queue);
    }
}
