/**
 * The shards that this node leads. A tenure is one shard on one node in one Raft term. It lasts
 * through all rosters that leave the shard there (docs/internals/fail-over.md).
 *
 * Invariant: a tenure that is over proposes nothing, also if its node leads the shard again.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger, Random, SegmentId } from "@cfs/core";
import { shardOfSegment } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import { ProposalBarrier, ProposalWindow, Shard, Transactions } from "@cfs/replication";
import type { ShardAccess } from "@cfs/replication";
import type { Holdings } from "@cfs/session/server";
import type { ShardTerm } from "@cfs/storage";
import { Licence } from "./licence.ts";
import type { Replicas } from "./replicas.ts";
import { ShardCalls } from "./shard-calls.ts";
import type { SendCall, Team } from "./team.ts";
import { TransactionGate } from "./transaction-gate.ts";
import { noteProgress } from "./workers/worker-guard.ts";

/** What the cluster gives to tenures that outlive their roster. */
export interface ClusterPorts {
  /** Reaches `ShardCalls.answer` of a node, whatever its roster. */
  readonly send: SendCall;
  /** On the coordinator: until when any node but these may have a licence. */
  readonly licensedUntilMs: (except: readonly number[]) => number;
  /** On the coordinator: a mount before 0.3.0 has come. False while it has to wait. */
  readonly admitEarlierMount: () => boolean;
  /** By shard: the Raft term of the last tenure of this process. */
  readonly lastTerms: Map<number, number>;
}

export interface TenuresParts {
  readonly replicas: Replicas;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface Tenure {
  readonly number: number;
  readonly term: number;
  /** This node has had no earlier tenure in this term. */
  readonly isFirstOfTerm: boolean;
  readonly shard: Shard;
  readonly transactions: Transactions;
  readonly over: Promise<void>;
  readonly end: () => void;
}

/** What the sessions held in a shard when a tenure ended. */
export interface Legacy {
  readonly shard: number;
  readonly term: number;
  readonly holdings: Holdings;
}

export class Tenures {
  readonly #parts: TenuresParts;
  readonly #all = new Map<number, Tenure>();
  readonly #window = new ProposalWindow();
  /** By shard, while proposals of its last tenure are under way. */
  readonly #ending = new Map<number, Promise<unknown>>();
  readonly #legacies = new Map<number, Legacy>();
  /** The last roster whose shards this node has taken. */
  #ledEpoch = -1;
  #closing: Promise<void> | null = null;
  readonly cluster: ClusterPorts;
  readonly calls: ShardCalls;
  readonly barrier: ProposalBarrier = new ProposalBarrier();
  readonly gate: TransactionGate;
  readonly licence: Licence;
  /** Of the newest roster that this node knows. */
  team: Team;
  /** In the turn in which tenures end. It returns nothing for a shard that was not served. */
  onEnd: (tenures: readonly Tenure[]) => readonly Legacy[] = () => [];
  /** See `ShardParts`. */
  vet: (command: Command) => void = () => undefined;
  isOver = false;

  constructor(parts: TenuresParts, team: Team, cluster: ClusterPorts) {
    const { replicas, clock, random } = parts;
    this.#parts = parts;
    this.team = team;
    this.cluster = cluster;
    this.licence = new Licence(replicas.machineClock, random);
    this.gate = new TransactionGate({ shards: () => this.list.map(({ shard }) => shard), clock });
    this.calls = new ShardCalls({ team: () => this.team, own: (shard) => this.#own(shard), send: cluster.send, clock });
    replicas.onLost = (group) => this.#end(this.list.filter(({ shard }) => group === null || shard.id === group));
  }

  /** In ascending order. */
  get list(): Tenure[] {
    return [...this.#all.values()].sort((one, other) => one.number - other.number);
  }

  at(shard: number): Tenure | undefined {
    return this.#all.get(shard);
  }

  /** For the drives: see `StoreDrives.termOf`. A probe takes any shard. */
  termOf(segment: number | null): ShardTerm {
    const tenure = segment === null ? this.#all.values().next().value : this.at(shardOfSegment(segment as SegmentId));
    if (tenure === undefined) throw new CfsError("STALE_HANDLE", `the shard of a fragment has left server ${this.team.self}`);
    return { shard: tenure.number, node: this.team.self, term: this.team.epoch };
  }

  #own(shard: number): Transactions {
    const tenure = this.#all.get(shard);
    if (tenure === undefined) throw new CfsError("AGAIN", `server ${this.team.self} does not lead shard ${shard}`);
    return tenure.transactions;
  }

  /** Any shard of the file system. The calls give up when `caller` is over. */
  access(shard: number, caller: { readonly isOver: boolean } = this): ShardAccess {
    return this.calls.access(shard, caller);
  }

  /** Ends the tenures that the roster gives to others. Returns what those should know. */
  follow(team: Team): Legacy[] {
    const before = this.team;
    // Whoever waits for such a transaction, or has passed it over, must begin again.
    const isStranded = ({ shard }: Tenure): boolean =>
      shard.state.transactions().prepared.some(({ id }) => before.isDark(id.shard) !== team.isDark(id.shard));
    this.team = team;
    this.#end(this.list.filter((tenure) => !team.isOwn(tenure.number) || isStranded(tenure)));
    const legacies = [...this.#legacies.values()].filter(({ shard }) => !team.isOwn(shard));
    this.#legacies.clear();
    return legacies;
  }

  /** Resolves when this node leads all its shards of the roster. AGAIN when that is over. */
  async take(team: Team): Promise<void> {
    const { replicas } = this.#parts;
    const own = replicas.groups.map((group) => group - 1).filter((shard) => team.isOwn(shard));
    await Promise.race([team.over, Promise.all(own.flatMap((shard) => this.#ending.get(shard) ?? []))]);
    await replicas.lead(team, (shard) => team.epoch === this.#ledEpoch + 1 && this.#all.has(shard));
    team.mustLast();
    this.#ledEpoch = team.epoch;
    for (const shard of own) if (!this.#all.has(shard)) this.#all.set(shard, this.#begin(shard));
    const open = (): void => {
      this.barrier.open();
      this.gate.open();
    };
    team.over.then(open, open);
  }

  #begin(number: number): Tenure {
    const { replicas, clock, random, logger } = this.#parts;
    const [ended, team] = [Promise.withResolvers<void>(), (): Team => this.team];
    const leadership = {
      isOver: false,
      over: ended.promise,
      get dark() {
        return team().dark;
      },
    };
    const vet = (command: Command): void => {
      noteProgress();
      this.vet(command);
    };
    const shared = { driver: replicas.driver, clock, window: this.#window, barrier: this.barrier, vet };
    const shard = new Shard(number + 1, { ...shared, leadership, machine: replicas.machine(number + 1) });
    const access = (other: number): ShardAccess => this.gate.through(this.access(other, leadership));
    const end = (): void => {
      leadership.isOver = true;
      ended.resolve();
    };
    const { term } = shard;
    const isFirstOfTerm = this.cluster.lastTerms.get(number) !== term;
    this.cluster.lastTerms.set(number, term);
    return {
      number,
      term,
      isFirstOfTerm,
      shard,
      over: ended.promise,
      end,
      transactions: new Transactions({ shard, access, clock, random, logger }),
    };
  }

  #end(tenures: readonly Tenure[]): void {
    for (const { number, shard, transactions, end } of tenures) {
      end();
      this.#all.delete(number);
      this.#ending.set(
        number,
        transactions
          .close()
          .then(() => shard.close())
          .finally(() => this.#ending.delete(number)),
      );
    }
    if (tenures.length > 0) for (const legacy of this.onEnd(tenures)) this.#legacies.set(legacy.shard, legacy);
    this.calls.review();
  }

  /** Resolves when no proposal is under way. The replicas stay. */
  close(): Promise<void> {
    this.isOver = true;
    this.#end(this.list);
    return (this.#closing ??= Promise.all(this.#ending.values()).then(() => undefined));
  }
}
