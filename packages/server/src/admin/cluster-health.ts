/**
 * The part of the health that concerns several servers, and data on the move: what is degraded,
 * why, what the cluster does about it, and how long that takes. Pure: facts in, reasons out.
 */
import type { Reason } from "@cfs/api";
import type { ClusterNodes, DrainDetails, Finding } from "@cfs/cluster";
import { formatBytes, formatDuration, paceText, releasesOf, serverReleasesText } from "@cfs/core";
import type { RelayReport } from "@cfs/rpc";
import type { NodeDetails } from "./details.ts";
import { reason } from "./reasons.ts";

export interface ServerFacts {
  readonly number: number;
  readonly address: string;
  readonly host?: string | undefined;
  /** Its host, rack and zone, such as "rack=a". The smallest comes first. */
  readonly domains?: readonly string[];
  /** Its release; empty while that is not known. */
  readonly version?: string;
  readonly isUp: boolean;
  /**
   * The time until its data is rebuilt on the others; null while it answers, and after that time.
   */
  readonly graceLeftMs: number | null;
  readonly isGivenUp: boolean;
  /** Only for a server in maintenance. */
  readonly maintenanceLeftSec?: number | undefined;
}

export interface DetourFacts extends RelayReport {
  readonly relayNode: number;
}

export interface ClusterFacts extends Pick<NodeDetails, "protection" | "healing" | "drains"> {
  /** All of the cluster. */
  readonly servers: readonly ServerFacts[];
  readonly coordinator?: { readonly version: string; readonly uptimeMs: number };
  readonly voters: readonly number[];
  /** Servers that answer and can issue certificates; all of them where none are needed. */
  readonly issuerCount: number;
  /** Voters that answer, but are behind with the log. */
  readonly lagging: readonly number[];
  readonly catchingUp?: ClusterNodes["catchingUp"];
  /** False while `lagging` may lack some. */
  readonly areVotersKnown?: boolean;
  /** Servers that answer, but cannot work. */
  readonly findings?: readonly Finding[];
  /** How many more servers and failure domains can be lost while the voters keep a majority. */
  readonly spareVoters: { readonly nodes: number; readonly domains: number };
  /** Segments wait to be re-encoded, and the drives have no space for the copies. */
  readonly isShortOfSpace: boolean;
  readonly detours: readonly DetourFacts[];
  /** Of the last minute; 0 for a server that keeps up. */
  readonly overloads?: readonly { readonly node: number; readonly blockedMs: number }[];
}

/** A server that was drained may be off. */
function isDrained({ drains }: Pick<ClusterFacts, "drains">, number: number): boolean {
  return drains.some(({ node, isSafe }) => node === number && isSafe);
}

function downReason({ number: subject, address, host, graceLeftMs, isGivenUp }: ServerFacts, servers: readonly ServerFacts[]): Reason {
  const heir = servers.find((other) => other.isUp && other.address === address);
  const command = `cfs admin node remove ${subject}`;
  if (heir !== undefined) {
    const text = `server ${subject} is down, and server ${heir.number} has its address now`;
    return reason("server-down", text, { subject, command, advice: `give the old one up: ${command}` });
  }
  const when = graceLeftMs === null || isGivenUp ? "" : `in ${formatDuration(graceLeftMs / 1000)} the others begin to rebuild its data; `;
  const text = `server ${subject} (${address}${host === undefined ? "" : `, host ${host}`}) is down${isGivenUp ? " for so long that the others take over its data" : ""}`;
  // Nothing tells a replacement at another address from a server that has joined for more space.
  const advice = `${when}if it has lost its drives or was replaced, give it up: ${command}; else start it again`;
  return reason("server-down", text, { subject, advice });
}

export function silentReason(subject: number, text: string): Reason {
  const advice = `look into the kernel log of server ${subject} for a bad controller, cable or disk, or a frozen file system; it goes on by itself when its drives answer`;
  return reason("server-silent", text, { subject, advice });
}

function halfDeadReasons({ node: subject, fault, isExcluded }: Finding): Reason[] {
  if (fault === "packets") {
    const text = `large packets to or from server ${subject} are lost, so ${isExcluded ? "it counts as down" : "programs may wait"}`;
    return [
      reason("server-loses-packets", text, {
        subject,
        advice: "compare the MTU of its network port with that of the switch and of the other servers",
      }),
    ];
  }
  // Any other server reports its drives itself.
  const text = `a drive of server ${subject} hangs, so the server counts as down`;
  return isExcluded ? [silentReason(subject, text)] : [];
}

function lossWarnings({ servers, voters, spareVoters, protection }: ClusterFacts): Reason[] {
  const { nodeRiskBytes, domainRiskBytes, domainLabel, exposedLogBytes } = protection;
  const found: Reason[] = [];
  const atRisk = (subject: string, bytes: number): Reason =>
    reason(
      "data-at-risk",
      `losing one ${subject} would lose data: ${formatBytes(bytes)} of file data have too little redundancy elsewhere`,
      {
        subject,
      },
    );
  if (voters.length === 1) {
    const next =
      servers.length < 3
        ? { advice: "add a third server: cfs setup join --help, or cfs server join --help", command: "cfs setup join --help" }
        : { advice: "this ends when two other servers have their copies" };
    found.push(
      reason("no-spare-server", `losing server ${voters[0]} would lose the file system, because no other one can take over`, next),
    );
  } else if (spareVoters.nodes === 0) found.push(reason("no-spare-server", "if another server is lost, everything may have to wait"));
  if (nodeRiskBytes > 0) found.push(atRisk(protection.countsHosts ? "host" : "server", nodeRiskBytes));
  if (exposedLogBytes > 0 && voters.length > 1) {
    const text = `losing one server could lose data: up to ${formatBytes(exposedLogBytes)} in the journal lack copies, and are being packed`;
    found.push(reason("data-at-risk", text, { subject: "server" }));
  }
  if (domainLabel !== null && domainRiskBytes > nodeRiskBytes) found.push(atRisk(domainLabel, domainRiskBytes));
  return found;
}

const upgradeMsMax = 24 * 3_600_000;

/**
 * Only a note at first, because an upgrade waits for the level "ok" before each next server. The
 * uptime of a coordinator with the newest release shows for how long the upgrade has lasted.
 */
export function releaseReasons({ servers, coordinator }: ClusterFacts): Reason[] {
  const releases = releasesOf(servers);
  if (releases.length < 2) return [];
  const isOverdue = coordinator !== undefined && coordinator.version === releases.at(-1) && coordinator.uptimeMs > upgradeMsMax;
  const text = `${isOverdue ? "an upgrade has been unfinished for over a day" : "releases are mixed"}: ${serverReleasesText(servers)}`;
  const advice = "new features wait until all are upgraded";
  if (!isOverdue) return [reason("mixed-releases", text, { advice })];
  const step = `install cfs ${releases.at(-1)} on the others, and restart one host at a time`;
  return [reason("upgrade-unfinished", text, { advice: `${advice}; ${step}` })];
}

export function clusterWarnings(facts: ClusterFacts): Reason[] {
  const { servers, protection } = facts;
  const found = servers
    .filter(({ isUp, number, maintenanceLeftSec }) => !isUp && maintenanceLeftSec === undefined && !isDrained(facts, number))
    .map((server) => downReason(server, servers));
  found.unshift(...(facts.findings ?? []).flatMap(halfDeadReasons));
  for (const subject of facts.lagging) {
    const progress = facts.catchingUp?.find(({ node }) => node === subject);
    const text = `server ${subject} is behind with the journal and cannot take over${progress ? `; it has got ${paceText(progress)}` : ""}`;
    found.push(
      reason("server-behind", text, {
        subject,
        advice: "stop no other server until it has caught up; if this lasts, see its log and restart it",
      }),
    );
  }
  for (const { node: subject, blockedMs } of facts.overloads ?? []) {
    const text = `server ${subject} is overloaded: it has answered nothing for ${formatDuration(blockedMs / 1000)} of the last minute`;
    const advice = "give it more CPU time or memory, or move other programs off its machine";
    if (blockedMs > 0) found.push(reason("server-overloaded", text, { subject, advice }));
  }
  if (protection.degradedBytes > 0) {
    const text = `${formatBytes(protection.degradedBytes)} of file data lack redundancy`;
    found.push(reason("data-degraded", text, { advice: "reads rebuild them from parity" }));
  }
  if (facts.issuerCount === 0) {
    const text = "no server can issue certificates, so mounts lose their access within a day";
    const advice =
      "start a server that has authority.secret, or put that file back on one; if it is lost everywhere, run on a server: cfs admin authority add --force";
    found.push(reason("no-issuer", text, { advice }));
  }
  if (servers.length < 2) return found;
  const wait = { advice: "stop no server until this has ended by itself" };
  if (!protection.isCurrent)
    found.push(reason("not-checked", "the cluster has started or changed, and has not checked yet which losses the data survives", wait));
  else if (facts.areVotersKnown === false)
    found.push(reason("not-checked", "the cluster has changed, and not all servers have reported their shards yet", wait));
  return [...found, ...lossWarnings(facts)];
}

function drainReason({ node: subject, remainingBytes, hasVotes, isSafe }: DrainDetails): Reason {
  const command = `cfs admin node remove ${subject}`;
  if (isSafe)
    return reason("server-drained", `server ${subject} is drained, and you can switch it off`, {
      subject,
      command,
      advice: `to forget it: ${command}`,
    });
  const left = remainingBytes > 0 ? `has ${formatBytes(remainingBytes)} of data` : hasVotes ? "votes" : "may have the last writes";
  return reason("server-draining", `server ${subject} is being drained: it still ${left}`, { subject });
}

function maintenanceReasons({ number: subject, isUp, maintenanceLeftSec }: ServerFacts): Reason[] {
  if (maintenanceLeftSec === undefined) return [];
  const command = `cfs admin maintenance stop ${subject}`;
  const text = `server ${subject} is ${isUp ? "" : "down and "}in maintenance, for another ${formatDuration(maintenanceLeftSec)}`;
  const advice = isUp ? `when the work is done: ${command}` : `its data is not rebuilt before that, or before: ${command}`;
  return [reason("server-maintenance", text, { subject, command, advice })];
}

/** A line names so many machines. */
const namedMachinesMax = 3;

/** One for each server. The cluster itself is healthy, so these are no warnings. */
function detourReasons({ servers, detours }: ClusterFacts): Reason[] {
  // Mounts also try a relay for a server that hangs.
  return servers
    .filter(({ isUp }) => isUp)
    .flatMap(({ number, address }) => {
      const all = [...new Set(detours.filter(({ toNode }) => toNode === number).map(({ from }) => from))];
      const more = all.length > namedMachinesMax ? ` and ${all.length - namedMachinesMax} more` : "";
      const text = `mounts on ${all.slice(0, namedMachinesMax).join(", ")}${more} reach server ${number} (${address}) only through another server`;
      return all.length === 0
        ? []
        : [reason("mount-detour", text, { subject: number, advice: "check the routes and firewalls between them" })];
    });
}

export function clusterNotes(facts: ClusterFacts): Reason[] {
  const { healing, drains, protection, spareVoters, isShortOfSpace } = facts;
  const found = [...drains.map(drainReason), ...facts.servers.flatMap(maintenanceReasons), ...detourReasons(facts)];
  if (healing !== null) {
    const what = protection.degradedBytes > 0 ? "rebuilt on" : "moved to";
    found.push(reason("healing", `data is being ${what} other drives: ${paceText(healing)}`));
  }
  if (isShortOfSpace)
    found.push(
      reason("reencoding-waits", "re-encoding waits for free space", { advice: "delete files or add a drive: cfs admin drive add DIR" }),
    );
  if (protection.domainLabel !== null && spareVoters.domains === 0 && spareVoters.nodes > 0) {
    const text = `one ${protection.domainLabel} has too many of the votes: if it is lost, everything waits until it is back`;
    found.push(reason("votes-in-one-domain", text));
  }
  return found;
}
