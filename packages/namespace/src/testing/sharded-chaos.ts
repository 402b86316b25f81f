/**
 * Clients that change one tree over several shards at the same time, while leaders change and
 * processes end between any two steps. The tree must be what the commands give one after the other,
 * in the order in which they took effect.
 */
import { rootInode, shardKeyOf } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { checkState } from "../check/check.ts";
import { shardOfNewDirectory } from "../names/placement.ts";
import type { FileKind } from "../state/records.ts";
import type { Outcome } from "../state/state.ts";
import type { TransactRequest } from "../transaction/transact.ts";
import { homeShardOf } from "../transaction/transact.ts";
import { DrawnCommands } from "./drawn-commands.ts";
import type { DrawnCommand } from "./drawn-commands.ts";
import { OneState } from "./one-state.ts";
import { nameOf, ShardedWorld } from "./sharded-world.ts";
import type { ShardedBugs, Work } from "./sharded-world.ts";
import { firstDifference } from "./tree-records.ts";

const begin = { sec: 1000, nsec: 0 };
const stepsMax = 50_000;

interface Client {
  readonly id: ClientId;
  request: TransactRequest | null;
  work: Work | null;
}

/** Numbers that follow from a seed. */
function numbersOf(seed: number): (below: number) => number {
  let state = seed >>> 0;
  return (below) => {
    state = (state + 0x6d2b_79f5) >>> 0;
    let value = Math.imul(state ^ (state >>> 15), state | 1);
    value ^= value + Math.imul(value ^ (value >>> 7), value | 61);
    return ((value ^ (value >>> 14)) >>> 0) % below;
  };
}

export interface ChaosOptions {
  readonly commandCount: number;
  /** Of 1,000 steps: those at which a process ends, or a shard gets another leader. */
  readonly troubles: number;
  readonly bugs?: ShardedBugs;
  /**
   * Is called before each step, and judges in the end in place of the comparison with one state.
   */
  readonly observer?: { step(world: ShardedWorld): void; judge(world: ShardedWorld): Promise<string | null> };
}

/** What was wrong in the end; null: nothing. */
export async function runShardedChaos(seed: number, options: ChaosOptions): Promise<string | null> {
  return new Chaos(seed, options).run();
}

class Chaos {
  readonly #below: (below: number) => number;
  readonly #troubles: number;
  readonly #observer: ChaosOptions["observer"];
  readonly #clients: readonly Client[];
  readonly #world: ShardedWorld;
  readonly #drawn: DrawnCommands;
  /** Answered, by name. */
  readonly #answers: Map<string, number> = new Map();
  /** Whose client does not wait for them any more, and what completes the work of others. */
  #others: Work[] = [];
  #left: number;
  #now = begin.sec;
  #followed = 0;
  #drawing: ClientId | null = null;

  constructor(seed: number, { commandCount, troubles, bugs = {}, observer }: ChaosOptions) {
    this.#observer = observer;
    this.#troubles = troubles;
    this.#below = numbersOf(seed);
    this.#left = commandCount;
    this.#clients = ["a", "b", "c"].map((digit) => ({ id: digit.repeat(32) as ClientId, request: null, work: null }));
    this.#world = new ShardedWorld(2 + this.#below(3), this.#ids, begin, { bugs });
    this.#drawn = new DrawnCommands(
      { time: () => ({ sec: ++this.#now, nsec: 0 }), newInode: (kind, parent, name) => this.#newInode(kind, parent, name) },
      begin,
    );
  }

  get #ids(): readonly ClientId[] {
    return this.#clients.map(({ id }) => id);
  }

  #newInode(kind: FileKind, parent: InodeNumber, name: Name | null): InodeNumber {
    const shardCount = this.#world.shards.length;
    const slot = shardKeyOf(parent);
    const client = this.#drawing as ClientId;
    if (kind !== "directory" || name === null) return this.#world.newInode(client, slot % shardCount, slot);
    const shard = shardOfNewDirectory({ ino: parent, parent: rootInode }, name, { shardCount, isScattered: true });
    return this.#world.newInode(client, shard, shard + shardCount * this.#below(50));
  }

  async run(): Promise<string | null> {
    for (let steps = 0; this.#left > 0 || this.#clients.some(({ request }) => request !== null); steps++) {
      if (steps > stepsMax) return "clients wait for ever";
      this.#observer?.step(this.#world);
      this.#step();
    }
    for (let steps = 0; this.#others.length > 0 || this.#hasOpenTransactions(); steps++) {
      if (steps > stepsMax) return "transactions are never finished";
      if (this.#others.length === 0) for (const shard of this.#world.shards.keys()) this.#others.push(this.#world.beginSettling(shard));
      this.#stepOther();
    }
    return this.#observer?.judge(this.#world) ?? this.#judge();
  }

  #hasOpenTransactions(): boolean {
    return this.#world.shards.some(({ state }) => {
      const { prepared, decisions } = state.transactions();
      return prepared.length + decisions.length > 0;
    });
  }

  #step(): void {
    const what = this.#below(1_000);
    const shard = this.#below(this.#world.shards.length);
    if (what < this.#troubles) {
      if (what % 2 === 0) this.#restart(shard);
      else this.#depose(shard);
    } else if (what < 2 * this.#troubles) this.#others.push(this.#world.beginSettling(shard));
    else if (what < 200) this.#stepOther();
    else this.#stepClient(this.#clients[this.#below(this.#clients.length)] as Client);
  }

  #stepOther(): void {
    const work = this.#others[this.#below(Math.max(1, this.#others.length))];
    work?.step(this.#below(100));
    if (work?.isDone === true) this.#others = this.#others.filter((other) => other !== work);
  }

  #stepClient(client: Client): void {
    client.request ??= this.#draw(client.id);
    if (client.request === null) return;
    client.work ??= this.#world.begin(client.request);
    client.work.step(this.#below(100));
    if (!client.work.isDone) return;
    this.#answers.set(nameOf(client.request), (client.work.result as Outcome).errno);
    client.request = null;
    client.work = null;
  }

  #draw(clientId: ClientId): TransactRequest | null {
    if (this.#left === 0) return null;
    this.#left--;
    this.#followCommitted();
    this.#drawing = clientId;
    const number = (): number => this.#below(0x10000);
    const command =
      this.#now === begin.sec ? this.#drawn.openRoot() : this.#drawn.draw([number(), number(), number(), number(), number(), number()]);
    if (command === null) return null;
    const shard = homeShardOf(command, this.#world.shards.length);
    return { shard, clientId, seq: this.#world.nextSeq(clientId, shard), seqCount: 1, command };
  }

  /** New commands are drawn from the tree as it is. */
  #followCommitted(): void {
    for (; this.#followed < this.#world.committed.length; this.#followed++)
      this.#drawn.follow(this.#world.committed[this.#followed]?.command as DrawnCommand);
  }

  /** The process that leads the shard ends, with what it did for clients: they ask again. */
  #restart(shard: number): void {
    this.#world.restart(shard);
    for (const client of this.#clients) if (client.request?.shard === shard) client.work = null;
    this.#others = this.#others.filter((work) => work.shard !== shard);
  }

  /**
   * Another process led the shard for a moment. The first one goes on with what it did; its clients
   * ask again.
   */
  #depose(shard: number): void {
    this.#world.newTerm(shard);
    for (const client of this.#clients) {
      if (client.request?.shard !== shard || client.work === null) continue;
      this.#others.push(client.work);
      client.work = null;
    }
  }

  async #judge(): Promise<string | null> {
    const { committed, shards } = this.#world;
    const names = new Set(committed.map(({ name }) => name));
    if (names.size < committed.length) return "a command took effect twice";
    for (const [name, errno] of this.#answers)
      if (names.has(name) !== (errno === 0))
        return `${name} was answered with errno ${errno}, but ${names.has(name) ? "took" : "had no"} effect`;
    const one = new OneState(this.#ids, begin);
    for (const { name, command, clientId } of committed) {
      const errno = one.run(command, clientId);
      if (errno !== 0) return `${name} took effect, but in one state it fails with errno ${errno}: ${JSON.stringify(command)}`;
    }
    const difference = firstDifference(await one.records(), await this.#world.records());
    if (difference !== null) return difference;
    const [problem] = await checkState(shards.map(({ kv }) => kv));
    return problem === undefined ? null : `shard ${problem.shard}, ${problem.what} ${problem.id}: ${problem.message}`;
  }
}
