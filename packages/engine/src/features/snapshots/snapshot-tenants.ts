/**
 * Finds the tenant whose own snapshots hold a version of file content. Those of a directory above
 * do not count, because its administrator cannot delete them.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ownerOfKey, snapshotsMax } from "@cfs/namespace";
import type { KvState, Snapshot, VersionId } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import { tableOf } from "../../shards/views/tree-table.ts";
import type { Views } from "../../shards/views/views.ts";

interface Holder {
  /** Its directory, or 0. */
  readonly tenant: InodeNumber | 0;
  /** The answer holds until one of these ends, or gets its name. */
  readonly cuts: readonly number[];
}

const nobody: Holder = { tenant: 0, cuts: [] };

export class SnapshotTenants {
  readonly #views: Views;
  /** That of the snapshot's directory, which never changes at a cut. */
  readonly #treeByCut = new RecentMap<number, InodeNumber | 0>(2 * snapshotsMax);
  /** By the number of the table, which all shards copy. */
  readonly #stamps = new RecentMap<number, number>(4);

  constructor(views: Views) {
    this.#views = views;
  }

  /** Changes when a tenant comes or goes, and not with each quota or volume. */
  async stampOf(state: KvState): Promise<number> {
    const { number } = state.trees;
    const known = number === 0 ? 0 : this.#stamps.get(number);
    if (known !== undefined) return known;
    const tenants = [...(await tableOf(state)).values()].filter(({ uses, isCounted }) => isCounted && uses.includes("tenant"));
    const stamp = tenants.length === 0 ? 0 : crc32c(Buffer.from(tenants.map(({ root }) => root).join()));
    if (state.trees.number === number) this.#stamps.set(number, stamp);
    return stamp;
  }

  /** `named`: the snapshots by their cuts. */
  async holderOf(state: KvState, id: VersionId, named: ReadonlyMap<number, Snapshot>): Promise<Holder> {
    const cuts = state.trees.number === 0 ? [] : state.versions.cutsOf(id).reverse();
    const [newest] = cuts;
    const tenant = newest === undefined ? 0 : state.trees.reductionOf(state.at(newest).inode(ownerOfKey(id.key))?.tree).tenant;
    if (tenant === 0) return nobody;
    for (const cut of cuts) {
      const tree = this.#treeByCut.get(cut) ?? (await this.#readTree(named.get(cut)));
      if (state.trees.isWithin(tree, tenant)) return { tenant, cuts: [cut] };
    }
    return { tenant: 0, cuts: cuts.filter((cut) => !named.has(cut)) };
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
