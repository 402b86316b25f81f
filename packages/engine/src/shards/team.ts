/**
 * The nodes that serve under one roster, as one of them sees them (docs/internals/cluster.md).
 *
 * Invariants: a call reaches only a node that is under the same roster, and fails when that is
 * over. `owners`, `nodes` and `ownerOf` throw rather than leave a dark shard out. So no work can
 * take the shards that answer for all shards, unless it asks for `present` or `others`.
 */
import { assert, BackOff, CfsError, pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { noteProgress } from "./workers/worker-guard.ts";

export interface Roster {
  /** Rises with each roster. Drives take it as their term. */
  readonly epoch: number;
  /** The node of each shard, or 0 for a dark one. That of the first shard is the coordinator. */
  readonly owners: readonly number[];
  /** Nodes without a shard that transfer what they still lead. */
  readonly givers?: readonly number[];
}

/**
 * Rejects with AGAIN when the call was not carried out, and with TIMED_OUT when it may have been.
 */
export type SendCall = (node: number, name: string, args: readonly unknown[]) => Promise<unknown>;

/** An object of methods, as another node calls them. */
export type Called<Calls> = {
  readonly [Name in keyof Calls]: Calls[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : never;
};

export interface CallsOf<Calls> {
  (node: number): Called<Calls>;
  /** The same calls under the present roster only: all fail when it is over. */
  pinned(): CallsOf<Calls>;
  /** Of the node that serves it. Throws if the shard is dark. */
  ofShard(shard: number): Called<Calls>;
  ofInode(ino: InodeNumber): Called<Calls>;
  /** Calls all nodes at once. Throws while a shard is dark. */
  everywhere<Result>(call: (calls: Called<Calls>, node: number) => Promise<Result>): Promise<Result[]>;
}

type Handler = (...args: readonly unknown[]) => unknown;

const retryMs = 5;
const retryMaxMs = 500;
/** No term of the first shard has more epochs. */
export const epochsPerTerm: number = 2 ** 24;

/** The errors of a call or a proposal whose node has gone, or does not lead any more. */
export function isPassing(reason: unknown): boolean {
  return reason instanceof CfsError && (reason.code === "AGAIN" || reason.code === "TIMED_OUT");
}

export function servingNodes(owners: Roster["owners"]): number[] {
  return [...new Set(owners)].filter((node) => node !== 0);
}

function overError(): CfsError {
  return new CfsError("AGAIN", "a server has come or gone, and the shards have other leaders now", { details: { next: "try again" } });
}

function darkError(text: string): CfsError {
  return new CfsError("UNREACHABLE", text, { details: { next: "start the servers that are down; see: cfs admin status" } });
}

export class Team {
  readonly epoch: number;
  /** The shards that lack a majority. Their old leaders may still commit, out of reach. */
  readonly dark: readonly number[];
  readonly self: number;
  readonly coordinator: number;
  /**
   * The nodes that serve, for work that is right without the dark shards. The coordinator first.
   */
  readonly present: readonly number[];
  readonly others: readonly number[];
  readonly givers: readonly number[];
  isOver = false;
  readonly #owners: readonly number[];
  readonly #over: PromiseWithResolvers<void> = Promise.withResolvers();
  readonly #ending = new AbortController();
  readonly #send: SendCall;
  readonly #clock: Pick<Clock, "after">;
  readonly #handlers = new Map<string, Handler>();
  readonly #waiting = new Set<(reason: CfsError) => void>();

  constructor(
    { send, clock }: { readonly send: SendCall; readonly clock: Pick<Clock, "after"> },
    self: number,
    { epoch, owners, givers = [] }: Roster,
  ) {
    this.givers = givers;
    this.#send = send;
    this.#clock = clock;
    this.epoch = epoch;
    this.#owners = owners;
    this.dark = owners.flatMap((node, shard) => (node === 0 ? shard : []));
    this.self = self;
    this.coordinator = this.ownerOf(0);
    this.present = servingNodes(owners);
    this.others = this.present.filter((node) => node !== self);
  }

  get isCoordinator(): boolean {
    return this.self === this.coordinator;
  }

  /** Resolves when this node has left the epoch. */
  get over(): Promise<void> {
    return this.#over.promise;
  }

  /** Aborts with AGAIN when the roster is over. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  get isWhole(): boolean {
    return this.dark.length === 0;
  }

  mustBeWhole(): void {
    if (!this.isWhole)
      throw darkError(
        `this needs all shards, and ${this.dark.length} of ${this.#owners.length} lack a majority, such as shard ${this.dark[0]}`,
      );
  }

  /** The node of each shard. */
  get owners(): readonly number[] {
    this.mustBeWhole();
    return this.#owners;
  }

  /** Together they serve all shards. The coordinator is the first. */
  get nodes(): readonly number[] {
    this.mustBeWhole();
    return this.present;
  }

  isDark(shard: number): boolean {
    return this.#owners[shard] === 0;
  }

  shardCountOf(node: number): number {
    return this.#owners.filter((owner) => owner === node).length;
  }

  isOwn(shard: number): boolean {
    return this.#owners[shard] === this.self;
  }

  ownerOf(shard: number): number {
    const node = this.#owners[shard];
    if (node === 0) throw darkError(`shard ${shard} lacks a majority`);
    assert(node !== undefined, "each shard has a node");
    return node;
  }

  /**
   * Answers these calls from now on, and returns the way to the same calls of any node. They are
   * repeated until they get through, except those in `once`. Arguments and results are plain data.
   */
  offer<Calls extends object>(calls: Calls, once: readonly (keyof Calls)[] = []): CallsOf<Calls> {
    for (const [name, handler] of Object.entries(calls)) this.#handlers.set(name, handler as Handler);
    const stubs = new Map<number, Called<Calls>>();
    // Most nodes call only the coordinator, so a stub is made at its first use.
    const callsOf = (node: number): Called<Calls> => {
      if (stubs.has(node)) return stubs.get(node) as Called<Calls>;
      if (!this.present.includes(node)) throw overError();
      const stubOf = (name: string): Handler => {
        const isOnce = node === this.self || once.includes(name as keyof Calls);
        return (...args) => {
          noteProgress();
          return isOnce ? this.#call(node, name, args) : this.#insist(node, name, args);
        };
      };
      stubs.set(node, Object.fromEntries(Object.keys(calls).map((name) => [name, stubOf(name)])) as Called<Calls>);
      return callsOf(node);
    };
    const everywhere: CallsOf<Calls>["everywhere"] = (call) => Promise.all(this.nodes.map((node) => call(callsOf(node), node)));
    const ofShard = (shard: number): Called<Calls> => callsOf(this.ownerOf(shard));
    const ofInode = (ino: InodeNumber): Called<Calls> => ofShard(shardOf(ino, this.#owners.length));
    const all: CallsOf<Calls> = Object.assign(callsOf, { ofShard, ofInode, everywhere, pinned: () => all });
    return all;
  }

  async answer(name: string, args: readonly unknown[]): Promise<unknown> {
    this.mustLast();
    const handler = this.#handlers.get(name);
    if (handler === undefined) throw new CfsError("AGAIN", `server ${this.self} does not answer ${name} yet`);
    const result = await handler(...args);
    // The handler may have seen the shards of two rosters.
    if (this.isOver) throw new CfsError("TIMED_OUT", "the shards have got other leaders during a call", { details: { next: "try again" } });
    return result;
  }

  #call(node: number, name: string, args: readonly unknown[]): Promise<unknown> {
    return node === this.self ? this.answer(name, args) : this.callNode(node, name, args);
  }

  /** For calls that any node answers, also one that serves no shard. They are not repeated. */
  callNode(node: number, name: string, args: readonly unknown[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.mustLast();
      this.#waiting.add(reject);
      this.#send(node, name, args)
        .finally(() => this.#waiting.delete(reject))
        .then(resolve, reject);
    });
  }

  async #insist(node: number, name: string, args: readonly unknown[]): Promise<unknown> {
    for (const pauses = new BackOff(retryMs, retryMaxMs); ;) {
      try {
        return await this.#call(node, name, args);
      } catch (reason) {
        this.mustLast();
        if (!isPassing(reason)) throw reason;
      }
      await pause(this.#clock, pauses.next());
    }
  }

  mustLast(): void {
    if (this.isOver) throw overError();
  }

  /** This node proposes nothing more in this epoch. */
  end(): void {
    this.isOver = true;
    this.#over.resolve();
    this.#ending.abort(overError());
    for (const reject of this.#waiting) reject(new CfsError("TIMED_OUT", "the epoch has ended during a call"));
    this.#waiting.clear();
  }
}
