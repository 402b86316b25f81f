/**
 * Makes, drops and sweeps cuts in a `World`, as an engine does. `Seen` is what a test has noted of
 * each.
 */
import { isVersionNeeded } from "../snapshots/change-snapshots.ts";
import type { SnapshotChange } from "../snapshots/snapshot-records.ts";
import { listVersions } from "../snapshots/snapshot-scans.ts";
import type { World } from "./world.ts";

export class KeptCuts<Seen> {
  readonly seen: Map<number, Seen> = new Map();
  readonly #world: World;
  #last = 0;

  constructor(world: World) {
    this.#world = world;
  }

  change(change: SnapshotChange): void {
    this.#world.must({ type: "changeSnapshots", change });
  }

  keep(seen: Seen): number {
    this.change({ kind: "keep", cut: ++this.#last });
    this.seen.set(this.#last, seen);
    return this.#last;
  }

  drop(draw: number): void {
    const cut = [...this.seen.keys()][draw % this.seen.size];
    if (cut === undefined) return;
    this.change({ kind: "drop", cuts: [cut] });
    this.seen.delete(cut);
  }

  /** With `isCareless`, the state machine is asked to remove needed versions too. */
  async sweep(isCareless = false): Promise<void> {
    for (const cut of this.#world.server.versions.cuts.dropped) {
      const state = this.#world.server;
      const end = state.versions.cuts.kept.find((kept) => kept > cut) ?? Infinity;
      const all = await listVersions(state, isCareless ? { begin: 1, end: Infinity } : { begin: cut, end }, null, 10_000);
      this.change({ kind: "sweep", versions: all.filter((id) => isCareless || !isVersionNeeded(state, state.versions, id)) });
      this.change({ kind: "swept", cut });
    }
  }

  /** Deletes all snapshots, and returns the keys of versions that are left. */
  async dropAll(): Promise<string[]> {
    while (this.seen.size > 0) this.drop(0);
    await this.sweep();
    this.#world.flush();
    const ranges = [
      { begin: "H", end: "I" },
      { begin: "Y", end: "Z" },
    ];
    return (await Promise.all(ranges.map((range) => this.#world.kv.scan({ ...range, limit: 10 })))).flat().map(({ key }) => key);
  }
}
