/**
 * The shards that nobody serves in an epoch, as a mount treats them
 * (docs/internals/dark-shards.md).
 *
 * Requests for them wait in the mount. So do commands, and all other frames pass those: nobody can
 * see their shard before this mount has sent them and its claim, or was suspended.
 */
import { shardKeyCount } from "@cfs/core";
import { isAtimeUpdate } from "@cfs/namespace";
import type { ShardMap } from "../format/map-format.ts";
import { decodeClientMessage } from "../format/session-format.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

export class DarkShards {
  #shards: ReadonlySet<number> = new Set();
  #shardCount = 0;

  constructor(map: Pick<ShardMap, "servers" | "dark">) {
    this.follow(map);
  }

  follow({ servers, dark }: Pick<ShardMap, "servers" | "dark">): void {
    this.#shards = new Set(dark);
    this.#shardCount = servers.length;
  }

  get isEmpty(): boolean {
    return this.#shards.size === 0;
  }

  /** `place`: an inode, a slot or a shard. */
  has(place: number): boolean {
    return this.#shards.size > 0 && this.#shards.has((place % shardKeyCount) % this.#shardCount);
  }

  isWithin(other: DarkShards): boolean {
    return [...this.#shards].every((shard) => other.has(shard));
  }

  /**
   * Whether the mount must stay away. Later commands may build on a transaction. And only the shard
   * knows which commands of a suspended session are late.
   */
  block(commands: readonly UnsettledCommand[], isSuspended: boolean): boolean {
    return commands.some((command) => this.has(command.slot) && (isSuspended || command.isCrossing) && !isDispensable(command));
  }
}

/**
 * An access time is not worth that each later fsync waits. Nor is a reap: a session ends with it.
 */
export function isDispensable({ frame }: UnsettledCommand): boolean {
  const message = decodeClientMessage(frame.head);
  return message.type === "command" && (message.command.type === "reap" || isAtimeUpdate(message.command));
}
