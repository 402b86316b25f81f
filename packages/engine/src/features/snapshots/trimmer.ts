/**
 * A cut keeps the whole file system, but a snapshot shows one directory. This finds the versions of
 * file content that no snapshot shows.
 *
 * Invariant: a version counts as unshown only with a proof for each cut that reads it. The file
 * does not exist there, or it has one name, and that name lies outside the snapshot's directory.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ownerOfKey } from "@cfs/namespace";
import type { KvState, Snapshot, VersionId } from "@cfs/namespace";
import type { Views } from "../../shards/views/views.ts";

const directoriesMax = 256;
/** So many cuts are asked for a second reader. A mere figure is not worth more. */
const cutsComparedMax = 64;

/** For one pass: it remembers what it has found out. */
export class Trimmer {
  readonly #views: Views;
  readonly #snapshots: readonly Snapshot[];
  readonly #byCut: ReadonlyMap<number, Snapshot>;
  /** By directory: the cuts at which it lies outside their snapshot. */
  readonly #outside = new Map<InodeNumber, ReadonlySet<number>>();
  /** The regions of a file follow each other. */
  #file = { ino: 0, isShownAt: new Map<number, boolean>() };

  constructor(views: Views, snapshots: readonly Snapshot[]) {
    this.#views = views;
    this.#snapshots = snapshots;
    this.#byCut = new Map(snapshots.map((snapshot) => [snapshot.cut, snapshot]));
  }

  /**
   * The cuts that may show a version: none, the only one, or the newest two.
   * A second one is safe, and only keeps the version out of the figure of a single snapshot.
   */
  async readersOf(state: KvState, id: VersionId): Promise<number[]> {
    const ino = ownerOfKey(id.key);
    if (this.#file.ino !== ino) this.#file = { ino, isShownAt: new Map() };
    const { isShownAt } = this.#file;
    const cuts = state.versions.cutsOf(id).reverse();
    const readers: number[] = [];
    let askedCount = 0;
    for (const cut of cuts) {
      if (readers.length > 0 && ++askedCount >= cutsComparedMax) return [...readers, cut];
      if (!isShownAt.has(cut)) isShownAt.set(cut, await this.#isShownAt(state, ino, cut));
      if (isShownAt.get(cut) !== true) continue;
      readers.push(cut);
      if (readers.length > 1) break;
    }
    return readers;
  }

  async #isShownAt(state: KvState, ino: InodeNumber, cut: number): Promise<boolean> {
    const snapshot = this.#byCut.get(cut);
    // The snapshot of this cut may be about to get its name.
    if (snapshot === undefined || !state.versions.cuts.kept.includes(cut)) return true;
    const inode = state.at(cut).inode(ino);
    if (inode === null || inode.nlink === 0) return false;
    // The file may have been adopted after its version was saved.
    const home = inode.home ?? state.inode(ino)?.home;
    if (snapshot.root === rootInode || inode.nlink > 1 || home === undefined) return true;
    return !(await this.#outsideAt(home.parent)).has(cut) || (await this.#views.nameInHome(cut, { ino, home })) === null;
  }

  async #outsideAt(directory: InodeNumber): Promise<ReadonlySet<number>> {
    let cuts = this.#outside.get(directory);
    if (cuts === undefined) {
      cuts = new Set((await this.#views.placeOf(directory, this.#snapshots)).outside.map(({ cut }) => cut));
      if (this.#outside.size >= directoriesMax) this.#outside.clear();
      this.#outside.set(directory, cuts);
    }
    return cuts;
  }
}
