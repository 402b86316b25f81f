/**
 * The replicas of all shards in one epoch, as their leaders have reported them to the coordinator.
 */
import { jointProgress } from "@cfs/core";
import type { Beat, Release, ReplicaReport, ShardReport } from "../epoch-calls.ts";
import type { Darkness } from "./dark-watch.ts";
import type { CatchingUp } from "./lag-watch.ts";

/** What the shards still need from a node. */
export interface NodeDuties {
  /** The number of shards in which the node votes. */
  readonly votes: number;
  /** The node may have a copy of a payload that is not packed yet. */
  readonly holdsPayloads: boolean;
}

export class ReplicaOverview {
  readonly dark: Darkness;
  /** The next roster follows at once, with more shards of the same hand-over. */
  readonly isStep: boolean;
  readonly #owners: readonly number[];
  readonly #basis: () => string;
  /** By voter that still lags: what it has got from leaders that are done with it. */
  readonly #finishedBytes = new Map<number, number>();
  readonly #reports = new Map<number, ReplicaReport>();
  /** Each beat needs both, and reports are rare. */
  #shards: readonly ShardReport[] | null = null;
  #shares: Beat["shares"] | null = null;

  /** `basis`: what a report that is up to date names. */
  constructor(owners: readonly number[], basis: () => string, dark: Darkness, isStep = false) {
    this.isStep = isStep;
    this.dark = dark;
    this.#owners = owners;
    this.#basis = basis;
  }

  note(node: number, report: ReplicaReport): void {
    const before = this.#reports.get(node)?.catchingUp ?? [];
    this.#reports.set(node, report);
    this.#shards = this.#shares = null;
    for (const { node: voter, totalBytes } of before) {
      if (report.lagging?.includes(voter) !== true) this.#finishedBytes.set(voter, (this.#finishedBytes.get(voter) ?? 0) + totalBytes);
    }
    for (const voter of this.#finishedBytes.keys()) if (!this.lagging.includes(voter)) this.#finishedBytes.delete(voter);
  }

  /** In ascending order, without the dark ones; incomplete until all nodes have reported. */
  get shards(): readonly ShardReport[] {
    this.#shards ??= [...this.#reports.values()].flatMap(({ shards }) => shards).toSorted((one, other) => one.shard - other.shard);
    return this.#shards;
  }

  /** All leaders knew the cluster as it is now. */
  get isCurrent(): boolean {
    const basis = this.#basis();
    return this.#owners.every((node) => node === 0 || this.#reports.get(node)?.basis === basis);
  }

  /** Voters that are behind in any shard. An older leader reports only which ones are fit. */
  get lagging(): readonly number[] {
    const unfit = ({ voters, fit }: ShardReport): number[] => voters.filter((node) => !fit.includes(node));
    const all = [...this.#reports.values()].flatMap(({ lagging, shards }) => lagging ?? shards.flatMap(unfit));
    return [...new Set(all)].toSorted((one, other) => one - other);
  }

  /** One for each node, over all leaders. */
  get catchingUp(): readonly CatchingUp[] {
    const all = [...this.#reports.values()].flatMap(({ catchingUp }) => catchingUp ?? []);
    return [...Map.groupBy(all, ({ node }) => node)].map(([node, parts]) => {
      const sum = jointProgress(parts);
      return { node, ...jointProgress([{ ...sum, doneBytes: sum.doneBytes + (this.#finishedBytes.get(node) ?? 0) }]) };
    });
  }

  get areOthersMoving(): boolean {
    return !this.isCurrent || this.shards.some(({ shard, isMoving }) => isMoving && shard !== 0);
  }

  /** Some payloads may have too few copies on the present voters. */
  get hasExposedPayloads(): boolean {
    return !this.isCurrent || [...this.#reports.values()].some(({ hasExposedPayloads }) => hasExposedPayloads);
  }

  /** The shards do not need a node that has no votes and holds no payloads. */
  dutiesOf(node: number): NodeDuties {
    const votes = this.shards.filter(({ voters }) => voters.includes(node)).length;
    return { votes, holdsPayloads: votes > 0 || this.dark.shards.length > 0 || this.hasExposedPayloads };
  }

  /** Returns which of these replicas the node may free. The first shard stays on every node. */
  releasesOf(node: number, held: readonly number[]): readonly Release[] {
    return held.flatMap((shard) => {
      const report = this.#reports.get(this.#owners[shard] ?? 0)?.shards.find((one) => one.shard === shard);
      if (shard === 0 || !report?.floor || report.voters.includes(node) || report.learners.includes(node)) return [];
      return [{ shard, floor: report.floor }];
    });
  }

  /** Empty until all nodes have reported. */
  get shares(): Beat["shares"] {
    if (this.#shares !== null) return this.#shares;
    const { shards } = this;
    const shares: Record<number, { replicas: number; leads: number }> = {};
    for (const { shard, voters, learners } of shards.length + this.dark.shards.length < this.#owners.length ? [] : shards) {
      for (const node of [...voters, ...learners]) {
        const share = (shares[node] ??= { replicas: 0, leads: 0 });
        share.replicas++;
        if (this.#owners[shard] === node) share.leads++;
      }
    }
    return (this.#shares = shares);
  }
}
