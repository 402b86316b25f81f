/** Decides with each beat of the coordinator whether another roster would be better. */
import type { Clock, Logger } from "@cfs/core";
import { loadMemoryMs, servingNodes } from "@cfs/engine";
import type { Replicas, Roster } from "@cfs/engine";
import { rulesWithGroups } from "@cfs/namespace";
import type { Beat, Pulse } from "./epoch-calls.ts";
import type { EpochChanges } from "./epoch-changes.ts";
import type { DarkWatchParts } from "./replicas/dark-watch.ts";
import { spreadLeaders } from "./replicas/leader-plan.ts";
import { shareLoad } from "./replicas/load-plan.ts";
import type { ReplicaOverview } from "./replicas/replica-overview.ts";

interface ReviewParts extends Pick<DarkWatchParts, "failed"> {
  readonly replicas: Replicas;
  readonly isBusy: () => boolean;
  /** The node has failed lately. */
  readonly isResting: (node: number) => boolean;
  readonly isUnfit: (node: number) => boolean;
  readonly changes: EpochChanges;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Verdict {
  /** The leaders that the next roster should have. */
  readonly wanted: readonly number[];
  readonly reason: string;
}

/** One roster, as the coordinator follows it. */
export interface Round extends Roster {
  readonly beganMs: number;
  readonly overview: ReplicaOverview;
  /** The last answer of each node that answers. */
  readonly pulses: Map<number, Pulse>;
  /** The nodes whose offers have counted. Any other one may bring a dark shard back. */
  readonly known: readonly number[];
  /** The nodes that counted as failed then. A further one may do the same. */
  readonly failed: ReadonlySet<number> | undefined;
  readonly asking: Set<number>;
  /** The last beat that each node has answered, as text. A beat grows with the cluster. */
  readonly told: Map<number, string>;
  readonly ended: PromiseWithResolvers<string>;
  isServing: boolean;
  /** The best leaders for these reports and nodes. Most beats change neither. */
  plan?: { readonly shards: ReplicaOverview["shards"]; readonly nodesText: string; readonly wanted: readonly number[] };
  /** What the coordinator has found at its last looks, and since when. */
  found: { readonly text: string; readonly sinceMs: number; isLogged: boolean };
}

/** A better roster must stay the same for so long, so that one epoch does for many changes. */
const steadyMs = 1_000;

/** The nodes that should serve. Of two that cannot reach each other, only one can. */
function healthyNodes({ pulses, owners, overview }: Round, self: number): ReadonlySet<number> {
  const serving = new Set(owners);
  const unreached = (node: number): readonly number[] => pulses.get(node)?.unreached ?? [];
  // A node that has just come back is not reached by all yet, and must not displace them.
  const costOf = (node: number): number => unreached(node).length + (serving.has(node) ? 0 : pulses.size);
  const isVoter = (node: number): boolean => overview.shards.some(({ voters }) => voters.includes(node));
  const others = [...pulses.keys()].filter(isVoter).toSorted((one, other) => costOf(one) - costOf(other) || one - other);
  const healthy = new Set<number>();
  const shunned = new Set(unreached(self));
  for (const node of others) {
    if (pulses.get(node)?.isResting === true || shunned.has(node)) continue;
    if (unreached(node).some((other) => other === self || healthy.has(other))) continue;
    healthy.add(node);
    for (const other of unreached(node)) shunned.add(other);
  }
  return healthy;
}

/**
 * The loads count once in each `loadMemoryMs`; this numbers those looks. It is 0 while a report can
 * be about earlier leaders, and while a node of an earlier release would seem idle.
 */
function loadLookOf({ clock, replicas }: ReviewParts, { beganMs }: Round): number {
  return (replicas.map?.rulesVersion ?? 1) < rulesWithGroups ? 0 : Math.floor((clock.monotonicMs() - beganMs) / loadMemoryMs);
}

function wantedLeaders(round: Round, healthy: ReadonlySet<number>, resting: readonly number[], loadLook: number): readonly number[] {
  const [{ owners, plan }, { shards }, nodesText] = [round, round.overview, [[...healthy], resting, loadLook].join("/")];
  if (plan?.shards === shards && plan.nodesText === nodesText) return plan.wanted;
  const fits = new Map(shards.map(({ shard, fit }) => [shard, fit]));
  const loads = new Map([...round.pulses.values()].flatMap((pulse) => pulse.loads ?? []).map((one) => [one.shard, one.callsPerSecond]));
  const choices = owners.map((leader, shard) => {
    const fit = fits.get(shard) ?? [];
    const left = fit.filter((node) => healthy.has(node) && (node === leader || !resting.includes(node)));
    return { leader, fit: shard === 0 || left.length === 0 ? [leader] : left, load: loads.get(shard) ?? 0 };
  });
  const even = spreadLeaders(choices);
  const wanted = loadLook > 0 && even.every((node, shard) => node === owners[shard]) ? shareLoad(choices) : even;
  round.plan = { shards, nodesText, wanted };
  return wanted;
}

/** Null while the roster should stay. */
export function reviewRoster(parts: ReviewParts, round: Round, beat: Beat): Verdict | null {
  const { clock, logger, isBusy, replicas } = parts;
  const { overview, owners } = round;
  const { shards } = overview;
  const isWhole = overview.dark.shards.length === 0;
  const back = isWhole ? undefined : beat.up.find((node) => round.pulses.has(node) && !round.known.includes(node));
  if (back !== undefined) return { wanted: owners, reason: `server ${back} is back, and some shards wait` };
  const isAwaited = (node: number): boolean => overview.dark.missing.includes(node) && round.failed?.has(node) !== true;
  const failed = overview.dark.obstacle && [...(parts.failed?.().all ?? [])].find(isAwaited);
  if (failed !== undefined) return { wanted: owners, reason: `server ${failed} counts as failed, and some shards wait` };
  if (shards.length + overview.dark.shards.length < owners.length) return null;
  const reached = healthyNodes(round, replicas.self);
  const healthy = new Set([...reached].filter((node) => !parts.isUnfit(node)));
  const wanted = wantedLeaders(round, healthy, [...healthy].filter(parts.isResting), loadLookOf(parts, round));
  const losers = owners.filter((node, shard) => node !== wanted[shard]);
  const isReady = overview.isCurrent && !shards.some(({ isMoving }) => isMoving);
  const text = JSON.stringify([wanted, beat.up, beat.voters, isReady]);
  if (text !== round.found.text) round.found = { text, sinceMs: clock.monotonicMs(), isLogged: false };
  const isSteady = clock.monotonicMs() - round.found.sinceMs >= steadyMs * (isReady ? 1 : 60);
  if (losers.some((node) => !healthy.has(node)) || (losers.length > 0 && isSteady && !isBusy())) {
    const cutOff = losers.filter((node) => !reached.has(node) && round.pulses.get(node)?.isResting === false);
    for (const node of cutOff) parts.changes.noteFault(node, "does not reach all other servers");
    return { wanted, reason: `${losers.length} shards get other leaders` };
  }
  if (
    losers.length === 0 &&
    isReady &&
    !round.found.isLogged &&
    beat.up.every((node) => round.pulses.has(node) && !parts.isResting(node))
  ) {
    round.found.isLogged = true;
    logger.info(isWhole ? "all shards have their replicas" : "the shards that work have their replicas", {
      epoch: round.epoch,
      voters: replicas.voters.join(),
      up: beat.up.join(),
      serving: servingNodes(owners).join(),
    });
  }
  return null;
}
