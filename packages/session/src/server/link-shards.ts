/**
 * The shards that one connection uses.
 *
 * Invariants: a connection ends when its node loses a shard that it has used. It gets a lease or a
 * lock only in a shard that it has claimed, and that shard has committed a record of its session
 * before. So each later leader knows whom to wait for, and a replaced one gains no new sessions.
 */
import { CfsError, slotOfKey } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { homeShardOf } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import { placeOf } from "../format/request-place.ts";
import type { ClientMessage } from "../format/session-format.ts";
import type { ShardLogs } from "./ports.ts";
import { logAt, openSessionIn } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";

type Claim = ClientMessage & { readonly type: "claim" };

export class LinkShards {
  readonly #shards: ShardLogs;
  readonly used: Set<number> = new Set();
  /** Their claims have arrived. */
  readonly #named = new Set<number>();
  /** Their claims are answered. */
  readonly claimed: Set<number> = new Set();

  constructor(shards: ShardLogs) {
    this.#shards = shards;
  }

  #shardOf(place: number): number {
    return slotOfKey(place) % this.#shards.list.length;
  }

  /** Throws unless the message may come on this connection. */
  take(message: ClientMessage): void {
    if (message.type === "command") this.#use(homeShardOf(message.command as ClientCommand, this.#shards.list.length));
    else if (message.type === "packed")
      for (const { command } of message.members) this.#use(homeShardOf(command, this.#shards.list.length));
    else if (message.type === "closed") this.#use(this.#shardOf(message.ino));
    else if (message.type === "release") this.#mustBeIn(this.#named, [message.lease.key]);
    else if (message.type === "claim") this.#takeClaim(message);
    else if (message.type === "request") {
      const { request } = message;
      const shard = this.#shardOf(placeOf(request));
      // Requests for locks keep their place behind the claim.
      this.#mustBeIn(request.kind === "lock" ? this.#named : this.claimed, [shard]);
      if (request.kind === "lease")
        this.#mustBeIn(
          new Set([shard]),
          request.leases.map(({ key }) => key),
        );
    }
  }

  #use(shard: number, epoch = Number.POSITIVE_INFINITY): void {
    const log = this.#shards.list[shard] ?? null;
    if (log === null || epoch < (log.since ?? 0)) throw new CfsError("AGAIN", `shard ${shard} has moved`);
    this.used.add(shard);
  }

  #takeClaim({ scope, leases, openFiles, locks }: Claim): void {
    if (scope === undefined) throw new CfsError("INVALID", "a claim must name its shards");
    const shards = new Set(scope.shards);
    const repeatedCount = [...shards].filter((shard) => this.#named.has(shard)).length;
    if (repeatedCount > 0 && (repeatedCount < shards.size || repeatedCount < this.#named.size))
      throw new CfsError("INVALID", "a claim must name only new shards, or exactly those of all earlier claims");
    for (const shard of shards) this.#use(shard, scope.epoch);
    this.#mustBeIn(shards, [...leases.map(({ key }) => key), ...openFiles, ...locks.map(({ ino }) => ino)]);
    for (const shard of scope.shards) this.#named.add(shard);
  }

  #mustBeIn(shards: ReadonlySet<number>, places: readonly number[]): void {
    for (const place of places)
      if (!shards.has(this.#shardOf(place))) throw new CfsError("INVALID", `the client has not claimed shard ${this.#shardOf(place)}`);
  }

  /**
   * A mount gives itself the lease on a new inode. Before its claim no `keep` says so, and it may
   * release a name of the inode on another node first. So others wait for that claim.
   */
  noteMade(sharing: Sharing, clientId: ClientId, ino: number): void {
    const shard = this.#shardOf(ino);
    if (this.claimed.has(shard) || !this.used.has(shard)) return;
    if (sharing.leases.held(clientId, ino) !== "write") sharing.expect([clientId], shard);
  }

  /** Null if all shards of the claim have the record of the session. */
  recording({ scope }: Claim, clientId: ClientId): (() => Promise<void>) | null {
    const logs = (scope?.shards ?? []).map((shard) => logAt(this.#shards, shard)).filter(({ state }) => state.session(clientId) === null);
    if (logs.length === 0) return null;
    return async () => {
      await Promise.all(logs.map(async (log) => openSessionIn(log, clientId)));
      if (logs.some(({ state }) => state.session(clientId) === null)) throw new CfsError("AGAIN", "a shard did not take the session");
    };
  }
}
