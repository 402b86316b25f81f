/**
 * The commands of a transaction over several shards: prepare, decide, finish, forget.
 *
 *   other shards    prepare ─► locked ──────────────► finish ─► free
 *   deciding shard             decide ─► committed ──────────────────► forget
 *
 * Each shard runs the very command on its own records and on copies of the others, and keeps what
 * it did to its own. Before that it tries the command out, so a decision can always be carried out.
 */
import type { InodeNumber } from "@cfs/core";
import type { Command, Decide, Finish, Forget, Prepare } from "../commands.ts";
import { decodeCommands } from "../format/command-format.ts";
import { isOwnInode } from "../names/placement.ts";
import { isFreshInode } from "../operations/make-node.ts";
import { done, fail, postponed } from "../outcome.ts";
import type { ApplyContext, ContentState, Outcome, State } from "../state/state.ts";
import { NotCached } from "../state/state.ts";
import { JoinedState } from "./joined-state.ts";
import { copyRecord, isStillTrue, ownerOf } from "./record-copy.ts";
import type { RecordCopy } from "./record-copy.ts";
import { CopiedRecords, mixedSource, ScratchState } from "./scratch-state.ts";
import { isHindered, isSameTransaction, openTransactionsMax, transactionText } from "./transactions.ts";
import type { Crossing, Lock } from "./transactions.ts";

/** `applyCommand`: given, because it calls this. */
export type RunCommand = (state: State, command: Command, context: ApplyContext) => Outcome;

/** What a command would do here. */
interface Trial {
  readonly locks: readonly Lock[];
  /** Own records that it changes, as it leaves them. */
  readonly changes: readonly RecordCopy[];
}

export function prepare(state: State, { crossing }: Prepare, run: RunCommand): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  const isOwn = isOwnInode(content);
  const trial = tryOut(state, content, crossing, run);
  if ("errno" in trial) return trial;
  const book = content.transactions();
  content.setTransactions(book);
  const { id, clientId, commands, reads } = crossing;
  book.prepared.push({ id, clientId, commands, reads: reads.filter((copy) => !isOwn(ownerOf(copy))), locks: trial.locks });
  content.feed.add({ kind: "prepared", id });
  return { errno: 0, changes: trial.changes };
}

export function decide(state: State, { crossing, participants }: Decide, context: ApplyContext, run: RunCommand): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  // Others may have been told that it was given up: they ask when the term is over.
  if (context.term !== crossing.id.term) return postponed.changed;
  const trial = tryOut(state, content, crossing, run);
  if ("errno" in trial) return trial;
  content.feed.add({ kind: "deciding", id: crossing.id, participants });
  const outcome = carryOut(state, content, crossing, crossing.clientId, run);
  content.feed.add({ kind: "decided", id: crossing.id });
  // Never, after the trial; but then nothing has changed, and the others are told to drop it.
  if (outcome.errno !== 0) return outcome;
  const book = content.transactions();
  content.setTransactions(book);
  book.decisions.push({ id: crossing.id, participants });
  return { errno: 0, changes: trial.changes.map((copy) => copyRecord(state, copy)) };
}

/** Done, too, when it was finished before: whoever finds a transaction left over may finish it. */
export function finish(state: State, { id, isCommitted }: Finish, run: RunCommand): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  const book = content.transactions();
  const prepared = book.prepared.find((other) => isSameTransaction(other.id, id));
  if (prepared === undefined) return done;
  content.setTransactions(book);
  book.prepared = book.prepared.filter((other) => other !== prepared);
  if (!isCommitted) return done;
  // Without a session nobody has files open here: what loses its last name goes at once.
  const { clientId } = prepared;
  const user = clientId !== null && content.session(clientId) !== null ? clientId : null;
  content.feed.add({ kind: "finished", id });
  const { errno } = carryOut(state, content, prepared, user, run);
  if (errno !== 0) content.noteDamage(`transaction ${transactionText(id)} was decided, but its part here failed with errno ${errno}`);
  return done;
}

export function forget({ content }: State, { id }: Forget): Outcome {
  if (content === null) return fail("INVALID");
  const book = content.transactions();
  content.setTransactions(book);
  book.decisions = book.decisions.filter((other) => !isSameTransaction(other.id, id));
  return done;
}

/** Changes nothing. The outcome when this shard cannot take part. */
function tryOut(state: State, content: ContentState, crossing: Crossing, run: RunCommand): Trial | Outcome {
  const isOwn = isOwnInode(content);
  const book = content.transactions();
  if (Math.max(book.prepared.length, book.decisions.length) >= openTransactionsMax) return postponed.locked;
  const own = crossing.reads.filter((copy) => isOwn(ownerOf(copy)));
  if (!own.every((copy) => isStillTrue(copy, copyRecord(state, copy)))) return postponed.changed;
  const commands = decodeCommands(crossing.commands);
  const scratch = new ScratchState(mixedSource(state, isOwn, new CopiedRecords(crossing.reads)));
  const { clientId } = crossing;
  if (!succeeds(scratch, commands, clientId, run)) return postponed.changed;
  const locks = scratch.locks(isOwn);
  if (isHindered(book, locks)) return postponed.locked;
  // A state without content cannot tell.
  if (!commands.every((command) => isNewNumberFree(state, isOwn, command, clientId))) return fail("INVALID");
  return { locks, changes: scratch.changes.filter((copy) => isOwn(ownerOf(copy))) };
}

function succeeds(scratch: ScratchState, commands: readonly Command[], clientId: ApplyContext["clientId"], run: RunCommand): boolean {
  try {
    return commands.every((command) => run(scratch, command, { clientId, payloadIndex: null }).errno === 0);
  } catch (reason) {
    if (reason instanceof NotCached) return false;
    throw reason;
  }
}

function isNewNumberFree(
  state: State,
  isOwn: (ino: InodeNumber) => boolean,
  command: Command,
  clientId: ApplyContext["clientId"],
): boolean {
  const ino = command.type === "makeNode" ? command.ino : command.type === "rename" ? command.whiteout : 0;
  return ino === 0 || !isOwn(ino) || isFreshInode(state, ino, { clientId, payloadIndex: null });
}

/** Changes the own part. */
function carryOut(state: State, content: ContentState, crossing: Crossing, clientId: ApplyContext["clientId"], run: RunCommand): Outcome {
  const joined = new JoinedState(state, isOwnInode(content), new CopiedRecords(crossing.reads));
  content.feed.transaction = { id: crossing.id, isOwn: crossing.id.shard === content.superblock()?.shard, stepCount: 0 };
  try {
    for (const command of decodeCommands(crossing.commands)) {
      const outcome = run(joined, command, { clientId, payloadIndex: null, areNumbersJudged: true });
      if (outcome.errno !== 0) return outcome;
    }
  } finally {
    content.feed.transaction = null;
  }
  return done;
}
