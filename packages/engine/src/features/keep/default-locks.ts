/**
 * Locks the files that have come to a directory below a retention default, once they are closed and
 * have stopped changing. It works through the list of waiting files of each shard.
 *
 * Invariant: only the time of the cluster measures the wait. The times in a file only show that it
 * has changed. Work of cfs gets no lock: it joins the list again when it gets its real name.
 */
import { isOldDraftName, slicesOf, slotOfKey } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { hasOrigin, isCached, isOpenElsewhere, keepItemsMax, knowsDrafts, live, lockOf, shardOf } from "@cfs/namespace";
import type { Due, Inode, KvState, RetentionDefault, WaitingFile, WaitingStep } from "@cfs/namespace";
import { WorkPlaces } from "../drafts/work-places.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import type { Views } from "../../shards/views/views.ts";
import { namePages } from "../../shards/walk/pages.ts";
import { nearestSetting } from "../../shards/walk/upwards.ts";
import { changeKeepIn } from "./kept-directories.ts";
import type { Retention } from "./retention.ts";
import type { ServerLeases } from "./server-leases.ts";

export interface DefaultLocksParts {
  readonly shards: Shards;
  readonly views: Pick<Views, "inode" | "list">;
  readonly leases: ServerLeases;
  readonly retention: Pick<Retention, "commit" | "walk" | "walkDue" | "nowSec" | "beginSec">;
}

interface ArrivalCalls {
  arriveIn(shard: number, directory: InodeNumber, inos: readonly InodeNumber[]): Promise<void>;
}

type Waiting = Due & WaitingFile;
type Next = WaitingStep["next"];
/** By directory: the nearest default at or above it. */
type Known = Map<InodeNumber, RetentionDefault | null>;

/** A file that is open is tried again after this time at the latest. */
const retrySec = 60;

function stampOf({ ctimeSec, ctimeNsec, sizeBytes }: Inode): string {
  return `${ctimeSec}.${ctimeNsec} ${sizeBytes}`;
}

/** A file with a second name is a user's file under that one. */
async function isUnfinished(places: WorkPlaces, { kind, nlink, home, uid }: Inode): Promise<boolean> {
  if (home === undefined || (kind === "file" && nlink > 1)) return false;
  if (kind === "file" && isOldDraftName(home.name)) return true;
  const { workOwnerUid, mustStayUnlocked } = await places.of(home.parent, home.name, uid);
  return workOwnerUid !== null || mustStayUnlocked;
}

export class DefaultLocks {
  readonly #parts: DefaultLocksParts;
  readonly #callsOf: CallsOf<ArrivalCalls>;
  /** The file that has been open for longest behind its time, and when it was last seen so. */
  #overdue = { sinceSec: 0, seenSec: 0, ino: 0 };

  constructor(parts: DefaultLocksParts) {
    const { shards } = parts;
    this.#parts = parts;
    this.#callsOf = shards.offer<ArrivalCalls>({
      arriveIn: (shard, directory, inos) => changeKeepIn(shards, shard, { kind: "arrive", directory, inos }),
    });
  }

  /** For how long an open file of this node has been waiting behind its time; 0 without one. */
  get overdueSec(): number {
    const nowSec = this.#parts.retention.nowSec;
    return nowSec - this.#overdue.seenSec > 2 * retrySec ? 0 : Math.max(0, nowSec - this.#overdue.sinceSec);
  }

  get overdueIno(): number {
    return this.#overdue.ino;
  }

  /** These inodes wait as if they had just come to the directory. */
  async arrive(directory: InodeNumber, inos: readonly InodeNumber[]): Promise<void> {
    const { count } = this.#parts.shards;
    const byShard = [...Map.groupBy(inos, (ino) => shardOf(ino, count))];
    const steps = byShard.flatMap(([shard, own]) =>
      [...slicesOf(own, keepItemsMax)].map((some) => this.#callsOf.ofShard(shard).arriveIn(shard, directory, some)),
    );
    await Promise.all(steps);
  }

  /** Null if no default covers the directory. */
  defaultOf(defaults: readonly RetentionDefault[], directory: InodeNumber, known: Known = new Map()): Promise<RetentionDefault | null> {
    return nearestSetting(this.#parts.views, directory, (at) => defaults.find(({ root }) => root === at), known);
  }

  /** A step of the worker. */
  async round(): Promise<void> {
    const { shards, retention } = this.#parts;
    if (retention.beginSec === null) return;
    for (const shard of shards.list.filter(({ state }) => state.keep.sums.waitingCount > 0))
      await retention.walkDue(shard, "waiting", (due) => this.#workOn(shard.id - 1, shard.state, due));
  }

  async #workOn(shard: number, state: KvState, listed: readonly Due[]): Promise<void> {
    const { shards, leases, retention } = this.#parts;
    const { nowSec } = retention;
    // All rounds are read before any directory, so a step never ends an arrival that it has missed.
    const page = listed.flatMap((due): Waiting[] => {
      const record = state.keep.waiting(due);
      return record === null ? [] : [{ ...due, ...record }];
    });
    if (page.length === 0) return;
    const steps: WaitingStep[] = [];
    const step = ({ ino, dueSec, round }: Waiting, next: Next): unknown => steps.push({ ino, dueSec, round, next });
    const ripe: (Waiting & { readonly rule: RetentionDefault })[] = [];
    const known: Known = new Map();
    const places = new WorkPlaces(this.#parts.views);
    for (const waiting of page) {
      const inode = state.inode(waiting.ino);
      const rule = inode === null ? null : await this.#ruleOf(state, inode, waiting, known);
      if (inode === null || rule === null) {
        step(waiting, null);
      } else if (await isUnfinished(places, inode)) {
        // By older rules, a rename inside a directory would not bring it back to the list.
        step(waiting, knowsDrafts(state) ? null : { stamp: "", sinceSec: 0, dueSec: nowSec + Math.min(retrySec, rule.afterSec) });
      } else if (inode.kind === "directory") {
        if (await this.#addEntries(inode.ino)) step(waiting, null);
      } else {
        const next = this.#waitOf(inode, waiting, rule);
        if (next === null) ripe.push({ ...waiting, rule });
        else step(waiting, next);
      }
    }
    for (const files of Map.groupBy(ripe, ({ ino }) => slotOfKey(ino)).values()) {
      const lockAll = (open: ReadonlySet<InodeNumber>): Promise<unknown> =>
        Promise.all(files.map(async (file) => step(file, await this.#lock(state, file, file.rule, open.has(file.ino)))));
      await leases.during(
        files.map(({ ino }) => ino),
        lockAll,
      );
    }
    await changeKeepIn(shards, shard, { kind: "wait", steps });
  }

  /** Null if the inode gets no lock. A date that somebody has given it counts more. */
  async #ruleOf(state: KvState, inode: Inode, { directory }: Waiting, known: Known): Promise<RetentionDefault | null> {
    if (inode.nlink === 0 || isCached(inode) || hasOrigin(inode) || lockOf(state, inode).untilSec > 0) return null;
    const { defaults } = state.keep.settings;
    if (inode.kind === "directory") return this.defaultOf(defaults, inode.ino, known);
    const { home, nlink } = inode;
    const atHome = home === undefined ? null : await this.defaultOf(defaults, home.parent, known);
    return home !== undefined && nlink === 1 ? atHome : ((await this.defaultOf(defaults, directory, known)) ?? atHome);
  }

  /** False if the server stops before the end. */
  #addEntries(directory: InodeNumber): Promise<boolean> {
    return this.#parts.retention.walk.run({
      pages: namePages(this.#parts.views, live, { ino: directory }),
      step: ({ items }) => {
        const inos = items.filter(({ kind }) => kind === "file" || kind === "directory").map(({ ino }) => ino);
        return this.arrive(directory, inos);
      },
    });
  }

  /** Null if the file has been unchanged for long enough. */
  #waitOf(inode: Inode, waiting: Waiting, { afterSec }: RetentionDefault): Next {
    const [stamp, nowSec] = [stampOf(inode), this.#parts.retention.nowSec];
    // The clock is rounded down to a second, and no file may be locked early.
    const sinceSec = stamp === waiting.stamp ? waiting.sinceSec : nowSec + 1;
    return sinceSec + afterSec <= nowSec ? null : { stamp, sinceSec, dueSec: sinceSec + afterSec };
  }

  /** Under a lease, so the server has all changes of the file now. */
  async #lock(state: KvState, waiting: Waiting, rule: RetentionDefault, isOpen: boolean): Promise<Next> {
    const { ino, stamp, sinceSec } = waiting;
    const inode = state.inode(ino);
    if (inode === null || inode.nlink === 0 || lockOf(state, inode).untilSec > 0) return null;
    const [next, nowSec] = [this.#waitOf(inode, waiting, rule), this.#parts.retention.nowSec];
    if (next !== null) return next;
    const lateSec = nowSec - sinceSec - rule.afterSec;
    if (isOpen || isOpenElsewhere(state, inode)) {
      if (ino === this.#overdue.ino || lateSec >= this.overdueSec) this.#overdue = { ino, sinceSec: nowSec - lateSec, seenSec: nowSec };
      return { stamp, sinceSec, dueSec: nowSec + Math.min(retrySec, rule.afterSec) };
    }
    const { beginSec } = this.#parts.retention;
    if (beginSec === null) return { stamp, sinceSec, dueSec: nowSec + 1 };
    await this.#parts.retention.commit(ino, { kind: "date", untilSec: beginSec + 1 + rule.keepSec });
    if (ino === this.#overdue.ino) this.#overdue = { ino: 0, sinceSec: 0, seenSec: 0 };
    return null;
  }
}
