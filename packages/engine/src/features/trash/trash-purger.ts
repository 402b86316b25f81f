/**
 * Gives new entries of the trash their time, and purges entries: those outside all trash
 * directories, work of cfs, those that have expired, and the oldest when space is short.
 *
 * Invariant: only the time of the cluster decides when an entry expires, and no mount's clock.
 */
import { earliestMs, isDraftName, isTimeInDoubt, Serial } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import { computeCapacity } from "@cfs/drives";
import type { Capacity } from "@cfs/drives";
import { goesWithWork, isStash, trashItemsMax } from "@cfs/namespace";
import type { Expiry, TrashId } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { WorkPlaces } from "../drafts/work-places.ts";
import type { LastNameOf } from "../drafts/work-places.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Views } from "../../shards/views/views.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import { nearestSetting } from "../../shards/walk/upwards.ts";
import { Walk } from "../../shards/walk/walk.ts";
import { dateOf, finalDate, listDoubted, newDate } from "./doubted-dates.ts";
import { freeingMs } from "./trash-excess.ts";
import type { Pressure, TrashExcess } from "./trash-excess.ts";
import { changeTrashIn } from "./trash-shards.ts";

export interface TrashPurgerParts {
  readonly shards: Pick<Shards, "list" | "count">;
  readonly views: Pick<Views, "inode">;
  readonly capacity: Pick<Capacity, "availableBytes" | "report">;
  /** It is built later. */
  readonly trash: () => { hasTier(): Promise<boolean>; lastNameOf: LastNameOf; readonly excess: TrashExcess };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Of one shard in one round: so the others, and a lack of space, do not wait for long. */
const pagesMax = 256;
/** Space is short below this share of all space for data, or below the minimum. */
const shortShare = 0.05;
const shortBytesMin = 64 << 20;
/** A drive is tight when it has less than this share above its reserve. */
const tightShare = 0.1;
/** Space is low at so many times these marks. That is before the status warns. */
const lowTimes = 4;

/** Work gets an entry if it lies below a directory of another shard, or by older rules. */
async function isWork({ state }: Shard, places: WorkPlaces, { ino, parent, name }: TrashId): Promise<boolean> {
  const inode = state.inode(ino);
  if (inode === null) return false;
  if (isDraftName(name) || isStash(inode, name)) return true;
  const { workOwnerUid } = await places.of(parent, name, inode.uid);
  return workOwnerUid !== null && goesWithWork(inode, workOwnerUid);
}

export class TrashPurger {
  readonly #parts: TrashPurgerParts;
  /** Nothing is due in the shard before this moment, unless its log has grown. */
  readonly #idle = new WeakMap<Shard, { readonly appliedIndex: number; readonly isInDoubt: boolean; readonly untilMs: number }>();
  readonly #turns = new Serial();
  #freeing = { bytes: 0, untilMs: 0 };
  #shrinkAtMs = 0;
  readonly walk: Walk = new Walk();
  /** Purged before their time, because space was short. */
  earlyBytes = 0;

  constructor(parts: TrashPurgerParts) {
    this.#parts = parts;
  }

  round(): Promise<void> {
    return this.#turns.run(() => this.#round());
  }

  /** Purges this share of the bytes of each shard, unless an early purge may still free some. */
  shrink(share: number): Promise<void> {
    return this.#turns.run(async () => {
      const { shards, clock, logger } = this.#parts;
      if (clock.monotonicMs() < this.#shrinkAtMs) return;
      let bytes = 0;
      for (const shard of shards.list) bytes += await this.#purgeOldest(shard, share * shard.state.trash.sums.heldBytes);
      if (bytes === 0) return;
      this.#shrinkAtMs = clock.monotonicMs() + 4 * freeingMs;
      this.earlyBytes += bytes;
      logger.warn("a file of another site needs space, so the oldest files of the trash were purged before their time", { bytes });
      await this.#parts.trash().excess.reportShort();
    });
  }

  async #round(): Promise<void> {
    const used = this.#parts.shards.list.filter(({ state }) => state.trash.sums.entryCount > 0);
    for (const shard of used) {
      const pages = pagesOf(trashItemsMax, () => this.#listDue(shard));
      await this.walk.run({ pages, step: ({ items }) => this.#workOn(shard, items), pagesMax });
    }
    await this.#takeExcess();
    if (used.length > 0) await this.#makeRoom(used);
  }

  async #listDue(shard: Shard): Promise<Expiry[]> {
    const [nowMs, isInDoubt] = [earliestMs(this.#parts.clock), isTimeInDoubt(this.#parts.clock)];
    const { appliedIndex, state } = shard;
    const idle = this.#idle.get(shard);
    if (idle?.appliedIndex === appliedIndex && idle.isInDoubt === isInDoubt && nowMs < idle.untilMs) return [];
    const dueMsOf = ({ expiresMs }: Expiry): number => (isInDoubt ? dateOf(expiresMs) : 0);
    const doubtedMs = Math.min(...(await listDoubted(shard, 1)).map(dueMsOf));
    if (doubtedMs <= nowMs) return (await listDoubted(shard)).filter((one) => dueMsOf(one) <= nowMs);
    const [first] = await state.trash.listByExpiry(null, 1);
    this.#idle.set(shard, { appliedIndex, isInDoubt, untilMs: Math.min(doubtedMs, first?.expiresMs ?? Infinity) });
    if (first === undefined || first.expiresMs > nowMs) return [];
    return (await state.trash.listByExpiry(null, trashItemsMax)).filter(({ expiresMs }) => expiresMs <= nowMs);
  }

  async #workOn(shard: Shard, due: readonly Expiry[]): Promise<void> {
    const { views, clock } = this.#parts;
    const { state } = shard;
    // The date 0 purges.
    const byDate = new Map<number, TrashId[]>();
    const known = new Map<InodeNumber, number | null>();
    // A removed directory inside a trash directory is still there to ask.
    const keepMsIn = async (directory: InodeNumber): Promise<number> =>
      (await nearestSetting(views, directory, (at) => state.trash.keepMsOf.get(at), known)) ?? 0;
    const places = new WorkPlaces(views, (ino) => this.#parts.trash().lastNameOf(ino));
    for (const { id, expiresMs } of due) {
      const isDoubted = dateOf(expiresMs) !== expiresMs;
      const isOver = expiresMs > 0 ? dateOf(expiresMs) <= earliestMs(clock) || !isDoubted : await isWork(shard, places, id);
      const keepMs = isOver ? 0 : (state.trash.entry(id)?.keepMs ?? 0) || (await keepMsIn(id.parent));
      const dateMs = isDoubted && !isOver ? finalDate(clock, expiresMs, keepMs) : keepMs && newDate(clock, keepMs);
      byDate.set(dateMs, [...(byDate.get(dateMs) ?? []), id]);
    }
    for (const [expiresMs, ids] of byDate)
      await changeTrashIn(shard, expiresMs === 0 ? { kind: "purge", ids } : { kind: "expire", ids, expiresMs });
  }

  /** Drives that are away also make space short. That passes, and must not cost the trash. */
  #lackingBytes(pressure: Pressure): number {
    const times = pressure === "low" ? lowTimes : 1;
    const { shards, capacity } = this.#parts;
    const sum = (name: "allocatedBytes" | "reservedBytes"): number =>
      shards.list.reduce((total, { state }) => total + state.usage()[name], 0);
    const { availableBytes, report } = capacity;
    const spares = report.drives.map(
      ({ freeBytes, reserveBytes, totalBytes }) => freeBytes - reserveBytes - times * tightShare * totalBytes,
    );
    // Small drives are meant to be full first, so during an outage only the sum is a sign.
    const isTight = report.isAnyMissing
      ? spares.reduce((total, bytes) => total + bytes, 0) < sum("reservedBytes")
      : spares.some((bytes) => bytes < 0) || availableBytes < sum("reservedBytes");
    if (!isTight) return 0;
    const empty = computeCapacity(report.drives.map((one) => ({ ...one, device: one.drive, freeBytes: one.totalBytes, preparedBytes: 0 })));
    // With clones and compression, files have many more bytes than the drives.
    // For low space one node speaks for all, so its shards stand for those of the others.
    const fileBytes = sum("allocatedBytes") * (pressure === "low" ? shards.count / shards.list.length : 1);
    const spaceBytes = Math.min(availableBytes + fileBytes, empty.freeBytes);
    return times * Math.max(shortBytesMin, shortShare * spaceBytes) - availableBytes;
  }

  async #takeExcess(): Promise<void> {
    const trash = this.#parts.trash();
    const lackingBytes = trash.excess.isWatching ? this.#lackingBytes("low") : 0;
    if (lackingBytes > 0 && !(await trash.hasTier())) await trash.excess.takeBack(lackingBytes, "low");
  }

  /** Each shard gives its share, from the entries that would expire first. */
  async #makeRoom(shards: readonly Shard[]): Promise<void> {
    const heldBytes = shards.reduce((sum, { state }) => sum + state.trash.sums.heldBytes, 0);
    const trash = this.#parts.trash();
    if (this.#parts.clock.monotonicMs() >= this.#freeing.untilMs) this.#freeing.bytes = 0;
    const shortBytes = heldBytes === 0 ? 0 : this.#lackingBytes("short") - this.#freeing.bytes;
    // A tier makes room by eviction, and a purge of evicted files would free nothing.
    if (shortBytes <= 0 || (await trash.hasTier())) return;
    const lackingBytes = shortBytes - (await trash.excess.takeBack(shortBytes, "short"));
    let bytes = 0;
    for (const shard of shards) bytes += await this.#purgeOldest(shard, (lackingBytes * shard.state.trash.sums.heldBytes) / heldBytes);
    if (bytes === 0) return;
    this.#freeing = { bytes: this.#freeing.bytes + bytes, untilMs: this.#parts.clock.monotonicMs() + freeingMs };
    this.earlyBytes += bytes;
    this.#parts.logger.warn("space is short, so the oldest files of the trash were purged before their time", { bytes });
    await trash.excess.reportShort();
  }

  /** Returns the bytes that it has given up. Directories and empty files stay. */
  async #purgeOldest(shard: Shard, wantedBytes: number): Promise<number> {
    const { trash } = shard.state;
    let bytes = 0;
    await this.walk.run({
      pages: pagesOf<Expiry>(trashItemsMax, (last) => trash.listByExpiry(last, trashItemsMax)),
      isWanted: () => bytes < wantedBytes && trash.sums.heldBytes > 0,
      step: async ({ items }) => {
        const ids: TrashId[] = [];
        for (const { id, expiresMs } of items) {
          const hold = trash.hold(id.ino);
          // One without a time is the newest.
          if (expiresMs === 0 || hold === null || hold.heldBytes === 0 || bytes >= wantedBytes) continue;
          bytes += Math.ceil(hold.heldBytes / hold.entryCount);
          ids.push(id);
        }
        if (ids.length > 0) await changeTrashIn(shard, { kind: "purge", ids });
      },
    });
    return bytes;
  }
}
