/**
 * The states of all shards at one moment without transactions, for `cfs fsck` and for the search of
 * paths. The snapshots stay on their nodes, and the coordinator reads them there.
 */
import { CfsError, Serial } from "@cfs/core";
import { checkedShard } from "@cfs/namespace";
import type { CheckedShard, KvKey, KvRange, KvReader, KvSnapshot } from "@cfs/namespace";
import type { Shards } from "./shards.ts";
import type { Called, CallsOf } from "./team.ts";
import { closeAll } from "./transaction-gate.ts";

interface InspectionCalls {
  quiet(): Promise<void>;
  takeSnapshots(id: number): Promise<void>;
  openGate(): void;
  dropSnapshots(id: number): Promise<void>;
  get(id: number, shard: number, key: KvKey): ReturnType<CheckedShard["get"]>;
  scan(id: number, shard: number, range: KvRange): ReturnType<CheckedShard["scan"]>;
  checkTree(id: number, shard: number): ReturnType<CheckedShard["checkTree"]>;
  checkRest(id: number, shard: number, missing: readonly number[]): ReturnType<CheckedShard["checkRest"]>;
}

interface Taken {
  readonly snapshots: readonly KvSnapshot[];
  readonly shards: ReadonlyMap<number, CheckedShard>;
}

/**
 * Nodes answer at different moments. After the first round nobody prepares, after the second one
 * nothing is prepared, and after the third one no decision is left.
 */
const quietRounds = 3;

export class Inspection {
  readonly #shards: Shards;
  readonly #callsOf: CallsOf<InspectionCalls>;
  readonly #taken = new Map<number, Taken>();
  readonly #turns = new Serial();
  #lastId = 0;
  /** Records that were read on this node: a sign of progress. */
  readCount = 0;

  constructor(shards: Shards) {
    this.#shards = shards;
    this.#callsOf = shards.offer<InspectionCalls>(
      {
        quiet: () => shards.gate.quiet(),
        takeSnapshots: (id) => this.#take(id),
        openGate: () => shards.gate.open(),
        dropSnapshots: (id) => this.#drop(id),
        get: (id, shard, key) => this.#own(id, shard).get(key),
        scan: (id, shard, range) => this.#own(id, shard).scan(range),
        checkTree: (id, shard) => this.#own(id, shard).checkTree(),
        checkRest: (id, shard, missing) => this.#own(id, shard).checkRest(missing),
        // A pass that ran twice would count everything twice.
      },
      ["quiet", "takeSnapshots", "checkTree", "checkRest"],
    );
  }

  /** `work` gets all shards by number. */
  async with<Result>(signal: AbortSignal, work: (shards: readonly CheckedShard[]) => Promise<Result>): Promise<Result> {
    const id = ++this.#lastId;
    const { team } = this.#shards;
    // A late check would open the gates during a cut of the next coordinator, and use its ids.
    if (!team.isCoordinator) throw new CfsError("AGAIN", "this server does not coordinate any more", { details: { next: "try again" } });
    const callsOf = this.#callsOf.pinned();
    const aborted = Promise.withResolvers<never>();
    const abort = (): void => aborted.reject(signal.reason);
    try {
      await this.whileQuiet(() => callsOf.everywhere((calls) => calls.takeSnapshots(id)));
      signal.throwIfAborted();
      signal.addEventListener("abort", abort);
      return await Promise.race([aborted.promise, work(team.owners.map((node, shard) => this.#remote(id, callsOf(node), shard)))]);
    } finally {
      signal.removeEventListener("abort", abort);
      await callsOf.everywhere((calls) => calls.dropSnapshots(id));
    }
  }

  #remote(id: number, calls: Called<InspectionCalls>, shard: number): CheckedShard {
    return {
      get: (key) => calls.get(id, shard, key),
      scan: (range) => calls.scan(id, shard, range),
      checkTree: () => calls.checkTree(id, shard),
      checkRest: (missing) => calls.checkRest(id, shard, missing),
    };
  }

  /** Runs `work` while no shard has a transaction. It fails unless the present roster lasts. */
  whileQuiet(work: () => Promise<unknown>): Promise<void> {
    const callsOf = this.#callsOf.pinned();
    return this.#turns.run(() => this.#whileQuiet(callsOf, work));
  }

  async #whileQuiet(callsOf: CallsOf<InspectionCalls>, work: () => Promise<unknown>): Promise<void> {
    try {
      for (let round = 0; round < quietRounds; round++) await callsOf.everywhere((calls) => calls.quiet());
      await work();
    } finally {
      await callsOf.everywhere((calls) => calls.openGate());
    }
  }

  async #take(id: number): Promise<void> {
    const { gate, list, count, team } = this.#shards;
    const snapshots = await gate.snapshots();
    const shards = new Map<number, CheckedShard>();
    for (const [at, snapshot] of snapshots.entries()) {
      const shard = (list[at]?.id ?? 0) - 1;
      const scan: KvReader["scan"] = async (range) => {
        const entries = await snapshot.scan(range);
        // This ends a pass whose snapshots were dropped.
        this.#own(id, shard);
        this.readCount += entries.length;
        return entries;
      };
      shards.set(shard, checkedShard({ get: (key) => snapshot.get(key), scan }, shard, count));
    }
    // The next coordinator may use this id already.
    if (team.isOver) await closeAll(snapshots);
    else this.#taken.set(id, { snapshots, shards });
  }

  #own(id: number, shard: number): CheckedShard {
    const checked = this.#taken.get(id)?.shards.get(shard);
    if (checked === undefined) throw new CfsError("INTERRUPTED", "the check has ended");
    return checked;
  }

  async #drop(id: number): Promise<void> {
    const { snapshots = [] } = this.#taken.get(id) ?? {};
    this.#taken.delete(id);
    await closeAll(snapshots);
  }

  /** At the end of each roster. */
  async dropAll(): Promise<void> {
    await Promise.all([...this.#taken.keys()].map((id) => this.#drop(id)));
  }
}
