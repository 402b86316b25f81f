/**
 * Finds the tenant whose own snapshots hold a version of file content. Those of a directory above
 * do not count, because its administrator cannot delete them.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ownerOfKey, snapshotsMax } from "@cfs/namespace";
import type { KvState, Snapshot, VersionId } from "@cfs/namespace";
import type { Views } from "../../shards/views/views.ts";

export class SnapshotTenants {
  readonly #views: Views;
  /** That of the snapshot's directory, which never changes at a cut. */
  readonly #treeByCut = new RecentMap<number, InodeNumber | 0>(2 * snapshotsMax);

  constructor(views: Views) {
    this.#views = views;
  }

  /** The directory of that tenant, or 0. `named`: the snapshots by their cuts. */
  async holderOf(state: KvState, id: VersionId, named: ReadonlyMap<number, Snapshot>): Promise<InodeNumber | 0> {
    if (state.trees.number === 0) return 0;
    const cuts = state.versions.cutsOf(id).reverse();
    const [newest] = cuts;
    const tenant = newest === undefined ? 0 : state.trees.reductionOf(state.at(newest).inode(ownerOfKey(id.key))?.tree).tenant;
    if (tenant === 0) return 0;
    for (const cut of cuts) {
      const tree = this.#treeByCut.get(cut) ?? (await this.#readTree(named.get(cut)));
      if (state.trees.isWithin(tree, tenant)) return tenant;
    }
    return 0;
  }

  async #readTree(snapshot: Snapshot | undefined): Promise<InodeNumber | 0> {
    if (snapshot === undefined) return 0;
    try {
      const tree = (await this.#views.inode(snapshot.cut, snapshot.root))?.tree ?? 0;
      this.#treeByCut.set(snapshot.cut, tree);
      return tree;
    } catch (reason) {
      // It was deleted during the count.
      if (CfsError.from(reason).code === "STALE_HANDLE") return 0;
      throw reason;
    }
  }
}
