/**
 * The nodes of the cluster, for the coordinator: it drains and removes them, and knows how
 * many of them the log can lose.
 *
 * A drain is only a state in the table of nodes, so it goes on after a fail-over.
 * Invariant: a node is reported as safe to switch off only when it has no fragment and no vote, and
 * all file data that was in the log while it voted is in segments.
 */
import { CfsError, pause } from "@cfs/core";
import type { Port, Ports, Replicas } from "@cfs/engine";
import { failureDomains, hostsInRacks } from "@cfs/engine";
import { rulesWithShrink } from "@cfs/namespace";
import type { ReplicaOverview } from "../replicas/replica-overview.ts";
import type { ClusterDrivesParts } from "./cluster-drives.ts";
import { mustBeReadable, whyNeeded } from "./drive-removal.ts";
import type { NodeReports } from "./node-reports.ts";
import { whyNotAlone } from "./shrink-check.ts";
import { named, spareUnitsOf } from "./stop-risk.ts";

export interface DrainDetails {
  readonly node: number;
  /** Of fragments that still lie on the node. */
  readonly remainingBytes: number;
  readonly hasVotes: boolean;
  /** Nothing depends on the node any more. */
  readonly isSafe: boolean;
}

export interface ClusterNodesParts extends Pick<ClusterDrivesParts, "book" | "isUp" | "turns" | "clock" | "logger"> {
  readonly engine: Ports<"table" | "segments" | "overview" | "capacity" | "shards">;
  readonly replicas: Pick<Replicas, "voters" | "self">;
  readonly keeper: Pick<ReplicaOverview, "dutiesOf" | "shards" | "lagging" | "catchingUp" | "isCurrent">;
  readonly reports: Pick<NodeReports, "issuers" | "nodes">;
  /** The certificate of this node counts for nothing from now on. */
  readonly revoke: (nodeId: string) => Promise<void>;
}

/** The fewest voters that go on without one of them. */
const votersMin = 3;
/** After a change of leaders or voters, their reports and the packer need a moment. */
export const settleMs = 15_000;
const settleLookMs = 250;
const [reportsMs, reportsLookMs] = [2_000, 50];

export class ClusterNodes {
  readonly #parts: ClusterNodesParts;

  constructor(parts: ClusterNodesParts) {
    this.#parts = parts;
  }

  get #voterSets(): readonly (readonly number[])[] {
    return [this.#parts.replicas.voters, ...this.#parts.keeper.shards.map(({ voters }) => voters)];
  }

  /** Voters that answer, but are behind in some shard. Nothing can count on them. */
  get lagging(): readonly number[] {
    return this.#parts.keeper.lagging.filter(this.#parts.isUp);
  }

  get catchingUp(): ReplicaOverview["catchingUp"] {
    return this.#parts.keeper.catchingUp;
  }

  /** False for a moment after each change of the cluster, until all leaders have reported. */
  get areVotersKnown(): boolean {
    return this.#parts.replicas.voters.length === 1 || this.#parts.keeper.isCurrent;
  }

  /** Waits for that moment, but not for a leader that is silent. */
  async awaitReports(): Promise<void> {
    const { clock, engine } = this.#parts;
    const untilMs = clock.monotonicMs() + reportsMs;
    while (!this.areVotersKnown && !engine.shards.team.isOver && clock.monotonicMs() < untilMs) await pause(clock, reportsLookMs);
  }

  /** How many more nodes and failure domains can be lost while every shard keeps its majority. */
  get spareVoters(): { readonly nodes: number; readonly domains: number } {
    const { isUp, engine } = this.#parts;
    const [domains, hosts] = [failureDomains(engine.table.nodes), hostsInRacks(engine.table.nodes)];
    const { lagging } = this;
    const spareOf = (voters: readonly number[], unitOf: (node: number) => unknown): number => {
      const up = voters.filter((node) => isUp(node) && !lagging.includes(node));
      return spareUnitsOf(up, voters.length, unitOf);
    };
    const by = (unitOf: (node: number) => unknown): number => Math.min(...this.#voterSets.map((voters) => spareOf(voters, unitOf)));
    return { nodes: by((node) => hosts.get(node) ?? node), domains: by((node) => domains.get(node) ?? node) };
  }

  get drains(): readonly DrainDetails[] {
    const { table, overview } = this.#parts.engine;
    const draining = table.nodes.filter(({ state }) => state === "draining");
    return draining.map(({ number: node }) => {
      const drives = table.records.filter((record) => record.node === node).map(({ index }) => index);
      const { votes, holdsPayloads } = this.#parts.keeper.dutiesOf(node);
      const hasVotes = votes > 0;
      const remainingBytes = drives.reduce((sum, drive) => sum + overview.census.loadOf(drive).bytes, 0);
      return { node, remainingBytes, hasVotes, isSafe: !hasVotes && !holdsPayloads && drives.every((drive) => overview.isEmpty(drive)) };
    });
  }

  /** Begins the drain of all these nodes, if the other nodes can keep the redundancy. */
  drain(...numbers: readonly number[]): Promise<void> {
    return this.#drain(numbers, () => this.checkDrain(numbers));
  }

  /** Begins the drain of all nodes but one, if that one has the space. */
  shrink(...numbers: readonly number[]): Promise<void> {
    return this.#drain(numbers, () => this.checkShrink(numbers));
  }

  #drain(numbers: readonly number[], check: () => Promise<void>): Promise<void> {
    const { engine, book, turns } = this.#parts;
    return turns.run(async () => {
      if (numbers.map((number) => book.node(number)).every(({ state }) => state === "draining")) return;
      await check();
      for (const number of numbers) await book.setNodeState(number, "draining");
      await engine.table.follow();
    });
  }

  /** Throws unless these nodes leave exactly one, which can do without them. */
  async checkShrink(numbers: readonly number[]): Promise<void> {
    const { engine, isUp } = this.#parts;
    if ((engine.shards.map?.rulesVersion ?? 1) < rulesWithShrink)
      throw new CfsError("NOT_SUPPORTED", "a cluster cannot shrink while a server runs an earlier release; upgrade all servers first");
    const [kept, ...more] = engine.table.nodes.filter(({ number, state }) => state !== "removed" && !numbers.includes(number));
    if (kept?.state !== "ok" || more.length > 0 || !isUp(kept.number) || kept.maintenanceUntilSec !== undefined)
      throw new CfsError("INVALID", "one server must stay that is up, and neither drained nor in maintenance; see: cfs admin node list");
    this.#mustLeaveIssuer(numbers);
    const facts = { census: await engine.overview.current(), table: engine.segments.table, spaces: engine.capacity.report.drives };
    const why = whyNotAlone(facts, kept.number);
    if (why === null) return;
    throw new CfsError("INVALID", `server ${kept.number} cannot do without the others: ${why}`, {
      details: { next: `see cfs admin status; to give it more drives: cfs admin drive add --node ${kept.number} DIR` },
    });
  }

  #mustLeaveIssuer(numbers: readonly number[]): void {
    const { engine } = this.#parts;
    const issuers = this.#parts.reports.issuers.filter((node) => engine.table.nodes[node - 1]?.state === "ok");
    if (issuers.length > 0 && issuers.every((node) => numbers.includes(node)) && this.#parts.reports.nodes.length > 1) {
      throw new CfsError("INVALID", `${named(numbers)} cannot be drained: no other one can issue certificates`, {
        details: { next: "copy ~/.cfs/CLUSTER/authority.secret to another server, and restart that one" },
      });
    }
  }

  /** Throws if the others cannot do without these nodes. */
  async checkDrain(numbers: readonly number[]): Promise<void> {
    const { engine } = this.#parts;
    this.#mustLeaveIssuer(numbers);
    const facts = { census: await engine.overview.current(), table: engine.segments.table, spaces: engine.capacity.report.drives };
    const why = this.#whyVoteNeeded(numbers) ?? whyNeeded(facts, ({ node }) => numbers.includes(node));
    if (why !== null) {
      throw new CfsError("INVALID", `${named(numbers)} cannot be drained: ${why}`, {
        details: {
          next: "add a server first: cfs setup join --help, or cfs server join --help; a restart needs no drain; to keep only one server: cfs admin node shrink --help",
        },
      });
    }
  }

  #whyVoteNeeded(numbers: readonly number[]): string | null {
    const { engine, isUp } = this.#parts;
    const [domains, hosts] = [failureDomains(engine.table.nodes), hostsInRacks(engine.table.nodes)];
    const now = engine.table.nodes.filter(({ state }) => state === "ok").map((node) => node.number);
    const left = now.filter((node) => !numbers.includes(node) && isUp(node));
    const need = `would remain, and it takes ${votersMin} to survive the loss of one`;
    if (left.length < votersMin) return `${left.length} working servers ${need}`;
    for (const [name, units] of Object.entries({ "failure domains": domains, hosts })) {
      const [before = 0, after = 0] = [now, left].map((nodes) => new Set(nodes.map((node) => units.get(node) ?? node)).size);
      if (after < Math.min(before, votersMin)) return `${after} ${name} ${need}`;
    }
    return null;
  }

  undrain(...numbers: readonly number[]): Promise<void> {
    const { engine, book, turns } = this.#parts;
    return turns.run(async () => {
      for (const number of numbers) await book.setNodeState(number, "ok");
      await engine.table.follow();
    });
  }

  /** Forgets nodes that are drained or lost. `force`: also when data may depend on a lost one. */
  remove(first: number, force: boolean, others: readonly number[] = []): Promise<void> {
    const { engine, book, revoke, turns } = this.#parts;
    return turns.run(async () => {
      // The command is given again, to follow the rebuild.
      const numbers = [...new Set([first, ...others])].filter((number) => engine.table.nodes[number - 1]?.state !== "removed");
      if (numbers.length === 0) return this.#removeDrives();
      const going = numbers.map((number) => book.node(number));
      // All checks come first, because each removal makes the reports of the leaders outdated.
      await this.checkRemoval(numbers, force);
      for (const { id, number } of going) {
        // First, because a repeated command does nothing once the node is removed.
        await revoke(id);
        await book.setNodeState(number, "removed");
      }
      await this.#removeDrives();
    });
  }

  /** Throws if one of these nodes may not go. */
  async checkRemoval(numbers: readonly number[], force: boolean): Promise<void> {
    const { isUp } = this.#parts;
    const census = await this.#settledCensus(numbers);
    for (const number of numbers) {
      if (this.drains.some(({ node, isSafe }) => node === number && isSafe)) continue;
      if (isUp(number))
        throw new CfsError("BUSY", `server ${number} is up and still has data or votes`, {
          details: { next: `drain it first: cfs admin node drain ${number}` },
        });
      if (!force)
        mustBeReadable(
          census,
          this.#parts.engine.overview.damage.problemCount,
          `server ${number}`,
          `cfs admin node remove --force ${number}`,
        );
    }
  }

  /** After a roster or another removal, a drained node does not count as safe for a moment. */
  async #settledCensus(numbers: readonly number[]): Promise<Port<"overview">["census"]> {
    const { engine, isUp, clock } = this.#parts;
    const isUnsettled = ({ node, isSafe, hasVotes, remainingBytes }: DrainDetails): boolean =>
      numbers.includes(node) && isUp(node) && !isSafe && !hasVotes && remainingBytes === 0;
    for (const untilMs = clock.monotonicMs() + settleMs; ; await pause(clock, settleLookMs)) {
      engine.shards.team.mustLast();
      const census = await engine.overview.current();
      if (!this.drains.some(isUnsettled) || clock.monotonicMs() > untilMs) return census;
    }
  }

  async #removeDrives(): Promise<void> {
    await this.#parts.book.removeLeftDrives();
    await this.#parts.engine.table.follow();
  }
}
