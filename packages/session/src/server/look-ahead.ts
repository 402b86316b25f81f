/**
 * Looks ahead in the queue of a session when a command needs other shards, and prepares those
 * behind it too, as one chain for each home shard. The queue then proposes them without a wait.
 *
 * Invariant: all covered commands that use a shard have one home. So its log keeps their order.
 */
import type { ClientId } from "@cfs/core";
import { homeShardOf, rulesWithChains, shardOf } from "@cfs/namespace";
import type { ClientCommand, PlannedTransaction } from "@cfs/namespace";
import { hasPayload } from "../format/allotment-format.ts";
import type { OpenChain, ShardChains, ShardLogs } from "./ports.ts";
import { commandOf, commandsOf } from "./queue-item.ts";
import type { Item } from "./queue-item.ts";

/** Enough for a whole chain among the other commands of its files. */
const itemsMax = 2_048;

export interface LookAheadParts {
  readonly shards: ShardLogs;
  readonly mayNeedOthers: (command: ClientCommand) => boolean;
  /** While the records of the command come from a drive. */
  readonly loading: (command: ClientCommand) => Promise<unknown> | undefined;
}

interface Queued {
  readonly seq: number;
  readonly command: ClientCommand;
  readonly home: number;
  readonly chains: ShardChains;
  /** Null: it needs only its home. Undefined: the plan has ended before it. */
  step?: PlannedTransaction | null | undefined;
}

export class LookAhead {
  readonly #parts: LookAheadParts;
  readonly #clientId: ClientId;
  #chains: OpenChain[] = [];
  /** The last covered command; 0 for none. */
  #lastSeq = 0;
  #isClosed = false;

  constructor(parts: LookAheadParts, clientId: ClientId) {
    this.#parts = parts;
    this.#clientId = clientId;
  }

  get isActive(): boolean {
    return this.#lastSeq !== 0;
  }

  /** Whether the next item may pass the transactions on their way. */
  covers(item: Item): boolean {
    if (this.#chains.some(({ isBroken }) => isBroken)) return false;
    return item.kind === "request" || item.kind === "wait" || seqOf(item) <= this.#lastSeq;
  }

  /** All commands before `items` are applied. False if the first one has to go alone. */
  async begin(items: Iterable<Item>): Promise<boolean> {
    const first: Item[] = [];
    for (const item of items) if (first.push(item) === itemsMax) break;
    const queued = await this.#gather(first);
    if (queued.length < 2) return false;
    const plan = async ([chains, own]: readonly [ShardChains, readonly Queued[]]): Promise<void> => {
      const commands = own.map(({ command }) => command);
      const steps = await chains.plan(this.#clientId, commands);
      for (const [at, one] of own.entries()) one.step = steps[at];
    };
    await Promise.all([...Map.groupBy(queued, ({ chains }) => chains)].map(plan));
    const covered = queued.slice(0, independentCount(queued));
    if (covered.length === 0 || this.#isClosed) return false;
    // All in one turn: a snapshot holds new transactions back until the open ones have ended.
    for (const [chains, own] of Map.groupBy(covered, (one) => one.chains)) {
      const steps = own.flatMap(({ seq, step }) => (step ? [{ ...step, seq }] : []));
      if (steps.length > 0) this.#chains.push(chains.begin(this.#clientId, steps));
    }
    await Promise.all(this.#chains.map(({ prepared }) => prepared));
    this.#lastSeq = covered.at(-1)?.seq ?? 0;
    if (this.#chains.some(({ isBroken }) => isBroken)) this.end();
    return this.isActive;
  }

  /** The commands up to the last one that may need other shards, or up to one that must wait. */
  async #gather(items: readonly Item[]): Promise<Queued[]> {
    const { shards, mayNeedOthers, loading } = this.#parts;
    const queued: Queued[] = [];
    const used = new Set<number>();
    let [length, count] = [0, 0];
    for (const item of items) {
      if (item.kind === "request" ? item.holdsBack === true : item.kind === "wait" && (await item.isNeedless) !== true) break;
      if (item.kind === "request" || item.kind === "wait") continue;
      // A plan follows single commands, and would miss the names that a group makes.
      if (item.kind === "packed" && !item.members.every(({ command }) => hasPayload(command))) break;
      if (item.kind === "judged" && (await item.why) !== null) break;
      const [seq, command] = [seqOf(item), commandOf(item)];
      const loaded = loading(command);
      if (loaded !== undefined) await loaded;
      const home = homeShardOf(command, shards.list.length);
      const { chains, state } = shards.list[home] ?? {};
      if (chains === undefined || (state?.superblock()?.rulesVersion ?? 1) < rulesWithChains || this.#isClosed) break;
      if (used.has(home) || seq <= (state?.session(this.#clientId)?.seq ?? 0)) break;
      queued.push({ seq, command, home, chains });
      if (!mayNeedOthers(command)) continue;
      length = queued.length;
      for (const shard of namedShards(command, shards.list.length)) if (shard !== home) used.add(shard);
      if (++count >= chains.countMax(this.#clientId)) break;
    }
    return queued.slice(0, length);
  }

  end(): void {
    for (const chain of this.#chains.splice(0)) chain.end();
    this.#lastSeq = 0;
  }

  close(): void {
    this.#isClosed = true;
    this.end();
  }
}

function seqOf(item: Exclude<Item, { readonly kind: "request" | "wait" }>): number {
  return commandsOf(item)[0]?.seq ?? 0;
}

/** They show most conflicts before a plan is wasted on what lies behind. */
function namedShards(command: ClientCommand, shardCount: number): number[] {
  const inos = ["parent" in command && command.parent, "newParent" in command && command.newParent, "ino" in command && command.ino];
  return inos.flatMap((ino) => (ino === false ? [] : shardOf(ino, shardCount)));
}

/** How many of the first commands keep the invariant. */
function independentCount(queued: readonly Queued[]): number {
  const homeByShard = new Map<number, number>();
  let [hasOneHome, movesDirectory] = [true, false];
  for (const [at, { home, step }] of queued.entries()) {
    const shards = [home, ...(step?.participants ?? [])];
    hasOneHome &&= home === queued[0]?.home;
    movesDirectory ||= step?.movesDirectory === true;
    // The files below a directory can lie in any shard, so its move keeps its place among all.
    if (step === undefined || (movesDirectory && !hasOneHome)) return at;
    if (shards.some((shard) => (homeByShard.get(shard) ?? home) !== home)) return at;
    for (const shard of shards) homeByShard.set(shard, home);
  }
  return queued.length;
}
