/**
 * The shards that nobody serves now, as a mount treats them
 * (docs/internals/dark-shards.md).
 *
 * Requests for them wait in the mount. So do commands, and all other frames pass those: nobody can
 * see their shard before this mount has sent them and its claim, or was suspended.
 */
import { shardKeyCount } from "@cfs/core";
import { isAtimeUpdate } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { ParkedChange } from "@cfs/vfs";
import type { ShardMap } from "../format/map-format.ts";
import { decodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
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

  parkedChangeOf(unsettled: UnsettledCommand): ParkedChange {
    const [{ seq, basis }, command] = [unsettled, commandOf(unsettled)];
    const ino = "parent" in command ? command.parent : command.type === "copyRange" ? command.target : command.ino;
    // A directory has two links or more.
    const mayBeDirectory =
      basis?.inodes.some((seen) => (seen.ino === basis.named || seen.ino === basis.replaced) && seen.nlink > 1) ?? true;
    return { seq, ino, movesPaths: command.type === "rename" && mayBeDirectory };
  }

  isWithin(other: DarkShards): boolean {
    return [...this.#shards].every((shard) => other.has(shard));
  }

  /**
   * Whether the mount must stay away. Later commands may build on a transaction. And only the shard
   * knows which commands of a suspended session are late.
   */
  block(commands: readonly UnsettledCommand[], isSuspended: boolean): boolean {
    return commands.some((command) => this.has(command.slot) && (isSuspended || mayCross(command)) && !isDispensable(command));
  }
}

function commandOf({ frame }: UnsettledCommand): ClientCommand {
  return (decodeClientMessage(frame.head) as ClientMessage & { readonly type: "command" }).command as ClientCommand;
}

/** All commands of a killed worker count as crossing. But only those on names can be. */
function mayCross(command: UnsettledCommand): boolean {
  return command.isCrossing && "parent" in commandOf(command);
}

/** An access time is not worth a wait. Nor is a reap: the shard asks for it when it is back. */
export function isDispensable(unsettled: UnsettledCommand): boolean {
  const command = commandOf(unsettled);
  return command.type === "reap" || isAtimeUpdate(command);
}
