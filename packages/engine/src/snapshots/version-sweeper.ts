/**
 * Removes the versions that only deleted snapshots have needed, and gives the inodes of earlier
 * releases their homes when a shard has its first snapshot, or a feed.
 *
 * A cut can only have read versions from itself up to the next kept cut. So the work grows with the
 * changes in between, and not with the tree. The state lists what is left to do.
 */
import { changeItemsMax, isOwnInode, isVersionNeeded, listAllDirents, listVersions } from "@cfs/namespace";
import type { KvKey, VersionId } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../shards/shards.ts";
import { changeSnapshotsIn } from "./snapshots.ts";

/** Of one round: so a long adoption does not keep the space of deleted snapshots waiting. */
const adoptPagesMax = 64;

export class VersionSweeper {
  readonly #shards: Pick<Shards, "list">;
  readonly #adopting = new Map<Shard, KvKey>();
  #isClosed = false;

  constructor(shards: Pick<Shards, "list">) {
    this.#shards = shards;
  }

  async round(): Promise<void> {
    for (const shard of this.#shards.list) for (const cut of shard.state.versions.cuts.dropped) await this.#sweep(shard, cut);
    let pagesLeft = adoptPagesMax;
    for (const shard of this.#shards.list) {
      const { versions, feed } = shard.state;
      while ((versions.newest > 0 || feed.isOn) && !versions.cuts.isAdopted && !this.#isClosed && pagesLeft-- > 0) await this.#adopt(shard);
    }
  }

  async #sweep(shard: Shard, cut: number): Promise<void> {
    const { state } = shard;
    const range = { begin: cut, end: state.versions.cuts.kept.find((kept) => kept > cut) ?? Infinity };
    for (let after: VersionId | null = null; !this.#isClosed;) {
      const page: VersionId[] = await listVersions(state, range, after, changeItemsMax);
      const versions = page.filter((id) => !isVersionNeeded(state, state.versions, id));
      if (versions.length > 0) await changeSnapshotsIn(shard, { kind: "sweep", versions });
      if (page.length < changeItemsMax) return void (await changeSnapshotsIn(shard, { kind: "swept", cut }));
      after = page.at(-1) ?? null;
    }
  }

  /** One page. A name that the store does not have yet is younger than the homes. */
  async #adopt(shard: Shard): Promise<void> {
    const { state, machine } = shard;
    const isOwn = isOwnInode(state);
    machine.store();
    const { dirents, next } = await listAllDirents(machine.space, this.#adopting.get(shard) ?? null, changeItemsMax);
    const names = dirents.filter(({ ino }) => isOwn(ino) && state.inode(ino)?.home === undefined);
    if (names.length > 0) await changeSnapshotsIn(shard, { kind: "adopt", names });
    if (next === null) await changeSnapshotsIn(shard, { kind: "adopt", names: [] });
    else this.#adopting.set(shard, next);
  }

  close(): void {
    this.#isClosed = true;
  }
}
