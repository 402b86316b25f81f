/**
 * Keeps and runs the schedules of snapshots, on the coordinator. A schedule follows its directory,
 * and if that is deleted, passes to the next one with its path.
 */
import { assert, CfsError, earliestMs, isDefect, latestMs, nameByTime, rootInode } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import { live, rulesWithFullCharges, snapshotsMax } from "@cfs/namespace";
import type { Schedule, Snapshot, SnapshotChange } from "@cfs/namespace";
import { RosterTurns } from "../../shards/roster-turns.ts";
import type { Shards } from "../../shards/shards.ts";
import { shownName } from "../../shards/views/paths.ts";
import { expiredAtOnce, isDue, madeBy, replacedNext, succeeding, surelyExpired } from "./schedule-plan.ts";
import type { Snapshots } from "./snapshots.ts";
import { successorOf } from "../../shards/views/view-paths.ts";
import { ViewTree } from "../../shards/views/view-tree.ts";
import type { ViewReader } from "../../shards/views/view-tree.ts";

export interface SchedulesParts {
  readonly snapshots: Pick<Snapshots, "list" | "create" | "remove">;
  readonly shards: Pick<Shards, "pinned" | "onRoster">;
  readonly views: ViewReader;
  /** The records in the first shard. */
  readonly read: () => Promise<readonly Schedule[]>;
  readonly change: (change: SnapshotChange) => Promise<unknown>;
  readonly rulesVersion: () => number;
  /** Throws if the directory may get no further snapshot. Those that it has then stay. */
  readonly mustHaveSpace: (root: InodeNumber) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ScheduleReport extends Schedule {
  readonly snapshotCount: number;
  /** Of its newest snapshot; 0 without one. */
  readonly lastMs: number;
  /** Why its last attempt has failed; empty otherwise. */
  readonly failure: string;
}

const retryMs = 30_000;
/** Of the directory's name, in the name of a snapshot. */
const labelChars = 40;

/** A deleted directory is listed with this path, and a new one there takes its schedule. */
function lastPathOf(schedule: Schedule, snapshots: readonly Snapshot[]): string {
  return madeBy(schedule, snapshots).at(-1)?.path ?? schedule.path;
}

export class Schedules {
  readonly #parts: SchedulesParts;
  readonly #turns: RosterTurns;
  /** Only this object changes the records, so it reads them once in a tenure. */
  #known: readonly Schedule[] | null = null;
  readonly #failures = new Map<InodeNumber, { readonly path: string; readonly text: string; readonly retryAtMs: number }>();
  /** So a snapshot that somebody deletes does not come back at once. */
  readonly #madeMs = new Map<InodeNumber, number>();
  #isClosed = false;

  constructor(parts: SchedulesParts) {
    this.#parts = parts;
    this.#turns = new RosterTurns(parts.shards);
    parts.shards.onRoster(({ hasKeptFirst }) => {
      // A node that has left may have caused them.
      this.#failures.clear();
      if (hasKeptFirst) return;
      this.#known = null;
      this.#madeMs.clear();
    });
  }

  async #all(): Promise<readonly Schedule[]> {
    if (this.#known !== null) return this.#known;
    const { team } = this.#parts.shards.pinned;
    const read = await this.#parts.read();
    team.mustLast();
    return (this.#known ??= read);
  }

  async roots(): Promise<InodeNumber[]> {
    return (await this.#all()).map(({ root }) => root);
  }

  get count(): number {
    return this.#known?.length ?? 0;
  }

  get warnings(): string[] {
    return [...this.#failures.values()].map(({ path, text }) => `the snapshot schedule of ${shownName(path)} fails: ${text}`);
  }

  /** Null if the directory has been deleted. */
  async #pathAt(cut: number, root: InodeNumber): Promise<string | null> {
    const path = await new ViewTree(this.#parts.views, cut, rootInode).pathOfDirectory(root);
    return path === "" ? "/" : path;
  }

  /** With the paths that the directories have now, or else had last. */
  async list(): Promise<ScheduleReport[]> {
    const reports: ScheduleReport[] = [];
    for (const schedule of await this.#all()) reports.push(await this.#report(schedule));
    return reports;
  }

  async #report(schedule: Schedule): Promise<ScheduleReport> {
    const own = madeBy(schedule, await this.#parts.snapshots.list());
    const path = (await this.#pathAt(live, schedule.root)) ?? lastPathOf(schedule, own);
    const failure = this.#failures.get(schedule.root)?.text ?? "";
    return { ...schedule, path, snapshotCount: own.length, lastMs: own.at(-1)?.timeMs ?? 0, failure };
  }

  /** Replaces the schedule of this directory, and that of a deleted one with this path. */
  set(schedule: Schedule): Promise<void> {
    return this.#turns.run(async () => {
      const replaced = (await this.list()).filter(({ root, path }) => root !== schedule.root && path === schedule.path);
      await this.#change(schedule.root, await this.#succeeding(schedule));
      for (const { root } of replaced) await this.#change(root, null);
    });
  }

  async #succeeding(schedule: Schedule): Promise<Schedule> {
    const old = (await this.#all()).find(({ root }) => root === schedule.root);
    return succeeding(old, schedule, await this.#parts.snapshots.list());
  }

  /** How many snapshots `set` would delete. */
  async expiredCountOf(schedule: Schedule): Promise<number> {
    const { snapshots, clock } = this.#parts;
    return expiredAtOnce(await this.#succeeding(schedule), await snapshots.list(), clock.wallTime().sec * 1000).length;
  }

  /** Its snapshots stay. */
  remove(root: InodeNumber): Promise<void> {
    return this.#turns.run(() => this.#change(root, null));
  }

  async #change(root: InodeNumber, schedule: Schedule | null): Promise<void> {
    const others = (await this.#all()).filter((one) => one.root !== root);
    // Servers of older releases cannot read the moment, so beside them it stays in memory.
    const stored = schedule === null || this.#parts.rulesVersion() >= rulesWithFullCharges ? schedule : { ...schedule, resumesMs: 0 };
    this.#turns.mustLast();
    await this.#parts.change(stored === null ? { kind: "unschedule", root } : { kind: "schedule", schedule: stored });
    this.#known = schedule === null ? others : [...others, schedule];
    this.#failures.delete(root);
    this.#madeMs.delete(root);
  }

  /** A step of the worker. One schedule that fails does not stop the others. */
  async step(): Promise<void> {
    for (const { root } of await this.#all()) if (!this.#isClosed) await this.#turns.run(() => this.#attempt(root));
  }

  async #attempt(root: InodeNumber): Promise<void> {
    const { snapshots, clock, logger } = this.#parts;
    const schedule = (await this.#all()).find((one) => one.root === root);
    const failure = this.#failures.get(root);
    if (schedule === undefined || clock.monotonicMs() < (failure?.retryAtMs ?? -Infinity)) return;
    let { path } = schedule;
    try {
      path = lastPathOf(schedule, await snapshots.list());
      await this.#run(schedule);
      this.#failures.delete(root);
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      this.#turns.mustLast();
      const { text: what, details } = CfsError.from(reason);
      const text = details["next"] === undefined ? what : `${what}; ${String(details["next"])}`;
      if (text !== failure?.text && !this.#isClosed) logger.warn("a schedule failed", { path: shownName(path), reason: text });
      this.#failures.set(root, { path, text, retryAtMs: clock.monotonicMs() + retryMs });
    }
  }

  async #run(schedule: Schedule): Promise<void> {
    const { snapshots, clock } = this.#parts;
    const nowMs = Math.floor(latestMs(clock) / 1000) * 1000;
    const timesMs = madeBy(schedule, await snapshots.list()).map(({ timeMs }) => timeMs);
    if (isDue(schedule, [...timesMs, this.#madeMs.get(schedule.root) ?? Number.NaN], nowMs)) {
      if (await this.#passOn(schedule)) return;
      // A lower count must free space also while the schedule gets no further snapshot.
      await this.#parts.mustHaveSpace(schedule.root).catch((reason: unknown) => this.#expire(schedule).then(() => Promise.reject(reason)));
      await this.#make(schedule, nowMs);
    }
    await this.#expire(schedule);
  }

  async #expire(schedule: Schedule): Promise<void> {
    const { snapshots, clock } = this.#parts;
    const all = await snapshots.list();
    for (const one of surelyExpired(schedule, all, earliestMs(clock))) if (!this.#isClosed) await this.#delete(schedule, one, all);
  }

  async #delete(schedule: Schedule, snapshot: Snapshot, all: readonly Snapshot[]): Promise<void> {
    assert(snapshot.isScheduled && snapshot.root === schedule.root, "a schedule deletes only its own snapshots");
    assert(snapshot !== madeBy(schedule, all).at(-1), "a schedule keeps its newest snapshot");
    this.#turns.mustLast();
    await this.#parts.snapshots.remove(snapshot.name, snapshot.cut);
  }

  /** The snapshots of the deleted directory stay: they may be the only copy of its files. */
  async #passOn(schedule: Schedule): Promise<boolean> {
    const { snapshots, views, logger } = this.#parts;
    const path = lastPathOf(schedule, await snapshots.list());
    const root = await successorOf(views, { root: schedule.root, path });
    if (root === null) return false;
    if (!(await this.#all()).some((one) => one.root === root)) await this.#change(root, { ...schedule, root, path, resumesMs: 0 });
    await this.#change(schedule.root, null);
    logger.warn("a schedule goes on with a new directory; the snapshots of the deleted one stay until you delete them", {
      path: shownName(path),
    });
    return true;
  }

  async #make(schedule: Schedule, nowMs: number): Promise<void> {
    const { snapshots } = this.#parts;
    const { root } = schedule;
    const pathAt = async (cut: number): Promise<string> => {
      const path = await this.#pathAt(cut, root);
      if (path !== null) return path;
      const next =
        "its snapshots stay; restore one, make the directory again, or remove the schedule: cfs admin snapshot schedule PATH --remove";
      throw new CfsError("NOT_FOUND", "its directory has been deleted", { details: { next } });
    };
    const label = ((await pathAt(live)).split("/").at(-1) ?? "").replaceAll(/[^\w.-]/g, "").slice(0, labelChars);
    const all = await snapshots.list();
    const replaced = all.length < snapshotsMax ? undefined : replacedNext(schedule, all, nowMs);
    if (replaced !== undefined) await this.#delete(schedule, replaced, all);
    const name = nameByTime(label === "" ? "auto-" : `auto-${label}-`, nowMs, all);
    await snapshots.create({ name, isScheduled: true }, async (cut) => ({ root, path: await pathAt(cut) }));
    this.#madeMs.set(root, nowMs);
  }

  close(): void {
    this.#isClosed = true;
  }
}
