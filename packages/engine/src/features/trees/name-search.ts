/**
 * Finds the names of files whose inodes do not list them, and gives these files their trees
 * (docs/adr/0097-links-and-loans.md). It reads all names, so it runs only when a shard asks: once
 * after an upgrade, and when the last name of a file is among a mixed rest.
 *
 * The shards keep its position. Invariants: a request ends only when all shards stand at their
 * first name. A step runs in a turn of the trees, so a walk that knows better comes after it.
 */
import { allEnded } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { isOwnInode, lacksSighting, listAllDirents, rulesWithLinkTrees, shardOf, treeItemsMax } from "@cfs/namespace";
import type { KvKey, KvState, NameSearchState, PlacedDirent, SearchEvent, Sighting, TreeChange } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";

export interface NameSearchParts {
  readonly shards: Shards;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly step: (shard: number, change: TreeChange) => Promise<void>;
  readonly adopt: (shard: number, change: Sighting) => Promise<void>;
}

interface SeenName extends PlacedDirent {
  readonly tree: InodeNumber | 0;
}

interface SeenPage {
  readonly names: readonly SeenName[];
  readonly next: KvKey | null;
}

interface ShardSearch extends NameSearchState {
  readonly shard: number;
}

interface SearchCalls {
  /** Of the shards that have work. Null while one has older rules. */
  nameSearches(): ShardSearch[] | null;
  nameSearchPage(shard: number, cursor: KvKey): Promise<SeenPage>;
  /** For each name the link count of its file, or 0 if that has nothing to learn. */
  nameSearchCounts(names: readonly SeenName[]): number[];
}

const namesPerRead = 256;
/** One command stores the position behind so many reads. */
const readsPerPage = 16;
/** So many shards are searched at once. */
const shardsMax = 8;
const lookEveryMs = 2_000;
/** A search of a million names is followed by ten minutes without one. */
const restMsPerPage = 2_500;

const hasRules = (state: KvState): boolean => (state.superblock()?.rulesVersion ?? 1) >= rulesWithLinkTrees;

function countIfLacking(state: KvState, { ino, parent, tree }: SeenName): number {
  const inode = state.inode(ino);
  return inode !== null && lacksSighting(inode, parent, tree) ? inode.nlink : 0;
}

/** Without the names that this shard knows to be in order. */
async function pageOf({ state, machine }: Shard, cursor: KvKey): Promise<SeenPage> {
  const [names, isOwn] = [[] as SeenName[], isOwnInode(state)];
  let next: KvKey | null = cursor;
  machine.store();
  for (let count = 0; count < readsPerPage && next !== null && names.length < namesPerRead; count++) {
    const page = await listAllDirents(machine.space, next === "" ? null : next, namesPerRead);
    const seen = page.dirents.map((one): SeenName => ({ ...one, tree: state.inode(one.parent)?.tree ?? 0 }));
    names.push(...seen.filter((one) => !isOwn(one.ino) || countIfLacking(state, one) > 0));
    next = page.next;
  }
  return { names, next };
}

export class NameSearch {
  readonly #parts: NameSearchParts;
  readonly #callsOf: CallsOf<SearchCalls>;
  #restUntilMs = 0;
  #pageCount = 0;

  constructor(parts: NameSearchParts) {
    const { shards } = parts;
    this.#parts = parts;
    this.#callsOf = shards.offer<SearchCalls>({
      nameSearches: () =>
        shards.list.every(({ state }) => hasRules(state))
          ? shards.list.flatMap(({ id, state }) => (state.trees.search === null ? [] : { ...state.trees.search, shard: id - 1 }))
          : null,
      nameSearchPage: (shard, cursor) => pageOf(shards.at(shard), cursor),
      nameSearchCounts: (names) => names.map((one) => countIfLacking(shards.ofInode(one.ino).state, one)),
    });
  }

  async step(): Promise<void> {
    const { shards, clock } = this.#parts;
    const beganMs = clock.monotonicMs();
    if (beganMs < this.#restUntilMs || !hasRules(shards.first.state)) return;
    const answers = await this.#callsOf.everywhere((calls) => calls.nameSearches());
    const searches = answers.includes(null) ? [] : answers.flatMap((answer) => answer ?? []);
    const open = searches.filter(({ cursor }) => cursor !== null);
    if (open.length > 0) return this.#goOn(open.slice(0, shardsMax));
    await this.#tell(
      "ended",
      searches.filter(({ first }) => first === "running"),
    );
    const asking = searches.filter(({ isAsked }) => isAsked);
    if (asking.length > 0 && this.#pageCount === 0) {
      await this.#tell(
        "moved",
        Array.from({ length: shards.count }, (_, shard) => ({ shard })),
        "",
      );
      return this.#tell("begun", asking);
    }
    this.#restUntilMs = beganMs + Math.max(lookEveryMs, restMsPerPage * this.#pageCount);
    this.#pageCount = 0;
  }

  async #tell(event: SearchEvent, shards: readonly { readonly shard: number }[], cursor: KvKey | null = null): Promise<void> {
    await allEnded(shards.map(({ shard }) => this.#parts.step(shard, { kind: "search", event, cursor })));
  }

  async #goOn(searches: readonly ShardSearch[]): Promise<void> {
    const { shards } = this.#parts;
    const takePage = async ({ shard, cursor }: ShardSearch): Promise<void> => {
      const { names, next } = await this.#callsOf.ofShard(shard).nameSearchPage(shard, cursor ?? "");
      if (next !== null) this.#pageCount++;
      for (const [other, own] of Map.groupBy(names, ({ ino }) => shardOf(ino, shards.count))) await this.#report(other, own);
      await this.#tell("moved", [{ shard }], next);
    };
    await allEnded(searches.map(takePage));
  }

  /**
   * A name that is still there after its file was seen with one link is that link. A later name
   * would be listed in the inode, and then the shard ignores "found".
   */
  async #report(shard: number, names: readonly SeenName[]): Promise<void> {
    const counts = await this.#callsOf.ofShard(shard).nameSearchCounts(names);
    const areOnly = await Promise.all(names.map(async (one, at) => counts[at] === 1 && (await this.#isThere(one))));
    const byKind = { found: names.filter((_, at) => areOnly[at]), adopt: names.filter((_, at) => (counts[at] ?? 0) > 1) };
    const changes: Sighting[] = [];
    for (const kind of ["found", "adopt"] as const)
      for (const [directory, own] of Map.groupBy(byKind[kind], ({ parent }) => parent))
        while (own[0] !== undefined)
          changes.push({ kind, directory, tree: own[0].tree, inos: own.splice(0, treeItemsMax).map(({ ino }) => ino) });
    await allEnded(changes.map((change) => this.#parts.adopt(shard, change)));
  }

  /** This waits for a transaction that is removing the name. */
  async #isThere({ parent, name, ino }: SeenName): Promise<boolean> {
    const { shards } = this.#parts;
    const copy = await shards.access(shardOf(parent, shards.count)).read({ kind: "dirent", parent, name });
    return copy.kind === "dirent" && copy.dirent?.ino === ino;
  }
}
