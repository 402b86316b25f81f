/**
 * Reads the names and inodes of all shards for the indexer. Each call goes to the shard's node.
 *
 * Invariant: it takes no lease and no lock, and lets the event loop run after each small step.
 */
import { pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { CallsOf, Ports } from "@cfs/engine";
import { decodeDirent, decodeInode, holdingsKey, listAllRecords, parseDirentKey } from "@cfs/namespace";
import type { KvEntry, KvState } from "@cfs/namespace";
import { addFacts } from "./file-facts.ts";
import { pageRecords } from "./protocol.ts";
import type { Changes, Facts, Names, Page, Source } from "./protocol.ts";

interface ScanCalls {
  indexInodeCount(): number;
  indexPlaceSums(): (readonly number[] | null)[];
  indexNamePage(shard: number, after: string | null): Promise<Page<Names>>;
  indexFactPage(shard: number, after: string | null): Promise<Page<Facts>>;
  indexFacts(inos: readonly InodeNumber[]): Promise<Facts>;
}

/** Single reads of records in one turn of the event loop. */
const stepReads = 128;
const weekSec = 7 * 86_400;

const lastOf = (entries: readonly KvEntry[]): string | null => (entries.length < pageRecords ? null : (entries.at(-1)?.key ?? null));

/** The live bytes on the drives, in the bucket and in both. Null before they are counted. */
function placeSumsOf({ derived }: KvState): readonly number[] | null {
  return derived.isComplete ? derived.sum(holdingsKey) : null;
}

export class FileScan implements Source {
  readonly #engine: Ports<"shards" | "feed">;
  readonly #clock: Clock;
  readonly #callsOf: CallsOf<ScanCalls>;
  #reads = 0;

  /** Each node that serves needs one, because it answers for its shards. */
  constructor(engine: Ports<"shards" | "feed">, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
    this.#callsOf = engine.shards.team.offer<ScanCalls>({
      indexInodeCount: () => engine.shards.usage().inodes,
      indexPlaceSums: () => engine.shards.list.map(({ state }) => placeSumsOf(state)),
      indexNamePage: (shard, after) => this.#ownNamePage(shard, after),
      indexFactPage: (shard, after) => this.#ownFactPage(shard, after),
      indexFacts: (inos) => this.#ownFacts(inos),
    });
  }

  async begin(): ReturnType<Source["begin"]> {
    const { shards, feed } = this.#engine;
    // This fails while a node has a release that would never answer the calls below.
    const position = await feed.start();
    const counts = await Promise.all(shards.team.nodes.map((node) => this.#callsOf(node).indexInodeCount()));
    return { position, shardCount: shards.count, inodeCount: counts.reduce((sum, count) => sum + count, 0) };
  }

  async changes(position: string, isUrgent: boolean): Promise<Changes> {
    const { feed } = this.#engine;
    if (isUrgent) await feed.start();
    return feed.readRaw(position, { waitMs: 0 });
  }

  namePage(shard: number, after: string | null): Promise<Page<Names>> {
    return this.#callsOf.ofShard(shard).indexNamePage(shard, after);
  }

  factPage(shard: number, after: string | null): Promise<Page<Facts>> {
    return this.#callsOf.ofShard(shard).indexFactPage(shard, after);
  }

  async facts(inos: readonly InodeNumber[]): Promise<Facts> {
    const byNode = Map.groupBy(inos, (ino) => this.#callsOf.ofInode(ino));
    const all = await Promise.all([...byNode].map(([calls, own]) => calls.indexFacts(own)));
    return { numbers: all.flatMap(({ numbers }) => numbers), acls: all.flatMap(({ acls }) => acls) };
  }

  async placeStamp(): Promise<string | null> {
    const { state } = this.#engine.shards.firstReplica;
    if (state.tierSettings() === null && !state.dedupe.wasEverSet) return "";
    // Nodes of older releases would never answer.
    if (!state.derived.isComplete) return null;
    const sums = (await this.#callsOf.everywhere((calls) => calls.indexPlaceSums())).flat();
    // An eviction and a recall can cancel out in the sums, so each week has its own stamps.
    return sums.includes(null) ? null : [Math.floor(this.#clock.wallTime().sec / weekSec), ...sums.map(String).sort()].join(" ");
  }

  async #ownNamePage(shard: number, after: string | null): Promise<Page<Names>> {
    const entries = await listAllRecords(this.#engine.shards.at(shard).state, "D", after, pageRecords);
    const page: Page<Names> = { parents: [], names: [], inos: [], last: lastOf(entries) };
    for (const { key, value } of entries) {
      const { parent, name } = parseDirentKey(key);
      page.parents.push(parent);
      page.names.push(name);
      page.inos.push(decodeDirent(value).ino);
    }
    this.#engine.shards.team.mustLast();
    return page;
  }

  async #ownFactPage(shard: number, after: string | null): Promise<Page<Facts>> {
    const { state } = this.#engine.shards.at(shard);
    const entries = await listAllRecords(state, "I", after, pageRecords);
    const page: Page<Facts> = { numbers: [], acls: [], last: lastOf(entries) };
    this.#engine.shards.team.mustLast();
    for (const { value } of entries) if (this.#isStepFull(addFacts(page, state, decodeInode(value)))) await this.#nextStep();
    return page;
  }

  async #ownFacts(inos: readonly InodeNumber[]): Promise<Facts> {
    const facts: Facts = { numbers: [], acls: [] };
    for (const ino of inos) {
      const { state } = this.#engine.shards.ofInode(ino);
      const inode = state.inode(ino);
      if (this.#isStepFull(1 + (inode === null ? 0 : addFacts(facts, state, inode)))) await this.#nextStep();
    }
    return facts;
  }

  #isStepFull(reads: number): boolean {
    return (this.#reads += reads) >= stepReads;
  }

  async #nextStep(): Promise<void> {
    this.#reads = 0;
    await pause(this.#clock, 0);
    this.#engine.shards.team.mustLast();
  }
}
