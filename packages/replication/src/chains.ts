/**
 * The chains whose home is one shard: reads what their plans need, and owns them until they end.
 */
import { isDefect, RecentMap } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import {
  chainCountMax,
  chainedTransactionsMax,
  confirmEntries,
  CopiedRecords,
  mixedSource,
  namedRecords,
  ownerOf,
  planChain,
  shardOf,
  transactionText,
} from "@cfs/namespace";
import type { ChainPlan, ClientCommand, Missing, PlannedTransaction, RecordCopy } from "@cfs/namespace";
import { Chain } from "./chain.ts";
import type { ChainParts } from "./chain.ts";
import type { Shard } from "./shard.ts";

export interface ChainsParts extends Omit<ChainParts, "propose"> {
  readonly shard: Shard;
  readonly place: () => { readonly shard: number; readonly shardCount: number };
  readonly readAll: (shard: number, wanted: readonly Missing[]) => Promise<readonly RecordCopy[]>;
  /** The transactions whose fate is "open". */
  readonly inWork: Set<string>;
  readonly inBackground: (work: Promise<void>) => void;
  readonly settleLater: () => void;
}

/** Each round follows names one step further, or directories one level up. */
const roundsMax = 16;
/** An inode with the names of its attributes, or an ACL, can have 64 KiB. */
const readCountMax = 64;
const countMin = 4;
const clientsMax = 1_024;

export class Chains {
  readonly #parts: ChainsParts;
  readonly #open: Map<ClientId, Chain> = new Map();
  /** A chain that breaks wastes the rest of its plan. So the next one of that client is shorter. */
  readonly #countsMax = new RecentMap<ClientId, number>(clientsMax);

  constructor(parts: ChainsParts) {
    this.#parts = parts;
  }

  of(clientId: ClientId): Chain | undefined {
    return this.#open.get(clientId);
  }

  /** How many transactions the next chain may have. It leaves room for those of other clients. */
  countMax(clientId: ClientId): number {
    const { shard, inWork } = this.#parts;
    const room = chainedTransactionsMax - Math.max(inWork.size, shard.state.transactions().decisions.length);
    return Math.min(this.#countsMax.get(clientId) ?? chainCountMax, Math.floor(room / 2));
  }

  /** Locks nothing. All earlier commands of the client are applied. */
  async plan(clientId: ClientId, commands: readonly ClientCommand[]): Promise<ChainPlan["steps"]> {
    const [{ shard }, place, copies] = [this.#parts, this.#parts.place(), new CopiedRecords()];
    const request = { shard: place.shard, shardCount: place.shardCount, clientId, commands, countMax: this.countMax(clientId) };
    let missing: readonly Missing[] = namedRecords(commands).filter((one) => shardOf(ownerOf(one), place.shardCount) !== place.shard);
    for (let round = 1; ; round++) {
      const hasAll = await this.#read(missing, copies);
      shard.mustLead();
      const { state } = shard;
      const locked = new Set(state.transactions().prepared.flatMap(({ locks }) => locks.map(({ ino }) => ino)));
      const present = mixedSource(state, (ino) => shardOf(ino, place.shardCount) === place.shard && !locked.has(ino), copies);
      const plan = planChain(request, present);
      ({ missing } = plan);
      if (missing.length > 0 && hasAll && round < roundsMax) continue;
      // A count that this raises makes its command fail, as any change after the plan does.
      const looks = plan.removed.flatMap((ino) => confirmEntries(shard, ino) ?? []);
      if (looks.length > 0) await Promise.all(looks);
      return plan.steps;
    }
  }

  /** False if a shard has refused. The command that needs it will meet the error by itself. */
  async #read(wanted: readonly Missing[], copies: CopiedRecords): Promise<boolean> {
    const { shardCount } = this.#parts.place();
    const reads: Promise<readonly RecordCopy[]>[] = [];
    for (const [shard, all] of Map.groupBy(wanted, (one) => shardOf(ownerOf(one), shardCount)))
      for (let at = 0; at < all.length; at += readCountMax) reads.push(this.#parts.readAll(shard, all.slice(at, at + readCountMax)));
    const answers = await Promise.allSettled(reads);
    for (const answer of answers) {
      if (answer.status === "fulfilled") for (const copy of answer.value) copies.add(copy);
      else if (isDefect(answer.reason)) throw answer.reason;
    }
    return answers.every(({ status }) => status === "fulfilled");
  }

  /**
   * Prepares the first steps of a plan. `Transactions.propose` then decides them by their numbers.
   */
  begin(clientId: ClientId, planned: readonly (PlannedTransaction & { readonly seq: number })[]): Chain {
    const { shard, place, inWork, inBackground } = this.#parts;
    shard.mustLead();
    const home = { shard: place().shard, term: shard.term };
    const steps = planned.map((step) => ({ ...step, id: { ...home, number: ++shard.machine.transactionCount } }));
    const names = steps.map(({ id }) => transactionText(id));
    for (const name of names) inWork.add(name);
    const chain = new Chain({ ...this.#parts, propose: (proposal) => shard.propose(proposal) }, clientId, steps);
    this.#open.get(clientId)?.end();
    this.#open.set(clientId, chain);
    inBackground(this.#complete(clientId, chain, names));
    return chain;
  }

  async #complete(clientId: ClientId, chain: Chain, names: readonly string[]): Promise<void> {
    const { inWork, settleLater } = this.#parts;
    try {
      const count = await chain.whenDecided();
      if (count === null) return settleLater();
      const proven = count < names.length ? count : (this.#countsMax.get(clientId) ?? chainCountMax);
      this.#countsMax.set(clientId, Math.min(Math.max(2 * proven, countMin), chainCountMax));
      // A shard that misses the abort asks, and must not wait until all others have finished.
      for (const name of names.slice(count)) inWork.delete(name);
      await chain.complete(count);
    } finally {
      for (const name of names) inWork.delete(name);
      if (this.#open.get(clientId) === chain) this.#open.delete(clientId);
    }
  }

  close(): void {
    for (const chain of this.#open.values()) chain.end();
  }
}
