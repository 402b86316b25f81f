/**
 * Makes and deletes snapshots, on the coordinator (docs/internals/snapshots.md).
 *
 * Invariants: the first shard names a snapshot only when all shards keep its cut, and a shard drops
 * a cut only when no snapshot names it. A cut that a roster has left without a name is void, and
 * the next roster drops it.
 */
import { CfsError, latestMs, RecentMap, Serial, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { cutMax, listSnapshots, live, snapshotsMax, treesMax } from "@cfs/namespace";
import type { Snapshot, SnapshotChange } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { NamedMount, SessionServer } from "@cfs/session/server";
import { RosterTurns } from "../../shards/roster-turns.ts";
import { shownName } from "../../shards/views/paths.ts";
import type { Inspection } from "../../shards/inspection.ts";
import type { LockStep } from "../keep/retention.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { ViewHolds } from "./view-holds.ts";
import { directoryAt } from "../../shards/views/view-paths.ts";
import type { Directory } from "../../shards/views/view-paths.ts";
import type { Views } from "../../shards/views/views.ts";

export interface SnapshotsParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly inspection: Pick<Inspection, "whileQuiet">;
  readonly sessions: () => Pick<SessionServer, "whileFlushed">;
  readonly clock: Clock;
}

interface SnapshotCalls {
  snapshotList(): Promise<readonly Snapshot[]>;
  holdProposals(): void;
  keepCut(cut: number): Promise<void>;
  releaseProposals(): void;
  /** Drops all other cuts up to `last`, and waits until no client holds one of them. */
  keepOnlyCuts(cuts: readonly number[], last: number): Promise<void>;
}

export interface Created {
  readonly snapshot: Snapshot;
  /** Their changes count only as far as they had reached the servers. */
  readonly unflushed: readonly NamedMount[];
}

export function changeSnapshotsIn(shard: Shard, change: SnapshotChange): Promise<unknown> {
  return shard.commit({ type: "changeSnapshots", change }, `shard ${shard.id} rejected the step "${change.kind}" of a snapshot`);
}

export class Snapshots {
  readonly holds: ViewHolds;
  readonly #parts: SnapshotsParts;
  readonly #callsOf: CallsOf<SnapshotCalls>;
  readonly #turns: RosterTurns;
  /** The flush that has not begun yet. Callers share it, so that they cannot starve schedules. */
  #nextFlush: Promise<readonly NamedMount[]> | null = null;
  /** Only this object changes the records, so it reads them once in a roster. */
  #known: readonly Snapshot[] | null = null;
  readonly #reads = new Serial();
  /** Shards may keep a cut that no snapshot names. */
  #hasVoidCuts = true;
  onChange: (change: "made" | "deleted", snapshot: Snapshot) => void = () => undefined;
  /** By deleted directory: the cut of a snapshot that shows it. */
  readonly #shownBy = new RecentMap<InodeNumber, number>(treesMax);

  constructor(parts: SnapshotsParts) {
    const { shards } = parts;
    this.#parts = parts;
    this.#turns = new RosterTurns(shards);
    this.holds = new ViewHolds(parts.clock);
    shards.onRoster(() => {
      this.holds.beginRoster();
      this.#hasVoidCuts = true;
      // The list decides which cuts are dropped, so it comes from the records again.
      this.#known = null;
    });
    this.#callsOf = shards.offer<SnapshotCalls>(
      {
        snapshotList: () => this.#list(),
        holdProposals: () => shards.barrier.hold(),
        keepCut: (cut) => this.#keep(cut),
        releaseProposals: () => shards.barrier.open(),
        keepOnlyCuts: (cuts, last) => this.#keepOnly(cuts, last),
      },
      ["keepCut"],
    );
  }

  /** The oldest first. Another node than the coordinator asks only while it keeps a cut. */
  list(): Promise<readonly Snapshot[]> {
    return this.#callsOf(this.#parts.shards.team.coordinator).snapshotList();
  }

  /** For reports of damage, which a damaged record must not end. */
  listIfSound(): Promise<readonly Snapshot[]> {
    if (this.#parts.shards.list.every(({ state }) => state.versions.newest === 0)) return Promise.resolve([]);
    return this.list().catch((reason: unknown) => {
      if (CfsError.from(reason).code !== "CORRUPT") throw reason;
      return [];
    });
  }

  #list(): Promise<readonly Snapshot[]> {
    return this.#reads.run(async () => {
      const { first } = this.#parts.shards;
      if (this.#known !== null) return this.#known;
      const found = await listSnapshots(first.state);
      first.mustLead();
      return (this.#known = found);
    });
  }

  /** On the coordinator, without waiting. */
  get count(): number {
    return this.#known?.length ?? this.#parts.shards.first.state.versions.cuts.kept.length;
  }

  /** Throws NOT_FOUND. */
  async named(name: Name): Promise<Snapshot> {
    const snapshot = (await this.list()).find((one) => one.name === name);
    if (snapshot !== undefined) return snapshot;
    throw new CfsError("NOT_FOUND", `there is no snapshot ${shownName(name)}`, { details: { next: "see: cfs admin snapshot list" } });
  }

  /** Those that show the directory, the oldest first. */
  async showing(directory: InodeNumber): Promise<Snapshot[]> {
    const all = await this.list();
    if (all.length === 0) return [];
    return (await this.#parts.views.placeOf(directory, all)).inside.sort((one, other) => one.cut - other.cut);
  }

  /** Workers ask this again and again, so it remembers the snapshot that shows the directory. */
  async canRestore(directory: InodeNumber): Promise<boolean> {
    const known = this.#shownBy.get(directory);
    if (known !== undefined && (await this.list()).some(({ cut }) => cut === known)) return true;
    const newest = (await this.showing(directory)).at(-1);
    if (newest !== undefined) this.#shownBy.set(directory, newest.cut);
    return newest !== undefined;
  }

  /** Afterwards the live tree has what the mounts had done before, except for the silent ones. */
  flushMounts(): Promise<readonly NamedMount[]> {
    return (this.#nextFlush ??= this.#turns.run(() => {
      this.#nextFlush = null;
      return this.#parts.sessions().whileFlushed(async () => undefined, this.#turns.shards.team.signal);
    }));
  }

  /**
   * Resolves a path without a cut. A mount may not have sent the directory, or an origin not listed
   * it.
   */
  async directoryNow(path: string): Promise<Directory> {
    const find = (): Promise<Directory> => directoryAt(this.#parts.views, live, path);
    return find().catch((reason: unknown) => {
      if (!["NOT_FOUND", "NOT_DIRECTORY"].includes(CfsError.from(reason).code)) throw reason;
      const names = Buffer.from(path).toString("latin1").split("/");
      return this.flushMounts()
        .then(() => this.#parts.views.lookAlong(names.filter((name) => name !== "" && name !== ".") as Name[]))
        .then(find);
    });
  }

  /** `findRoot` gets the cut, and resolves the directory there. If it throws, the cut is void. */
  create(
    { name, isScheduled }: Pick<Snapshot, "name" | "isScheduled">,
    findRoot: (cut: number, unflushed: Created["unflushed"]) => Promise<Directory>,
  ): Promise<Created> {
    return this.#turns.run(async () => {
      const { sessions, clock } = this.#parts;
      const { shards } = this.#turns;
      await this.#mustFit(name);
      const cut = shards.first.state.versions.cuts.lastReserved + 1;
      if (cut >= cutMax)
        throw new CfsError("NO_SPACE", "all numbers for snapshots are used", { details: { next: "copy the data to a new cluster" } });
      await changeSnapshotsIn(shards.first, { kind: "reserve", cut });
      const hadVoidCuts = this.#hasVoidCuts;
      this.#hasVoidCuts = true;
      let timeMs = 0;
      const unflushed = await sessions().whileFlushed(() => {
        timeMs = latestMs(clock);
        return this.#cut(cut);
      }, this.#turns.shards.team.signal);
      const { root, path } = await findRoot(cut, unflushed);
      const snapshot = { name, cut, root, path, timeMs, isScheduled };
      await changeSnapshotsIn(shards.first, { kind: "add", snapshot });
      this.#known &&= [...this.#known, snapshot];
      this.#hasVoidCuts = hadVoidCuts;
      this.onChange("made", snapshot);
      return { snapshot, unflushed };
    });
  }

  async #mustFit(name: Name): Promise<void> {
    const all = await this.#list();
    const old = all.find((one) => one.name === name);
    if (old !== undefined) {
      const text = `a snapshot ${shownName(name)} exists: that of ${shownName(old.path)} from ${new Date(old.timeMs).toISOString()}`;
      throw new CfsError("EXISTS", text, { details: { next: "choose another name; see: cfs admin snapshot list" } });
    }
    if (all.length < snapshotsMax) return;
    throw new CfsError("NO_SPACE", `a file system can have ${snapshotsMax} snapshots at most`, {
      details: { next: "delete some, or let the schedules keep fewer" },
    });
  }

  /** No node goes on before all hold. Each one goes on as soon as its logs have the cut. */
  #cut(cut: number): Promise<void> {
    this.#turns.mustLast();
    const callsOf = this.#callsOf.pinned();
    return this.#parts.inspection.whileQuiet(async () => {
      try {
        await callsOf.everywhere((calls) => calls.holdProposals());
        await callsOf.everywhere((calls) => calls.keepCut(cut));
      } finally {
        await callsOf.everywhere((calls) => calls.releaseProposals());
      }
    });
  }

  async #keep(cut: number): Promise<void> {
    const { list, barrier } = this.#parts.shards;
    const command = { type: "changeSnapshots", change: { kind: "keep", cut } } as const;
    // A late call of a cut that was given up must not make another moment count.
    if (!barrier.isHolding) throw new CfsError("INTERRUPTED", "the snapshot was given up");
    this.holds.made(cut);
    const proposed = list.map((shard) => shard.proposeAhead({ clientId: null, seq: 0, seqCount: 0, command, payload: null }));
    barrier.open();
    if ((await Promise.all(proposed)).some(({ outcome }) => outcome.errno !== 0))
      throw new CfsError("AGAIN", "a shard is not ready for snapshots yet", { details: { next: "try again" } });
  }

  /** Its space comes back in the background. With `cut`, a newer one of this name is safe. */
  remove(name: Name, cut?: number): Promise<Snapshot> {
    return this.#turns.run(async () => {
      const { inspection } = this.#parts;
      const { shards } = this.#turns;
      const snapshot = await this.named(name);
      if (cut !== undefined && snapshot.cut !== cut) throw new CfsError("NOT_FOUND", `${shownName(name)} is another snapshot now`);
      if (snapshot.lock !== undefined)
        throw new CfsError("NOT_PERMITTED", `${shownName(name)} is locked`, {
          details: { next: "see: cfs admin retention list" },
        });
      this.#hasVoidCuts = true;
      // So no recovery point and no check has the name in one shard, and lacks the cut in another.
      await inspection.whileQuiet(async () => {
        await changeSnapshotsIn(shards.first, { kind: "remove", name });
        // Here, because the end of the roster can still make the call fail.
        this.#known &&= this.#known.filter((one) => one.name !== name);
        this.onChange("deleted", snapshot);
      });
      await this.#dropVoidCuts();
      return snapshot;
    });
  }

  changeLock(name: Name, step: LockStep): Promise<void> {
    return this.#turns.run(async () => {
      const { shards, clock } = this.#parts;
      await this.named(name);
      const change = { ...step, target: name, time: clock.wallTime() };
      await shards.first.commit({ type: "changeKeep", change }, `the lock of ${shownName(name)} stays: its date can only grow`);
      this.#known = null;
    });
  }

  /** A step of the coordinator's worker. */
  async dropVoidCuts(): Promise<void> {
    if (this.#hasVoidCuts) await this.#turns.run(() => this.#dropVoidCuts());
  }

  async #dropVoidCuts(): Promise<void> {
    const { lastReserved } = this.#parts.shards.first.state.versions.cuts;
    const cuts = lastReserved === 0 ? [] : (await this.#list()).map(({ cut }) => cut);
    this.#turns.mustLast();
    if (lastReserved > 0) await this.#callsOf.everywhere((calls) => calls.keepOnlyCuts(cuts, lastReserved));
    this.#hasVoidCuts = false;
  }

  async #keepOnly(named: readonly number[], last: number): Promise<void> {
    const { clock } = this.#parts;
    const shards = this.#parts.shards.pinned;
    const stay = new Set(named);
    const isDropped = (cut: number): boolean => cut <= last && !stay.has(cut);
    const dropped = new Set(this.holds.cuts.filter(isDropped));
    const dropIn = async (shard: Shard): Promise<void> => {
      const cuts = shard.state.versions.cuts.kept.filter(isDropped);
      for (const cut of cuts) dropped.add(cut);
      if (cuts.length > 0) await changeSnapshotsIn(shard, { kind: "drop", cuts });
    };
    await Promise.all(shards.list.map(dropIn));
    const heldMs = this.holds.end(dropped);
    if (heldMs === 0) return;
    await waitAtMost(clock, heldMs, shards.team.over);
    shards.team.mustLast();
  }
}
