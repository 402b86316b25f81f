/**
 * The usage of accounts in the shards of all nodes, as the coordinator reaches it.
 *
 * Nodes of older releases answer none of these calls, so callers first see that a quota was set.
 */
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { treeItemsMax } from "@cfs/namespace";
import type { Account, Amount, QuotaChange } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { QuotaBars } from "@cfs/session/server";
import type { Shards } from "../../shards/shards.ts";
import type { Called } from "../../shards/team.ts";
import { whenFinished } from "../trash/trash-shards.ts";
import { sumOfUsages } from "../trees/tree-shards.ts";
import { inodePages } from "../../shards/walk/pages.ts";
import type { Walk } from "../../shards/walk/walk.ts";

/** The keys of `QuotaBars`, as they travel. */
export type BarLists = Readonly<Record<keyof QuotaBars, readonly string[]>>;

interface QuotaCalls {
  quotaUsages(accounts: readonly Account[]): Promise<Amount[]>;
  quotaChanged(): Account[];
  quotaBar(lists: BarLists): void;
  /** True when all inodes count for their owners. */
  quotaCountOwners(): Promise<boolean>;
}

/** Of one shard in one call. */
const countedPagesMax = 32;
/** A node reads them without a pause, and each shard has one for an account. */
const sumsPerCall = 4096;
const accountsPerCallMax = 2048;

export async function changeQuotasIn(shard: Shard, change: QuotaChange): Promise<void> {
  await shard.commit({ type: "changeQuotas", change }, `shard ${shard.id} rejected the step "${change.kind}" of quotas`);
}

/** New inodes count before the scan begins, so it misses none. */
async function countOwners(walk: Walk, shard: Shard): Promise<boolean> {
  const { state } = shard;
  if (state.quotas.ownerCount === null) await changeQuotasIn(shard, { kind: "count", inos: [], isLast: false });
  await walk.run({
    pages: inodePages(state, state.quotas.ownerCount?.after ?? 0, treeItemsMax),
    step: ({ items, isLast }) => changeQuotasIn(shard, { kind: "count", inos: items, isLast }),
    isWanted: () => state.quotas.ownerCount?.isDone === false,
    pagesMax: countedPagesMax,
  });
  return state.quotas.ownerCount?.isDone === true;
}

export class QuotaShards {
  readonly #shards: Shards;
  readonly #clock: Clock;
  readonly #callsOf: (node: number) => Called<QuotaCalls>;
  /** What the coordinator has last told this node. */
  bars: QuotaBars = { full: new Set(), overdrawn: new Set() };

  constructor(shards: Shards, walk: Walk, clock: Clock) {
    this.#shards = shards;
    this.#clock = clock;
    // A coordinator begins each roster without bars.
    shards.onRoster(() => (this.bars = { full: new Set(), overdrawn: new Set() }));
    this.#callsOf = shards.offer<QuotaCalls>({
      quotaUsages: async (accounts) => {
        // A mount counts a transaction as durable before all its shards have finished it.
        await Promise.all(shards.list.map(whenFinished));
        return accounts.map((account) => sumOfUsages(shards.list.map(({ state }) => state.quotas.usage(account))));
      },
      quotaChanged: () => shards.list.flatMap(({ state }) => state.quotas.takeChanged()),
      quotaBar: ({ full, overdrawn }) => void (this.bars = { full: new Set(full), overdrawn: new Set(overdrawn) }),
      quotaCountOwners: async () => (await Promise.all(shards.list.map((shard) => countOwners(walk, shard)))).every(Boolean),
    });
  }

  /** Writes must go on while shards are dark. What those hold does not count meanwhile. */
  #everywhere<Result>(call: (calls: Called<QuotaCalls>) => Promise<Result>): Promise<Result[]> {
    return Promise.all(this.#shards.team.present.map((node) => call(this.#callsOf(node))));
  }

  get accountsPerCall(): number {
    return Math.min(accountsPerCallMax, Math.ceil(sumsPerCall / this.#shards.count));
  }

  /** For each group of accounts their sum. */
  async usages(groups: readonly (readonly Account[])[]): Promise<Amount[]> {
    const [accounts, amounts] = [groups.flat(), [] as Amount[]];
    const { accountsPerCall } = this;
    const { team } = this.#shards;
    for (let first = 0; first < accounts.length; first += accountsPerCall) {
      // A call to this node itself would give the event loop no turn.
      if (first > 0) await pause(this.#clock, 0);
      team.mustLast();
      const page = accounts.slice(first, first + accountsPerCall);
      const byNode = await this.#everywhere((calls) => calls.quotaUsages(page));
      for (const at of page.keys()) amounts.push(sumOfUsages(byNode.flatMap((own) => own[at] ?? [])));
    }
    let end = 0;
    return groups.map(({ length }) => sumOfUsages(amounts.slice(end, (end += length))));
  }

  async changed(): Promise<Account[]> {
    return (await this.#everywhere((calls) => calls.quotaChanged())).flat();
  }

  async bar(lists: BarLists): Promise<void> {
    await this.#everywhere((calls) => calls.quotaBar(lists));
  }

  async countOwners(): Promise<boolean> {
    this.#shards.team.mustBeWhole();
    return (await this.#everywhere((calls) => calls.quotaCountOwners())).every(Boolean);
  }
}
