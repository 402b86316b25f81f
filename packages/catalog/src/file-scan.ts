/**
 * Reads the names and inodes of all shards for the indexer. Each call goes to the shard's node.
 *
 * Invariant: it takes no lease and no lock, and lets the event loop run after each small step.
 */
import { pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { CallsOf, Ports } from "@cfs/engine";
import { decodeDirent, decodeInode, listAllRecords, parseDirentKey } from "@cfs/namespace";
import type { KvEntry } from "@cfs/namespace";
import { addFacts } from "./file-facts.ts";
import { movedFiles } from "./moved-files.ts";
import type { NodeMoves } from "./moved-files.ts";
import { pageRecords } from "./protocol.ts";
import type { Changes, Facts, Moves, Names, Page, Source } from "./protocol.ts";

interface ScanCalls {
  indexInodeCount(): number;
  /** Null while a shard does not know the users of its segments. */
  indexMoves(counts: readonly number[], readsMax: number): Promise<NodeMoves | null>;
  indexNamePage(shard: number, after: string | null): Promise<Page<Names>>;
  indexFactPage(shard: number, after: string | null): Promise<Page<Facts>>;
  indexFacts(inos: readonly InodeNumber[]): Promise<Facts>;
}

/** Single reads of records in one turn of the event loop. */
const stepReads = 128;
/** For one question about moves, on all nodes together. */
const moveReads = 16_384;

const lastOf = (entries: readonly KvEntry[]): string | null => (entries.length < pageRecords ? null : (entries.at(-1)?.key ?? null));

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
      indexMoves: (counts, readsMax) => this.#ownMoves(counts, readsMax),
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

  async moves(known: readonly number[]): Promise<Moves> {
    const { firstReplica, team, count } = this.#engine.shards;
    const { state } = firstReplica;
    const readsMax = Math.ceil(moveReads / team.nodes.length);
    // Nodes of older releases would never answer.
    const all = state.figures.areKept ? await this.#callsOf.everywhere((calls) => calls.indexMoves(known, readsMax)) : [null];
    if (!all.every((one) => one !== null))
      return { counts: [], inos: [], isGap: state.tierSettings() !== null || state.dedupe.wasEverSet, hasMore: false };
    const counts = new Map(all.flatMap((one) => one.counts));
    return {
      counts: Array.from({ length: count }, (_, shard) => counts.get(shard) ?? known[shard] ?? -1),
      inos: all.flatMap(({ inos }) => inos),
      isGap: all.some(({ isGap }) => isGap),
      hasMore: all.some(({ hasMore }) => hasMore),
    };
  }

  async #ownMoves(counts: readonly number[], readsMax: number): Promise<NodeMoves | null> {
    const { list, team } = this.#engine.shards;
    if (list.some(({ state }) => state.references.pass !== "ended")) return null;
    return movedFiles(new Map(list.map(({ id, state }) => [id - 1, state])), counts, readsMax, async () => {
      if (this.#isStepFull(1)) await this.#nextStep();
      team.mustLast();
    });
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
