/**
 * Whether a command may need other shards than its own, as far as that can be told before it runs.
 *
 * Commands of the same client that are on their way may change the entries that this looks at. They
 * need no other shard, else they would have been waited for, so they lead to inodes of this one.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { ClientCommand } from "../commands.ts";
import { shardOf } from "../names/placement.ts";
import type { State } from "../state/state.ts";
import { isLocked } from "./transactions.ts";

/**
 * `state`: of the command's home shard. `isDirectoryOnItsWay`: `mayNameDirectory` was true for a
 * command of the client that is not applied yet.
 */
export function mayNeedOthers(state: State, command: ClientCommand, shardCount: number, isDirectoryOnItsWay: boolean): boolean {
  if (shardCount === 1) return false;
  if ("via" in command) return true;
  const areTogether = (one: InodeNumber, other: InodeNumber): boolean => shardOf(one, shardCount) === shardOf(other, shardCount);
  const leadsAway = (parent: InodeNumber, name: Name): boolean => {
    // A transaction that has been answered may still have to put the name here.
    if (state.content !== null && isLocked(state.content.transactions(), parent)) return true;
    const dirent = state.dirent(parent, name);
    return dirent !== null && !areTogether(parent, dirent.ino);
  };
  switch (command.type) {
    case "makeNode":
    case "link":
      return !areTogether(command.parent, command.ino);
    case "copyRange":
      return !areTogether(command.source, command.target);
    case "unlink":
      return leadsAway(command.parent, command.name);
    case "rename":
      return (
        !areTogether(command.parent, command.newParent) ||
        leadsAway(command.parent, command.name) ||
        leadsAway(command.newParent, command.newName) ||
        // A directory that gets another parent is checked against all directories above.
        (command.parent !== command.newParent && mayNameDirectory(state, command, shardCount, isDirectoryOnItsWay))
      );
    default:
      return false;
  }
}

/** Whether a name may lead to a directory after the command, and did not before. */
export function mayNameDirectory(state: State, command: ClientCommand, shardCount: number, isDirectoryOnItsWay: boolean): boolean {
  if (command.type !== "rename") return command.type === "makeNode" && command.kind === "directory";
  const { parent, name, newParent, newName } = command;
  // The state has no names of other shards.
  if (isDirectoryOnItsWay || "via" in command || shardOf(parent, shardCount) !== shardOf(newParent, shardCount)) return true;
  return state.dirent(parent, name)?.kind === "directory" || state.dirent(newParent, newName)?.kind === "directory";
}
