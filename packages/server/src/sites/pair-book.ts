/** The stored pairs of a cluster and their directories, on the coordinator of one epoch. */
import { CfsError, isReservedName, rootInode, Serial, serviceFolderOn, shownText } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { isTopAt, shownName, successorOf, ViewTree } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { hasOrigin, isCached, live, sitesMax } from "@cfs/namespace";
import { shownId } from "@cfs/sites/protocol";
import type { Pair } from "@cfs/sites/protocol";
import { nameOf } from "../admin/snapshot-calls.ts";

export type PairPorts = Ports<"shards" | "sessions" | "views" | "snapshots" | "diffs" | "keep" | "trash">;

const isWithin = (inner: string, outer: string): boolean => `${inner}/`.startsWith(`${outer}/`);

export function pairsOf(engine: Ports<"shards">): Pair[] {
  return [...engine.shards.first.state.trust().sites.values()].map((text) => JSON.parse(text) as Pair);
}

export class PairBook {
  readonly engine: PairPorts;
  readonly #turns = new Serial();

  constructor(engine: PairPorts) {
    this.engine = engine;
  }

  get all(): Pair[] {
    return pairsOf(this.engine);
  }

  withId(id: string): Pair | undefined {
    return this.all.find((one) => one.id === id);
  }

  /** All of them for an empty path. */
  at(path: string): Pair[] {
    const found = this.all.filter(
      (pair) => path === "" || pair.path === shownName(Buffer.from(path.replace(/\/+$/, "")).toString("latin1")),
    );
    if (found.length > 0) return found;
    const next = this.all.length > 0 ? "see: cfs admin site status" : "to share one: cfs admin site token DIR";
    throw new CfsError("NOT_FOUND", `${path === "" ? "no directory is" : `${shownText(path)} is not`} shared with another site`, {
      details: { next },
    });
  }

  onlyAt(path: string): Pair {
    const [pair, ...others] = this.at(path) as [Pair, ...Pair[]];
    if (path !== "" || others.length === 0) return pair;
    const next = `name one: ${[pair, ...others].map((one) => one.path).join(", ")}`;
    throw new CfsError("INVALID", "several directories are shared", { details: { next } });
  }

  #pathOf(root: InodeNumber, cut: number): Promise<string | null> {
    return new ViewTree(this.engine.views, cut, rootInode).pathOfDirectory(root);
  }

  /** `path` has bytes, as names do. */
  async mustHaveRoomFor(path: string, replaced?: Pair): Promise<void> {
    const others = this.all.filter(({ id }) => id !== replaced?.id);
    const names = path.split("/").slice(1) as Name[];
    if (path === "/" || names.some(isReservedName) || (await serviceFolderOn(names, (top) => isTopAt(this.engine, top))) !== null)
      throw new CfsError("INVALID", `${shownName(path)} cannot be shared, because it holds files of cfs itself`, {
        details: { next: "name a directory such as /projects" },
      });
    const details = { next: "see: cfs admin site status" };
    if (others.length >= sitesMax) throw new CfsError("NO_SPACE", `a cluster shares ${sitesMax} directories at most`, { details });
    for (const { root } of others) {
      const other = await this.#pathOf(root, live);
      if (other === null || !(isWithin(path, other) || isWithin(other, path))) continue;
      throw new CfsError("EXISTS", `${shownName(other)} is shared already, and a file can have only one other site`, { details });
    }
  }

  async mustBeShareable(directory: InodeNumber, path: string): Promise<void> {
    const inode = await this.engine.views.inode(live, directory);
    if (inode !== null && hasOrigin(inode))
      throw new CfsError("INVALID", `${shownName(path)} cannot be shared, because it shows a bucket`, {
        details: { next: "add the same origin on the other site" },
      });
    if (inode === null || !isCached(inode)) return;
    throw new CfsError("INVALID", `${shownName(path)} cannot be shared, because the files of a cache are in no snapshot`, {
      details: { next: "name a directory outside the cache" },
    });
  }

  /**
   * The directory at the path of a shared one that was deleted. Throws if another pair is in the
   * way.
   */
  async successor(id: string): Promise<InodeNumber | null> {
    const pair = this.withId(id);
    if (pair === undefined) return null;
    // A snapshot has the bytes of the path, and the pair has only how it is shown.
    const last = (await this.engine.snapshots.list()).findLast(({ root }) => root === pair.root);
    const path = last !== undefined && shownName(last.path) === pair.path ? last.path : Buffer.from(pair.path).toString("latin1");
    const root = await successorOf(this.engine.views, { root: pair.root, path });
    if (root === null) return null;
    await this.mustHaveRoomFor(path, pair);
    await this.mustBeShareable(root, path);
    return root;
  }

  #store(id: string, text: string): Promise<unknown> {
    // It needs no time, and before rules version 11 one could end enrolments.
    const command = { type: "changeTrust", nowSec: 0, change: { kind: "setSite", id, text } } as const;
    return this.engine.shards.first.commit(command, "the sites were not changed");
  }

  async add(pair: Pair): Promise<void> {
    await this.#turns.run(() => this.#store(pair.id, JSON.stringify(pair)));
  }

  /** A pair that has been removed stays so. */
  change(id: string, change: Partial<Pair>): Promise<void> {
    return this.#turns.run(async () => {
      const pair = this.withId(id);
      if (pair !== undefined) await this.#store(id, JSON.stringify({ ...pair, ...change }));
    });
  }

  async remove({ id }: Pair): Promise<void> {
    await this.#turns.run(() => this.#store(id, ""));
  }

  /** Returns its cut. The directory may have been renamed. */
  async snapshot(id: string, name: string): Promise<number> {
    const pair = this.withId(id);
    if (pair === undefined) throw new CfsError("NOT_FOUND", "the directory is not shared any more");
    const { snapshot } = await this.engine.snapshots.create({ name: nameOf(name), isScheduled: false }, async (cut) => {
      const path = await this.#pathOf(pair.root, cut);
      if (path !== null) return { root: pair.root, path };
      throw new CfsError("NOT_FOUND", `${pair.path} has been deleted`, {
        details: { next: "restore it from a snapshot, or end the pair: cfs admin site remove" },
      });
    });
    if (shownName(snapshot.path) !== pair.path) await this.change(id, { path: shownName(snapshot.path) });
    return snapshot.cut;
  }

  /** What a replicator has left that could not delete them itself. */
  async removeSnapshots(pair: Pair): Promise<void> {
    const { snapshots } = this.engine;
    for (const { name } of await snapshots.list()) if (name.startsWith(`site-${shownId(pair)}-`)) await snapshots.remove(name);
  }
}
