/**
 * Removes the versions that only deleted snapshots have needed, and gives the inodes of earlier
 * releases their homes when a shard has its first snapshot, or a feed.
 *
 * A cut can only have read versions from itself up to the next kept cut. So the work grows with the
 * changes in between, and not with the tree. The state lists what is left to do.
 */
import type { InodeNumber } from "@cfs/core";
import { changeItemsMax, direntKeyFrom, parseDirentKey, isOwnInode, isVersionNeeded, listAllDirents, listVersions } from "@cfs/namespace";
import type { KvKey, PlacedDirent, VersionId } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import { Walk } from "../../shards/walk/walk.ts";
import { changeSnapshotsIn } from "./snapshots.ts";

type NamePage = { readonly shard: Shard; readonly items: readonly PlacedDirent[]; readonly next: KvKey | null };

/** Of one round: so a long adoption does not keep the space of deleted snapshots waiting. */
const adoptPagesMax = 64;

function savedCursorOf({ state }: Shard): KvKey {
  const [parent = 0, hash = 0] = state.figures.get("homes")?.amounts ?? [];
  return direntKeyFrom(parent as InodeNumber, hash);
}

export class VersionSweeper {
  readonly #shards: Pick<Shards, "list">;
  readonly #adopting = new WeakMap<Shard, KvKey>();
  readonly walk: Walk = new Walk();

  constructor(shards: Pick<Shards, "list">) {
    this.#shards = shards;
  }

  async round(pagesMax: number = adoptPagesMax): Promise<void> {
    for (const shard of this.#shards.list)
      for (const cut of shard.isLed ? shard.state.versions.cuts.dropped : []) await shard.turn(() => this.#sweep(shard, cut));
    await this.walk.run({ pages: this.#unadopted(), step: (page) => page.shard.turn(() => this.#adopt(page)), pagesMax });
    for (const shard of this.#shards.list) if (this.#adopting.has(shard)) await shard.turn(() => this.#saveCursor(shard));
  }

  /** The next leader then repeats one round at most. */
  async #saveCursor(shard: Shard): Promise<void> {
    const next = this.#adopting.get(shard);
    if (next === undefined || !shard.state.figures.areKept) return;
    const { parent, hash } = parseDirentKey(next);
    if (savedCursorOf(shard) === direntKeyFrom(parent, hash)) return;
    const command = { type: "changeFigures", kind: "homes", basis: [], amounts: [parent, hash] } as const;
    await shard.commit(command, `shard ${shard.id} rejected the progress of its search for homes`);
  }

  async #sweep(shard: Shard, cut: number): Promise<void> {
    const { state } = shard;
    const range = { begin: cut, end: state.versions.cuts.kept.find((kept) => kept > cut) ?? Infinity };
    await this.walk.run({
      pages: pagesOf<VersionId>(changeItemsMax, (last) => listVersions(state, range, last, changeItemsMax)),
      step: async ({ items, isLast }) => {
        shard.mustLead();
        const versions = items.filter((id) => !isVersionNeeded(state, state.versions, id));
        if (versions.length > 0) await changeSnapshotsIn(shard, { kind: "sweep", versions });
        if (isLast) await changeSnapshotsIn(shard, { kind: "swept", cut });
      },
    });
  }

  /** A name that the store does not have yet is younger than the homes. */
  async *#unadopted(): AsyncGenerator<NamePage, void, void> {
    for (const shard of this.#shards.list) {
      if (!shard.isLed) continue;
      const { versions, feed } = shard.state;
      while (shard.isLed && (versions.newest > 0 || feed.isOn) && !versions.cuts.isAdopted) {
        shard.machine.store();
        const { dirents, next } = await listAllDirents(
          shard.machine.space,
          this.#adopting.get(shard) ?? savedCursorOf(shard),
          changeItemsMax,
        );
        yield { shard, items: dirents, next };
      }
    }
  }

  async #adopt({ shard, items, next }: NamePage): Promise<void> {
    const isOwn = isOwnInode(shard.state);
    const names = items.filter(({ ino }) => isOwn(ino) && shard.state.inode(ino)?.home === undefined);
    if (names.length > 0) await changeSnapshotsIn(shard, { kind: "adopt", names });
    if (next !== null) return void this.#adopting.set(shard, next);
    await changeSnapshotsIn(shard, { kind: "adopt", names: [] });
    this.#adopting.delete(shard);
  }
}
