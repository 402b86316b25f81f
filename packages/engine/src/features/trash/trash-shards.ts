/**
 * The trash in the shards of all nodes, as one node reaches it.
 *
 * Nodes of older releases answer none of these calls, so callers first see that a trash was set.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { inlineBytesMax, mayAccess, mayExecute, shardOf, transactionText, trashEntryKey } from "@cfs/namespace";
import type { Caller, Inode, KvState, TrashChange, TrashId, TrashSettings, TrashSums } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { ListedTrash } from "@cfs/session/server";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { dateOf } from "./doubted-dates.ts";

export interface DirectoryFacts extends Pick<Inode, "parent" | "home"> {
  readonly isLive: boolean;
  /** Of a removed directory that is in the trash. */
  readonly lastName: Name | null;
  readonly mayEnter: boolean;
}

export interface Scanned {
  readonly entries: readonly ListedTrash[];
  /** Null at the end. */
  readonly last: TrashId | null;
}

interface TrashCalls {
  trashOfShard(shard: number, after: TrashId | null, limit: number): Promise<Scanned>;
  trashOfDirectory(parent: InodeNumber, after: TrashId | null, limit: number): Promise<Scanned[]>;
  trashEntry(id: TrashId): ListedTrash | null;
  trashDirectory(ino: InodeNumber, caller: Caller): DirectoryFacts | null;
  trashPurge(shard: number, ids: readonly TrashId[]): Promise<TrashId[]>;
  trashSettle(settings: TrashSettings): Promise<void>;
  trashSums(): TrashSums;
  trashJudge(): Promise<void>;
  trashShrink(share: number): Promise<void>;
  trashHasTier(): boolean;
}

export async function changeTrashIn(shard: Shard, change: TrashChange): Promise<void> {
  await shard.commit({ type: "changeTrash", change }, `shard ${shard.id} rejected the step "${change.kind}" of the trash`);
}

/** Without its path. */
function listed(state: KvState, id: TrashId): ListedTrash | null {
  const [entry, hold, inode] = [state.trash.entry(id), state.trash.hold(id.ino), state.inode(id.ino)];
  if (entry === null || hold === null || inode === null) return null;
  const { kind, uid, sizeBytes } = inode;
  const heldBytes = Math.floor(hold.heldBytes / Math.max(hold.entryCount, 1));
  return {
    ...id,
    kind,
    uid,
    sizeBytes,
    heldBytes,
    removerUid: entry.removerUid,
    expiresMs: dateOf(entry.expiresMs),
    path: "",
    isParentLive: false,
  };
}

/** A removal over two shards is answered before the shard of its inode has the entry. */
export async function whenFinished(shard: Shard): Promise<void> {
  const openIds = (): string[] =>
    shard.state.transactions().prepared.flatMap(({ id }) => (shard.isDark(id.shard) ? [] : transactionText(id)));
  for (const earlier = new Set(openIds()); openIds().some((id) => earlier.has(id));) await shard.whenReleased();
}

async function scan(shard: Shard, parent: InodeNumber | 0, after: TrashId | null, limit: number): Promise<Scanned> {
  await whenFinished(shard);
  const { state } = shard;
  const ids = await state.trash.list(parent, after, limit);
  return { entries: ids.flatMap((id) => listed(state, id) ?? []), last: ids[limit - 1] ?? null };
}

function factsOf(state: KvState, ino: InodeNumber, caller: Caller): DirectoryFacts | null {
  const inode = state.inode(ino);
  if (inode?.kind !== "directory") return null;
  const { parent, home, nlink, uid } = inode;
  const mayEnter = uid === caller.uid || mayAccess(state, inode, caller, mayExecute);
  return { parent, home, isLive: nlink > 0, lastName: state.trash.hold(ino)?.name ?? null, mayEnter };
}

/** Clones share their bytes, so the sum can exceed all that the shard stores. */
export function trashSumsOf({ state }: Shard): TrashSums {
  const [{ entryCount, heldBytes }, { segmentLiveBytes, journalLiveBytes, reservedBytes }] = [state.trash.sums, state.usage()];
  return { entryCount, heldBytes: Math.min(heldBytes, segmentLiveBytes + journalLiveBytes + reservedBytes + entryCount * inlineBytesMax) };
}

export function sumOfTrash(all: readonly TrashSums[]): TrashSums {
  const sum = (name: keyof TrashSums): number => all.reduce((total, sums) => total + sums[name], 0);
  return { entryCount: sum("entryCount"), heldBytes: sum("heldBytes") };
}

/** That of this node. */
export interface OwnPurger {
  /** Gives the new entries their time. */
  round(): Promise<void>;
  shrink(share: number): Promise<void>;
}

export class TrashShards {
  readonly #shards: Shards;
  readonly #callsOf: CallsOf<TrashCalls>;

  constructor(shards: Shards, purger: OwnPurger) {
    this.#shards = shards;
    this.#callsOf = shards.offer<TrashCalls>({
      trashOfShard: (shard, after, limit) => scan(shards.at(shard), 0, after, limit),
      trashOfDirectory: (parent, after, limit) => Promise.all(shards.list.map((shard) => scan(shard, parent, after, limit))),
      trashEntry: (id) => listed(shards.ofInode(id.ino).state, id),
      trashDirectory: (ino, caller) => factsOf(shards.ofInode(ino).state, ino, caller),
      trashPurge: async (shard, ids) => {
        await changeTrashIn(shards.at(shard), { kind: "purge", ids });
        return ids.filter((id) => shards.at(shard).state.trash.entry(id) !== null);
      },
      trashSettle: async (settings) => {
        const behind = shards.list.filter(({ state }) => state.trash.settings.number < settings.number);
        await Promise.all(behind.map((shard) => changeTrashIn(shard, { kind: "settings", settings })));
      },
      trashJudge: () => purger.round(),
      trashShrink: (share) => purger.shrink(share),
      trashHasTier: () => shards.first.state.tierSettings() !== null,
      trashSums: () => sumOfTrash(shards.list.map(trashSumsOf)),
    });
  }

  shardOf(ino: InodeNumber): number {
    return shardOf(ino, this.#shards.count);
  }

  async shrink(share: number): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.trashShrink(share));
  }

  ofShard(shard: number, after: TrashId | null, limit: number): Promise<Scanned> {
    return this.#callsOf.ofShard(shard).trashOfShard(shard, after, limit);
  }

  /** An entry lies in the shard of its inode, so this asks all of them. The newest is the first. */
  async ofDirectory(parent: InodeNumber, after: TrashId | null, limit: number): Promise<Scanned> {
    const scans = (await this.#callsOf.everywhere((calls) => calls.trashOfDirectory(parent, after, limit))).flat();
    const byKey = (one: TrashId, other: TrashId): number => (trashEntryKey(one) < trashEntryKey(other) ? -1 : 1);
    const all = scans.flatMap(({ entries }) => entries).sort(byKey);
    const [last = null] = [...scans.map((one) => one.last), all[limit - 1]].flatMap((id) => id ?? []).sort(byKey);
    return { entries: last === null ? all : all.filter((entry) => trashEntryKey(entry) <= trashEntryKey(last)), last };
  }

  entry(id: TrashId): Promise<ListedTrash | null> {
    return this.#callsOf.ofInode(id.ino).trashEntry(id);
  }

  directory(ino: InodeNumber, caller: Caller): Promise<DirectoryFacts | null> {
    return this.#callsOf.ofInode(ino).trashDirectory(ino, caller);
  }

  /** Returns the entries that have gone. A transaction can keep one. */
  async purge(entries: readonly ListedTrash[]): Promise<ListedTrash[]> {
    const kept = new Set<string>();
    for (const [shard, own] of Map.groupBy(entries, ({ ino }) => this.shardOf(ino)))
      for (const id of await this.#callsOf.ofShard(shard).trashPurge(shard, own)) kept.add(trashEntryKey(id));
    return entries.filter((entry) => !kept.has(trashEntryKey(entry)));
  }

  async settle(settings: TrashSettings): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.trashSettle(settings));
  }

  async judge(): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.trashJudge());
  }

  /** The record counts, because the tier itself opens some time after the engine. */
  hasTier(): Promise<boolean> {
    return this.#callsOf.ofShard(0).trashHasTier();
  }

  async sums(): Promise<TrashSums> {
    return sumOfTrash(await this.#callsOf.everywhere((calls) => calls.trashSums()));
  }
}
