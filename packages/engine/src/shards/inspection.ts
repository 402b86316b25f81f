/**
 * The states of all shards at one moment without transactions, for `cfs fsck` and for the search of
 * paths. The snapshots stay on their nodes, which also run the checks.
 */
import { CfsError, Serial } from "@cfs/core";
import { checkDefaults, checkedShard, earlierShard, keepNamed, watched } from "@cfs/namespace";
import type { CheckedShard, Findings, KvSnapshot, ShardReader } from "@cfs/namespace";
import type { Shards } from "./shards.ts";
import type { CallsOf } from "./team.ts";
import { closeAll } from "./transaction-gate.ts";

type OfShard<Name extends Exclude<keyof CheckedShard, "node">> = (
  id: number,
  shard: number,
  ...args: Parameters<CheckedShard[Name]>
) => ReturnType<CheckedShard[Name]>;

interface InspectionCalls {
  quiet(): Promise<void>;
  /** A server of 0.3.0 returns nothing. */
  takeSnapshots(id: number): Promise<true | undefined>;
  openGate(): void;
  dropSnapshots(id: number): Promise<void>;
  get: OfShard<"get">;
  scan: OfShard<"scan">;
  checkShard: OfShard<"check">;
  linkCells: OfShard<"linkCells">;
  scanSuspects: OfShard<"scanSuspects">;
  /** 0.3.0 has these two instead of the last three. `missing`: names lead to these lost inodes. */
  checkTree(id: number, shard: number): Findings & { readonly inodeCount: number };
  checkRest(id: number, shard: number, missing: readonly number[]): Promise<Findings>;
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
        checkShard: (id, shard, ...args) => this.#own(id, shard).check(...args),
        linkCells: (id, shard, suspects) => this.#own(id, shard).linkCells(suspects),
        scanSuspects: (id, shard, ...args) => this.#own(id, shard).scanSuspects(...args),
        checkTree: (_id, shard) => ({ problems: [], unlistedCount: 0, inodeCount: shards.at(shard).state.usage().inodes }),
        checkRest: async (id, shard, missing) => {
          const { problems, unlistedCount } = await this.#own(id, shard).check(checkDefaults, []);
          return { problems: keepNamed(problems, (ino) => missing.includes(ino)), unlistedCount };
        },
      },
      ["quiet", "takeSnapshots", "checkShard", "checkTree", "checkRest"],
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
      const earlier = new Set<number>();
      await this.whileQuiet(() => callsOf.everywhere(async (calls, node) => (await calls.takeSnapshots(id)) ?? earlier.add(node)));
      signal.throwIfAborted();
      signal.addEventListener("abort", abort);
      const all: readonly CheckedShard[] = team.owners.map((node, shard) => {
        const [calls, kv] = [callsOf(node), remoteShard(id, callsOf, node, shard)];
        const checkAlone = async (): Promise<Findings[]> => [await calls.checkTree(id, shard), await calls.checkRest(id, shard, [])];
        return earlier.has(node) ? { ...earlierShard({ kv, shard, shards: () => all }, checkAlone), node } : kv;
      });
      return await Promise.race([aborted.promise, work(all)]);
    } finally {
      signal.removeEventListener("abort", abort);
      await callsOf.everywhere((calls) => calls.dropSnapshots(id));
    }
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

  async #take(id: number): Promise<true> {
    const { gate, list, team } = this.#shards;
    const callsOf = this.#callsOf.pinned();
    const snapshots = await gate.snapshots();
    const shards = new Map<number, CheckedShard>();
    let readers: readonly ShardReader[] | undefined;
    const all = (): readonly ShardReader[] =>
      (readers ??= team.owners.map((node, shard) => shards.get(shard) ?? remoteShard(id, callsOf, node, shard)));
    for (const [at, snapshot] of snapshots.entries()) {
      const shard = (list[at]?.id ?? 0) - 1;
      const kv = watched(snapshot, (count) => {
        // This ends a pass whose snapshots were dropped.
        this.#own(id, shard);
        this.readCount += count;
      });
      shards.set(shard, checkedShard({ kv, shard, shards: all }));
    }
    // The next coordinator may use this id already.
    if (team.isOver) await closeAll(snapshots);
    else this.#taken.set(id, { snapshots, shards });
    return true;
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

function remoteShard(id: number, callsOf: CallsOf<InspectionCalls>, node: number, shard: number): CheckedShard {
  return {
    node,
    get: (key) => callsOf(node).get(id, shard, key),
    scan: (range) => callsOf(node).scan(id, shard, range),
    check: (...args) => callsOf(node).checkShard(id, shard, ...args),
    linkCells: (suspects) => callsOf(node).linkCells(id, shard, suspects),
    scanSuspects: (...args) => callsOf(node).scanSuspects(id, shard, ...args),
  };
}
