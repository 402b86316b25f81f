/**
 * Sets the locks of files and snapshots, and ends them by the time of the cluster.
 *
 * Invariant: a file changes under a lease to write. So its mount has sent all that it had, and each
 * mount reads the new lock before it goes on.
 */
import { CfsError, earliestMs, latestMs, slotOfKey, wallMs } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { keepItemsMax, lockOf, noLock, shardOf } from "@cfs/namespace";
import type { Due, KeepSums, RetentionLock } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { sumOf } from "../../shards/shards.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import { Walk } from "../../shards/walk/walk.ts";
import type { ServerLeases } from "./server-leases.ts";

export interface RetentionParts {
  readonly shards: Shards;
  readonly leases: ServerLeases;
  readonly snapshots: Pick<Snapshots, "list" | "changeLock">;
  readonly clock: Clock;
}

export type LockStep = { readonly kind: "date"; readonly untilSec: number } | { readonly kind: "hold"; readonly isHeld: boolean };

interface RetentionCalls {
  /** Without a step it only reads. */
  retainFile(ino: InodeNumber, step: LockStep | null): Promise<RetentionLock>;
  retentionSums(): KeepSums;
}

/** Few clusters are off for longer, so a larger jump is more likely a wrong clock. */
export const lockJumpMsMax: number = 30 * 86_400_000;
/** Of one shard in one round: so other work does not wait for long. */
const pagesMax = 16;
const end = { kind: "date", untilSec: 0 } as const;

/** The date has grown meanwhile, or the lock is gone. */
function unlessChanged(reason: unknown): void {
  if (!["NOT_PERMITTED", "NOT_FOUND"].includes(CfsError.from(reason).code)) throw reason;
}

export class Retention {
  readonly #parts: RetentionParts;
  readonly #callsOf: CallsOf<RetentionCalls>;
  readonly walk: Walk = new Walk();

  constructor(parts: RetentionParts) {
    const { shards, leases } = parts;
    this.#parts = parts;
    const retainFile = async (ino: InodeNumber, step: LockStep | null): Promise<RetentionLock> => {
      if (step !== null) await leases.during([ino], () => this.commit(ino, step));
      const { state } = shards.ofInode(ino);
      const inode = state.inode(ino);
      return inode === null ? noLock : lockOf(state, inode);
    };
    this.#callsOf = shards.offer<RetentionCalls>({ retainFile, retentionSums: () => this.ownSums });
  }

  /** Where a new period begins. Null while that could make a lock far too long, for good. */
  get beginSec(): number | null {
    const { clock } = this.#parts;
    return wallMs(clock) - earliestMs(clock) > lockJumpMsMax ? null : Math.floor(latestMs(clock) / 1000);
  }

  /** Dates up to this one are over. */
  get nowSec(): number {
    return Math.floor(earliestMs(this.#parts.clock) / 1000);
  }

  /** Of the shards of this node. */
  get ownSums(): KeepSums {
    return sumOf(this.#parts.shards.list.map(({ state }) => state.keep.sums));
  }

  async sums(): Promise<KeepSums> {
    return sumOf(await this.#callsOf.everywhere((calls) => calls.retentionSums()));
  }

  /** Returns the lock as it is afterwards. */
  file(ino: InodeNumber, step: LockStep | null): Promise<RetentionLock> {
    return this.#callsOf.ofInode(ino).retainFile(ino, step);
  }

  /** For a file of this node, on which the caller has a lease. */
  commit(ino: InodeNumber, step: LockStep): Promise<void> {
    const { shards, clock } = this.#parts;
    const { sec, nsec } = clock.wallTime();
    // Below the millisecond, a replica marks the files that have the bytes of the other site. A
    // lock changes no byte, so those digits stay.
    const markNsec = (shards.ofInode(ino).state.inode(ino)?.ctimeNsec ?? 0) % 1e6;
    const change = { ...step, target: ino, time: { sec, nsec: nsec - (nsec % 1e6) + markNsec } };
    const why = step.kind === "date" ? "its date can only grow" : "it is gone";
    return shards.commit(shardOf(ino, shards.count), { type: "changeKeep", change }, `the lock of the file stays: ${why}`);
  }

  /** The step takes its files off the list, or gives them a later time. */
  async walkDue(shard: Shard, list: "locked" | "waiting", step: (due: readonly Due[]) => Promise<void>): Promise<void> {
    const listDue = async (): Promise<Due[]> => {
      const page = await shard.state.keep.list(list, null, keepItemsMax);
      shard.mustLead();
      return page.filter(({ dueSec }) => dueSec <= this.nowSec);
    };
    await this.walk.run({ pages: pagesOf(keepItemsMax, listDue), step: ({ items }) => step(items), pagesMax });
  }

  /** A step of the worker. */
  async endDates(): Promise<void> {
    const { shards, leases, snapshots } = this.#parts;
    const { nowSec } = this;
    for (const shard of shards.list.filter(({ state }) => state.keep.sums.lockedCount > 0)) {
      await this.walkDue(shard, "locked", async (files) => {
        const due = files.map(({ ino }) => ino);
        for (const inos of Map.groupBy(due, slotOfKey).values())
          await leases.during(inos, () => Promise.all(inos.map((ino) => this.commit(ino, end).catch(unlessChanged))));
      });
    }
    if (!shards.team.isCoordinator || shards.first.state.versions.newest === 0) return;
    for (const { name, lock = noLock } of await snapshots.list())
      if (lock.untilSec > 0 && lock.untilSec <= nowSec) await snapshots.changeLock(name, end).catch(unlessChanged);
  }
}
