/**
 * Deletes the trees in the folder of discards, on the coordinator (docs/internals/discards.md).
 *
 * The folder is the only state, so any coordinator goes on. Invariants: a pass keeps one page for
 * each level, and lifts what lies deeper than `levelsMax`. Passes that free nothing take a tenth of
 * the time at most.
 */
import { counted, discardsInode, isDefect } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import { shownName } from "../../shards/views/paths.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Views } from "../../shards/views/views.ts";
import { namePages } from "../../shards/walk/pages.ts";
import { Walk } from "../../shards/walk/walk.ts";
import { placeOf } from "./discard-steps.ts";
import type { DiscardSteps, Entry, Tally, Way } from "./discard-steps.ts";
import type { SettledDirectories } from "./settled-directories.ts";

export interface DiscarderParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly steps: Pick<DiscardSteps, "remove" | "lift">;
  readonly settled: Pick<SettledDirectories, "guarded" | "release" | "releaseCache">;
  readonly clock: Clock;
}

interface Pass extends Tally {
  liftedCount: number;
  /** Why a directory was not entered. */
  guard: string;
}

/** A tree of which a pass could free nothing. */
interface Stuck {
  readonly sinceMs: number;
  readonly nextMs: number;
  readonly text: string;
  /** It does not end when programs do. */
  readonly isLasting: boolean;
}

/** Each step takes a lease for each level. */
const levelsMax = 32;
const restShare = 9;
const restMsMin = 1_000;
const restMsMax = 60_000;
/** Open files are told after this time. */
const patienceMs = 600_000;
/** Further trees get no rest and no warning. */
const stuckMax = 10_000;

export class Discarder {
  readonly #parts: DiscarderParts;
  readonly #stuck = new Map<InodeNumber, Stuck>();
  readonly walk: Walk = new Walk();
  /** The trees in the folder, as last seen. */
  treeCount = 0;

  constructor(parts: DiscarderParts) {
    this.#parts = parts;
    parts.shards.onRoster(({ hasKeptFirst }) => {
      if (hasKeptFirst) return;
      this.#stuck.clear();
      this.treeCount = 0;
    });
  }

  get warnings(): string[] {
    const nowMs = this.#parts.clock.monotonicMs();
    return [...this.#stuck.values()].filter(({ isLasting, sinceMs }) => isLasting || nowMs - sinceMs > patienceMs).map(({ text }) => text);
  }

  async #countTrees(): Promise<number> {
    return (this.treeCount = (await this.#parts.views.inode(live, discardsInode))?.entryCount ?? 0);
  }

  /** A step of the worker. A tree that fails does not stop the others. */
  async round(): Promise<void> {
    const { views, clock } = this.#parts;
    if ((await this.#countTrees()) === 0) return this.#stuck.clear();
    const gone = new Set(this.#stuck.keys());
    let failure: { readonly reason: unknown } | undefined;
    for await (const { items } of namePages(views, live, { ino: discardsInode })) {
      // What root has put there by hand lacks its number.
      for (const top of items.filter(({ kind, name, ino }) => kind === "directory" && name.startsWith(`${ino}-`))) {
        if (this.walk.isClosed) return;
        gone.delete(top.ino);
        if (clock.monotonicMs() < (this.#stuck.get(top.ino)?.nextMs ?? 0)) continue;
        await this.#pass(top).catch((reason: unknown) => {
          if (isDefect(reason)) throw reason;
          failure ??= { reason };
        });
      }
    }
    for (const ino of gone) this.#stuck.delete(ino);
    if (failure !== undefined) throw failure.reason;
  }

  async #pass(top: Entry): Promise<void> {
    const { views, settled, clock } = this.#parts;
    await settled.release();
    const pass: Pass = { removedCount: 0, openCount: 0, lockedCount: 0, liftedCount: 0, guard: "" };
    let begunMs: number;
    do {
      Object.assign(pass, { openCount: 0, lockedCount: 0, liftedCount: 0 });
      begunMs = clock.monotonicMs();
      await this.#removeAll([], [top], pass);
    } while (pass.liftedCount > 0 && !this.walk.isClosed);
    await this.#countTrees();
    const { lockedCount, openCount, guard, removedCount } = pass;
    const old = this.#stuck.get(top.ino);
    this.#stuck.delete(top.ino);
    if ((lockedCount + openCount === 0 && guard === "") || this.#stuck.size >= stuckMax) return;
    const causes = [
      lockedCount > 0 && `${counted(lockedCount, "file")} that retention, a legal hold or a flag protects`,
      openCount > 0 && `${counted(openCount, "file")} that a program has open`,
      guard !== "" && guard,
    ];
    const text = `the discarded directory ${shownName(await placeOf(views, top.name))} still has ${causes.filter(Boolean).join(", and ")}`;
    const [nowMs, sinceMs] = [clock.monotonicMs(), old?.sinceMs ?? begunMs];
    // A lock can last for years, so the rest grows with the wait.
    const calmMs = Math.min(restMsMax, (nowMs - sinceMs) / restShare);
    const restMs = removedCount > 0 ? restMsMin : Math.max(restMsMin, calmMs, restShare * (nowMs - begunMs));
    this.#stuck.set(top.ino, { sinceMs, nextMs: nowMs + restMs, text, isLasting: lockedCount > 0 || guard !== "" });
  }

  /** With all below them. False if the way is gone, or the server stops. */
  async #removeAll(way: Way, entries: readonly Entry[], pass: Pass): Promise<boolean> {
    const { steps, settled } = this.#parts;
    const guarded = entries.some(({ kind }) => kind === "directory") ? settled.guarded() : null;
    const due: Entry[] = [];
    for (const { name, ino, kind } of entries) {
      const entry = { name, ino, kind };
      const guard = guarded?.get(ino);
      if (guard !== undefined) pass.guard = guard.what;
      else if (kind !== "directory") due.push(entry);
      else if (way.length >= levelsMax && (await steps.lift(way, entry))) pass.liftedCount++;
      else if (await this.#empty([...way, entry], pass)) due.push(entry);
    }
    if (this.walk.isClosed) return false;
    if (due.length === 0) return true;
    const tally = await steps.remove(way, due);
    if (tally === null) return false;
    for (const name of ["removedCount", "openCount", "lockedCount"] as const) pass[name] += tally[name];
    return true;
  }

  /** False if something is known to remain. */
  async #empty(way: Way, pass: Pass): Promise<boolean> {
    const { views, settled } = this.#parts;
    const { ino } = way.at(-1) as Entry;
    const keptBefore = pass.openCount + pass.lockedCount;
    let isThere = true;
    const isWhole = await this.walk.run({
      pages: namePages(views, live, { ino }),
      step: async ({ items }) => (isThere = await this.#removeAll(way, items, pass)),
      isWanted: () => isThere,
    });
    if (!isWhole || pass.openCount + pass.lockedCount > keptBefore) return false;
    await settled.releaseCache(ino);
    return true;
  }
}
