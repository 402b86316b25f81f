/**
 * The part of the health that concerns several servers, and data on the move: what is degraded,
 * why, what the cluster does about it, and how long that takes. Pure: facts in, sentences out.
 */
import type { DrainDetails } from "@cfs/cluster";
import { formatBytes, formatDuration } from "@cfs/core";
import type { RelayReport } from "@cfs/rpc";
import type { NodeDetails } from "./details.ts";

export interface ServerFacts {
  readonly number: number;
  readonly address: string;
  readonly isUp: boolean;
  /**
   * The time until its data is rebuilt on the others; null while it answers, and after that time.
   */
  readonly graceLeftMs: number | null;
  readonly isGivenUp: boolean;
}

export interface DetourFacts extends RelayReport {
  readonly relayNode: number;
}

export interface ClusterFacts extends Pick<NodeDetails, "protection" | "healing" | "drains"> {
  /** All of the cluster. */
  readonly servers: readonly ServerFacts[];
  readonly voters: readonly number[];
  /** Servers that answer and can issue certificates; all of them where none are needed. */
  readonly issuerCount: number;
  /** Voters that answer, but are behind with the log. */
  readonly lagging: readonly number[];
  /** How many more servers and failure domains can be lost while the voters keep a majority. */
  readonly spareVoters: { readonly nodes: number; readonly domains: number };
  /** Segments wait to be re-encoded, and the drives have no space for the copies. */
  readonly isShortOfSpace: boolean;
  readonly detours: readonly DetourFacts[];
}

/** A server that was drained may be off. */
function isDrained({ drains }: Pick<ClusterFacts, "drains">, number: number): boolean {
  return drains.some(({ node, isSafe }) => node === number && isSafe);
}

function downLine({ number, address, graceLeftMs, isGivenUp }: ServerFacts, servers: readonly ServerFacts[]): string {
  const heir = servers.find((other) => other.isUp && other.address === address);
  if (heir !== undefined)
    return `server ${number} is down, and server ${heir.number} has its address now; give the old one up: cfs admin node remove ${number}`;
  const when = graceLeftMs === null ? "" : `; in ${formatDuration(graceLeftMs / 1000)} the others begin to rebuild its data`;
  const plan = isGivenUp ? " for so long that the others take over its data" : when;
  // Nothing tells a replacement at another address from a server that has joined for more space.
  const next = `if it has lost its drives or was replaced, give it up: cfs admin node remove ${number}; else start it again`;
  return `server ${number} (${address}) is down${plan}; ${next}`;
}

function lossWarnings({ servers, voters, spareVoters, protection }: ClusterFacts): string[] {
  const { nodeRiskBytes, domainRiskBytes, domainLabel, exposedLogBytes } = protection;
  const found: string[] = [];
  if (voters.length === 1) {
    const next =
      servers.length < 3
        ? "add a third server: cfs setup join --help, or cfs server join --help"
        : "this ends when two other servers have their copies";
    found.push(`losing server ${voters[0]} would lose the file system, because no other one can take over; ${next}`);
  } else if (spareVoters.nodes === 0)
    found.push("files can be read and written, but if another server is lost, everything may have to wait");
  if (nodeRiskBytes > 0)
    found.push(`losing one server would lose data: ${formatBytes(nodeRiskBytes)} of file data have too few fragments elsewhere`);
  if (exposedLogBytes > 0 && voters.length > 1)
    found.push(`losing one server could lose data: up to ${formatBytes(exposedLogBytes)} in the journal lack copies, and are being packed`);
  if (domainLabel !== null && domainRiskBytes > nodeRiskBytes)
    found.push(`losing one ${domainLabel} would lose data: ${formatBytes(domainRiskBytes)} of file data have too few fragments elsewhere`);
  return found;
}

export function clusterWarnings(facts: ClusterFacts): string[] {
  const { servers, protection } = facts;
  const found = servers.filter(({ isUp, number }) => !isUp && !isDrained(facts, number)).map((server) => downLine(server, servers));
  found.push(...facts.lagging.map((node) => `server ${node} is behind with the journal and cannot take over; if this lasts, see its log`));
  if (protection.degradedBytes > 0)
    found.push(`${formatBytes(protection.degradedBytes)} of file data lack fragments; reads rebuild them from parity`);
  if (facts.issuerCount === 0)
    found.push("no server can issue certificates, so mounts lose their access within a day; start one that has authority.secret");
  if (servers.length < 2) return found;
  if (!protection.isCurrent) found.push("the drives have changed, and the server has not checked yet which losses the data survives");
  return [...found, ...lossWarnings(facts)];
}

function drainLine({ node, remainingBytes, hasVotes, isSafe }: DrainDetails): string {
  if (isSafe) return `server ${node} is drained, and you can switch it off; to forget it: cfs admin node remove ${node}`;
  const left = remainingBytes > 0 ? `has ${formatBytes(remainingBytes)} of fragments` : hasVotes ? "votes" : "may have the last writes";
  return `server ${node} is being drained: it still ${left}`;
}

/** A line names so many machines. */
const namedMachinesMax = 3;

/** One line for each server. The cluster itself is healthy, so these are no warnings. */
function detourLines({ servers, detours }: ClusterFacts): string[] {
  return servers.flatMap(({ number, address }) => {
    const all = [...new Set(detours.filter(({ toNode }) => toNode === number).map(({ from }) => from))];
    const more = all.length > namedMachinesMax ? ` and ${all.length - namedMachinesMax} more` : "";
    const who = `mounts on ${all.slice(0, namedMachinesMax).join(", ")}${more}`;
    const next = "check the routes and firewalls between them";
    return all.length === 0 ? [] : [`${who} reach server ${number} (${address}) only through another server; ${next}`];
  });
}

export function clusterNotes(facts: ClusterFacts): string[] {
  const { healing, drains, protection, spareVoters, isShortOfSpace } = facts;
  const found = [...drains.map(drainLine), ...detourLines(facts)];
  if (healing !== null) {
    const { doneBytes, remainingBytes, bytesPerSecond, remainingMs } = healing;
    const pace = remainingMs === null ? "" : ` at ${formatBytes(bytesPerSecond)}/s, about ${formatDuration(remainingMs / 1000)} left`;
    const what = protection.degradedBytes > 0 ? "rebuilt on" : "moved to";
    found.push(`data is being ${what} other drives: ${formatBytes(doneBytes)} of ${formatBytes(doneBytes + remainingBytes)}${pace}`);
  }
  if (isShortOfSpace) found.push("re-encoding waits for free space; delete files or add a drive: cfs admin drive add DIR");
  if (protection.domainLabel !== null && spareVoters.domains === 0 && spareVoters.nodes > 0)
    found.push(`one ${protection.domainLabel} has too many of the votes: if it is lost, everything waits until it is back`);
  return found;
}
