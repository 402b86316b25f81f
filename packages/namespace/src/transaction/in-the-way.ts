/**
 * Whether a prepared transaction stands in the way of an ordinary command.
 *
 * Writes and what the server does with content never have to wait: a transaction is carried out on
 * the inode as it is then, and relies on none of what they change.
 */
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import type { ApplyContext, State } from "../state/state.ts";
import { CopiedRecords, mixedSource, ScratchState } from "./scratch-state.ts";
import { isHindered, narrowLocks } from "./transactions.ts";
import type { Lock, TransactionBook } from "./transactions.ts";

export function isInTheWay(state: State, command: Command, context: ApplyContext): boolean {
  const book = state.content?.transactions();
  return book !== undefined && book.prepared.length > 0 && isHinderedHere(state, book, command, context);
}

/** @throws NotCached when the command needs another shard */
function isHinderedHere(state: State, book: TransactionBook, command: Command, context: ApplyContext): boolean {
  switch (command.type) {
    case "makeNode":
    case "link":
      return isHindered(book, narrowLocks(command, [use(command.parent), use(command.ino)]));
    case "setAttributes":
    case "setFlags":
    case "setXattr":
    case "reap":
    case "handOver":
      return isHindered(book, [use(command.ino)]);
    case "changeKeep": {
      const { change } = command;
      return "target" in change && typeof change.target === "number" && isHindered(book, [use(change.target)]);
    }
    case "unlink":
    case "rename": {
      // What they need follows from names, and from the directories above.
      const scratch = new ScratchState(mixedSource(state, () => true, new CopiedRecords()));
      applyCommand(scratch, command, context);
      const locks = scratch.locks(() => true);
      return isHindered(book, narrowLocks(command, locks));
    }
    default:
      return false;
  }
}

function use(ino: Lock["ino"]): Lock {
  return { ino, mode: "use" };
}
