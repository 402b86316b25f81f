/**
 * The one pass over the records of a shard. It judges what lies close together at once, and all
 * else by balances. Only an uneven balance causes a second look, which names the records.
 *
 * Invariant: `PassProgress` is all that the pass remembers between two steps. So another process
 * can go on from it, on the same records.
 */
import type { InodeNumber } from "@cfs/core";
import { checkDerived } from "../derived/check-derived.ts";
import { cutsKey, superblockKey, usageKey } from "../format/keys.ts";
import { decodeSuperblock, decodeUsage, emptyUsage } from "../format/system-format.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { shardOf } from "../names/placement.ts";
import { usageNames } from "../operations/mend.ts";
import { cutsCodec } from "../snapshots/snapshot-format.ts";
import { Balance } from "./balance.ts";
import { checkDedupeSums, dedupeStages } from "./check-dedupe.ts";
import { checkExtents } from "./check-extents.ts";
import { checkFiles } from "./check-files.ts";
import { checkKeepSums, keepStages } from "./check-keep.ts";
import { logRunStage, lookAtLogRuns } from "./check-log-runs.ts";
import { queueStage } from "./check-queues.ts";
import { lookAtQuotas, quotaStages } from "./check-quotas.ts";
import { lookAtSegments } from "./check-segments.ts";
import { checkSessions } from "./check-sessions.ts";
import { checkTransactions } from "./check-transactions.ts";
import { checkTrashSums, lookAtExpiries, lookAtHolds, lookAtShares, trashStages } from "./check-trash.ts";
import { lookAtVersions, versionStages } from "./check-versions.ts";
import type { CheckRun } from "./check.ts";
import type { FindingList } from "./finding-list.ts";
import { derivedStages, segmentStages } from "./segment-terms.ts";
import { recordAt } from "./stream.ts";
import type { Stage } from "./stream.ts";

/** Raise it with each change of the stages, counts or terms. A stored pass then begins again. */
export const passVersion: number = 2;

const stages: readonly Stage[] = [
  checkFiles,
  checkExtents,
  ...segmentStages,
  ...derivedStages,
  ...versionStages,
  logRunStage,
  queueStage,
  ...dedupeStages,
  ...trashStages,
  ...keepStages,
  ...quotaStages,
];

const ownCounts = ["waitingFiles", "trashEntries", "trashBytes", "lockedCount", "heldCount", "waitingCount"] as const;
const balanceNames = ["logRuns", "segments", "derived", "versions", "expiries", "trashHolds", "trashShares", "quotas"] as const;
export type CountName = (typeof usageNames)[number] | (typeof ownCounts)[number];
export type BalanceName = (typeof balanceNames)[number];
const countNames: readonly CountName[] = [...usageNames, ...ownCounts];

const looks: Readonly<Record<BalanceName, (run: CheckRun) => Promise<void>>> = {
  logRuns: lookAtLogRuns,
  segments: lookAtSegments,
  derived: lookAtDerived,
  versions: lookAtVersions,
  expiries: lookAtExpiries,
  trashHolds: lookAtHolds,
  trashShares: lookAtShares,
  quotas: lookAtQuotas,
};

/** Missing numbers are 0. */
export interface PassProgress {
  readonly stage: number;
  readonly from: KvKey;
  readonly hasProblem: boolean;
  readonly counts: readonly number[];
  readonly balances: readonly number[];
  /** By the shard of the inode. Only the sum over the passes of all shards is even. */
  readonly links: readonly number[];
}

export const passBeginning: PassProgress = { stage: 0, from: "", hasProblem: false, counts: [], balances: [], links: [] };

/** Of a pass that has ended. */
export function isSuspectPass({ hasProblem, balances }: PassProgress): boolean {
  return hasProblem || balances.some((value) => value !== 0);
}

/** `links`: of the passes of all shards. For each shard, whether its inodes need a second look. */
export function unevenLinks(links: readonly PassProgress["links"][]): boolean[] {
  const sums = links.map(() => new Balance());
  for (const ofPass of links) ofPass.forEach((value, shard) => sums[shard]?.join(value));
  return sums.map(({ value }) => value !== 0);
}

function byName<Name extends string, Value>(names: readonly Name[], valueAt: (at: number) => Value): Record<Name, Value> {
  return Object.fromEntries(names.map((name, at) => [name, valueAt(at)])) as Record<Name, Value>;
}

export class ShardPass {
  readonly #run: CheckRun & { readonly terms: Readonly<Record<BalanceName, Balance>> };
  readonly #list: FindingList;
  readonly #begun: PassProgress;
  readonly #links: readonly Balance[];

  /** `kv` must not change, and has a superblock. */
  constructor(parts: Pick<CheckRun, "kv" | "peers">, list: FindingList, begun: PassProgress = passBeginning) {
    const superblock = decodeSuperblock(parts.kv.get(superblockKey) ?? new Uint8Array());
    const links = Array.from({ length: superblock.shardCount }, (_, shard) => new Balance(begun.links[shard]));
    this.#list = list;
    this.#begun = begun;
    this.#links = links;
    this.#run = {
      ...parts,
      superblock,
      limits: list.limits,
      loggedParcels: new Map(),
      counts: byName(countNames, (at) => begun.counts[at] ?? 0),
      terms: byName(balanceNames, (at) => new Balance(begun.balances[at])),
      links: { add: (ino, kind, detail, amount) => links[shardOf(ino as InodeNumber, links.length)]?.add(ino, kind, detail, amount) },
      report: list.reporter(superblock.shard),
      isFull: () => list.isFull,
    };
  }

  /** Runs to the end. `onStep` can ask for the progress until it has returned. */
  async run(onStep?: (progress: () => PassProgress) => Promise<void>): Promise<PassProgress> {
    const run = this.#run;
    for (let { stage, from } = this.#begun; stage < stages.length; stage++, from = "")
      for await (const next of (stages[stage] as Stage)(run, from)) await onStep?.(() => this.#progress(stage, next));
    recordAt(run, cutsKey, cutsCodec.decode);
    await checkSessions(run);
    for (const check of [checkDedupeSums, checkTrashSums, checkKeepSums, checkTransactions, checkUsage]) check(run);
    return this.#progress(stages.length, "");
  }

  #progress(stage: number, from: KvKey): PassProgress {
    const { counts, terms } = this.#run;
    return {
      stage,
      from,
      hasProblem: this.#begun.hasProblem || this.#list.problems.length > 0,
      // Damaged records can add up to anything.
      counts: countNames.map((name) => Math.min(counts[name], Number.MAX_SAFE_INTEGER)),
      balances: balanceNames.map((name) => terms[name].value),
      links: this.#links.map(({ value }) => value),
    };
  }

  /** After `run`. It leaves out the links, which need all shards. */
  async lookAgain(): Promise<void> {
    for (const name of balanceNames) if (this.#run.terms[name].value !== 0) await looks[name](this.#run);
  }
}

async function lookAtDerived({ kv, superblock, report }: CheckRun): Promise<void> {
  for await (const page of checkDerived(kv)) for (const { message, mend } of page) report("lists", superblock.shard, message, mend);
}

function checkUsage(run: CheckRun): void {
  const stored = run.kv.get(usageKey) === null ? emptyUsage() : recordAt(run, usageKey, decodeUsage);
  if (stored === null) return;
  for (const name of usageNames) {
    const [message, delta] = [`the sum is ${stored[name]}, but a recount gives ${run.counts[name]}`, run.counts[name] - stored[name]];
    if (delta !== 0) run.report("usage", name, message, { kind: "usage", name, delta });
  }
}
