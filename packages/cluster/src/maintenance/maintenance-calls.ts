/**
 * The admin calls that begin, end and list the maintenance of nodes (docs/adr/0061-pauses.md).
 *
 * Invariant: each check counts all nodes in maintenance as stopped, because they may stop at any
 * moment.
 */
import type { MaintenanceReply, MaintenanceStartRequest } from "@cfs/api";
import { CfsError, pause } from "@cfs/core";
import { failureDomains, hostsInRacks } from "@cfs/engine";
import type { Ports, Replicas } from "@cfs/engine";
import type { ReplicaOverview } from "../replicas/replica-overview.ts";
import type { ServingCalls } from "../serving-calls.ts";
import { settleMs } from "./cluster-nodes.ts";
import type { ClusterNodes, ClusterNodesParts } from "./cluster-nodes.ts";
import { named, riskOfStopping } from "./stop-risk.ts";

export interface MaintenanceParts extends Pick<ClusterNodesParts, "book" | "isUp" | "turns" | "clock"> {
  readonly engine: Ports<"table" | "overview" | "outlook" | "others" | "shards">;
  readonly replicas: Pick<Replicas, "inMaintenance" | "map" | "voters">;
  readonly keeper: Pick<ReplicaOverview, "hasExposedPayloads" | "shards">;
  readonly nodes: Pick<ClusterNodes, "lagging" | "areVotersKnown" | "awaitReports">;
}

export const durationMaxSec: number = 7 * 86_400;
const lookMs = 100;
const unreported = "not all servers have reported their shards yet";
/** A server that has missed little has caught up by then. */
const catchUpMs = 5_000;

export function maintenanceCalls(parts: MaintenanceParts): Pick<ServingCalls, `maintenance${"Start" | "Stop" | "List"}`> {
  const { turns } = parts;
  return {
    maintenanceStart: (request) => turns.run(() => start(parts, request)).then(() => list(parts)),
    maintenanceStop: ({ number }) => stop(parts, number),
    maintenanceList: async () => {
      if (parts.replicas.inMaintenance.length === 0) return list(parts);
      await parts.nodes.awaitReports();
      const reply = list(parts);
      return reply.risk !== "" || parts.nodes.areVotersKnown ? reply : { ...reply, risk: unreported };
    },
  };
}

async function start(parts: MaintenanceParts, { number, others, durationSec, force }: MaintenanceStartRequest): Promise<void> {
  const { book, clock } = parts;
  const numbers = [...new Set([number, ...others])];
  await parts.nodes.awaitReports();
  await checkMaintenance(parts, numbers, { durationSec, force });
  const untilSec = clock.wallTime().sec + durationSec;
  for (const one of numbers) await book.changeMaintenance(one, () => untilSec);
}

/** Throws if these nodes may not go into maintenance. */
export async function checkMaintenance(
  parts: MaintenanceParts,
  numbers: readonly number[],
  { durationSec, force }: Pick<MaintenanceStartRequest, "durationSec" | "force">,
): Promise<void> {
  const { engine, book, isUp } = parts;
  const refusal = (code: CfsError["code"], why: string, next: string): CfsError =>
    new CfsError(code, `${named(numbers)} cannot go into maintenance: ${why}`, { details: { next } });
  const added = numbers.filter((one) => book.node(one).maintenanceUntilSec === undefined);
  if (durationSec < 1 || durationSec > durationMaxSec) throw refusal("INVALID", `it would last ${durationSec} s`, "say 1s to 168h");
  const lost = numbers.find((one) => engine.others.isGivenUp(one));
  if (lost !== undefined)
    throw refusal(
      "BUSY",
      `the others have begun to rebuild the data of server ${lost}`,
      `start it, or give it up: cfs admin node remove ${lost}`,
    );
  const risk = !force && added.some(isUp) ? await settledRisk(parts, added) : null;
  if (risk !== null)
    throw refusal("BUSY", risk, "see cfs admin status and cfs admin maintenance list, or accept with --force that programs wait");
}

async function stop(parts: MaintenanceParts, number: number): Promise<MaintenanceReply> {
  let isUnchanged = false;
  await parts.book.changeMaintenance(number, (untilSec) => {
    isUnchanged = untilSec === null;
    return null;
  });
  return { ...list(parts), isUnchanged };
}

async function settledRisk(parts: MaintenanceParts, added: readonly number[]): Promise<string | null> {
  const { engine, replicas, keeper, clock } = parts;
  const isSettled = (): boolean => replicas.voters.length === 1 || !keeper.hasExposedPayloads;
  const [beganMs, stopping] = [clock.monotonicMs(), [...added, ...replicas.inMaintenance]];
  const mayCatchUp = (): boolean =>
    clock.monotonicMs() < beganMs + catchUpMs && parts.nodes.lagging.some((node) => !stopping.includes(node));
  for (const untilMs = beganMs + settleMs; !isSettled() || mayCatchUp(); await pause(clock, lookMs)) {
    engine.shards.team.mustLast();
    if (clock.monotonicMs() > untilMs) return "the last writes may not have all their copies yet";
  }
  await Promise.all([engine.overview.current(), engine.outlook.refresh()]);
  // The census can take long. Reports from while a server was down do not say that it is behind.
  await parts.nodes.awaitReports();
  return riskOf(parts, stopping) ?? (parts.nodes.areVotersKnown ? null : unreported);
}

function riskOf({ engine, replicas, keeper, nodes: { lagging }, isUp }: MaintenanceParts, stopping: readonly number[]): string | null {
  const { census } = engine.overview;
  const domains = failureDomains(engine.table.nodes);
  const facts = {
    voterSets: [replicas.voters, ...keeper.shards.map(({ voters }) => voters)],
    isWorking: (node: number) => isUp(node) && !lagging.includes(node),
    tolerance: engine.outlook.toleranceOf(census),
    domainOf: (node: number) => domains.get(node),
    hosts: hostsInRacks(engine.table.nodes),
  };
  const [risk, behind] = [riskOfStopping(facts, stopping.filter(isUp)), lagging.filter((node) => !stopping.includes(node))];
  return risk === null || behind.length === 0 ? risk : `${risk}; ${named(behind)} must catch up first`;
}

function list(parts: MaintenanceParts): MaintenanceReply {
  const { engine, replicas, book, isUp, clock } = parts;
  const servers = replicas.inMaintenance.map((number) => {
    const { address, maintenanceUntilSec: untilSec = 0 } = book.node(number);
    const leads = engine.shards.team.shardCountOf(number);
    return { number, address, isUp: isUp(number), leads, untilSec, leftSec: Math.max(0, untilSec - clock.wallTime().sec) };
  });
  return { servers, risk: riskOf(parts, replicas.inMaintenance) ?? "" };
}
