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
import { hasWriteBack } from "../origins/origin-marks.ts";
import { done, fail, postponed } from "../outcome.ts";
import type { ApplyContext, ContentState, Outcome, State } from "../state/state.ts";
import { NotCached } from "../state/state.ts";
import { Forecast } from "./forecast.ts";
import { JoinedState } from "./joined-state.ts";
import { copyRecord, isStillTrue, ownerOf } from "./record-copy.ts";
import type { RecordCopy, RecordId } from "./record-copy.ts";
import { CopiedRecords, ScratchState } from "./scratch-state.ts";
import type { RecordSource } from "./scratch-state.ts";
import {
  chainedTransactionsMax,
  isAmong,
  isHindered,
  isSameTransaction,
  narrowLocks,
  openTransactionsMax,
  transactionText,
} from "./transactions.ts";
import type { Crossing, Lock, Prepared } from "./transactions.ts";

/** `applyCommand`: given, because it calls this. */
export type RunCommand = (state: State, command: Command, context: ApplyContext) => Outcome;

/** What a command would do here. */
interface Trial {
  readonly commands: readonly Command[];
  readonly scratch: ScratchState;
  readonly locks: readonly Lock[];
}

export function prepare(state: State, { crossing, chained = [] }: Prepare, run: RunCommand): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  const [isOwn, book] = [isOwnInode(content), content.transactions()];
  if (chained.length > 0 && book.prepared.length + chained.length >= chainedTransactionsMax) return postponed.locked;
  const forecast = new Forecast((wanted) => copyRecord(state, wanted));
  const made = new Set<number>();
  const prepared: Prepared[] = [];
  let changes: readonly RecordCopy[] = [];
  for (const one of [crossing, ...chained]) {
    const trial = forecast.isCertain ? tryOut(state, content, one, run, forecast.source) : postponed.changed;
    if ("errno" in trial) return trial;
    prepared.push({ ...one, reads: one.reads.filter((copy) => !isOwn(ownerOf(copy))), locks: trial.locks });
    if (chained.length === 0) changes = ownChanges(trial, content);
    for (const command of chained.length === 0 ? [] : trial.commands) {
      // The state judges each new number before any of them is used.
      const ino = newNumberOf(command);
      if (ino !== 0 && made.has(ino)) return fail("INVALID");
      made.add(ino);
      forecast.follow(command, trial.scratch);
    }
  }
  content.setTransactions(book);
  book.prepared.push(...prepared);
  for (const { id } of prepared) content.feed.add({ kind: "prepared", id });
  return { errno: 0, changes };
}

export function decide(state: State, { crossing, participants, isChained }: Decide, context: ApplyContext, run: RunCommand): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  // Others may have been told that it was given up: they ask when the term is over.
  if (context.term !== crossing.id.term) return postponed.changed;
  const before = { ...crossing.id, number: crossing.id.number - 1 };
  if (isChained === true && content.transactions().decisions.findLastIndex(({ id }) => isSameTransaction(id, before)) < 0)
    return postponed.changed;
  const trial = tryOut(state, content, crossing, run, (wanted) => copyRecord(state, wanted));
  if ("errno" in trial) return trial;
  content.feed.add({ kind: "deciding", id: crossing.id, participants });
  const outcome = carryOut(state, content, crossing, crossing.clientId, run);
  content.feed.add({ kind: "decided", id: crossing.id });
  // Never, after the trial; but then nothing has changed, and the others are told to drop it.
  if (outcome.errno !== 0) return outcome;
  const book = content.transactions();
  content.setTransactions(book);
  book.decisions.push({ id: crossing.id, participants });
  return { errno: 0, changes: ownChanges(trial, content).map((copy) => copyRecord(state, copy)) };
}

/** Done, too, when it was finished before: whoever finds a transaction left over may finish it. */
export function finish(state: State, { id, isCommitted, count = 1 }: Finish, run: RunCommand): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  const book = content.transactions();
  const ending: Prepared[] = [];
  for (const one of book.prepared.toReversed()) {
    // Only a chain shares locks. Its earlier transactions are decided too, and have to come first.
    const isNeeded = (): boolean => isAmong(one.id, { ...id, number: 0 }, id.number) && isHindered({ prepared: ending }, one.locks);
    if (isAmong(one.id, id, count) || (isCommitted && isNeeded())) ending.push(one);
  }
  if (ending.length === 0) return done;
  content.setTransactions(book);
  book.prepared = book.prepared.filter((other) => !ending.includes(other));
  if (isCommitted) for (const prepared of ending.reverse()) finishOne(state, content, prepared, run);
  return done;
}

function finishOne(state: State, content: ContentState, prepared: Prepared, run: RunCommand): void {
  // Without a session nobody has files open here: what loses its last name goes at once.
  const { id, clientId } = prepared;
  const user = clientId !== null && content.session(clientId) !== null ? clientId : null;
  content.feed.add({ kind: "finished", id });
  const { errno } = carryOut(state, content, prepared, user, run);
  if (errno !== 0) content.noteDamage(`transaction ${transactionText(id)} was decided, but its part here failed with errno ${errno}`);
}

export function forget({ content }: State, { id, count = 1 }: Forget): Outcome {
  if (content === null) return fail("INVALID");
  const book = content.transactions();
  content.setTransactions(book);
  book.decisions = book.decisions.filter((other) => !isAmong(other.id, id, count));
  return done;
}

/** Changes nothing. The outcome when this shard cannot take part. `own` has its records. */
function tryOut(state: State, content: ContentState, crossing: Crossing, run: RunCommand, own: RecordSource): Trial | Outcome {
  const isOwn = isOwnInode(content);
  const book = content.transactions();
  if (Math.max(book.prepared.length, book.decisions.length) >= openTransactionsMax) return postponed.locked;
  if (!crossing.reads.every((copy) => !isOwn(ownerOf(copy)) || isStillTrue(copy, own(idOf(copy))))) return postponed.changed;
  const commands = decodeCommands(crossing.commands);
  const others = new CopiedRecords(crossing.reads.filter((copy) => !isOwn(ownerOf(copy))));
  const scratch = new ScratchState((wanted) => (isOwn(ownerOf(wanted)) ? own(wanted) : others.source(wanted)));
  const { clientId } = crossing;
  if (!succeeds(scratch, commands, clientId, run)) return postponed.changed;
  const locks = narrowLocks(commands.length === 1 ? commands[0] : undefined, scratch.locks(isOwn));
  if (isHindered(book, locks)) return postponed.locked;
  // A state without content cannot tell.
  if (!commands.every((command) => isNewNumberFree(state, isOwn, command, clientId))) return fail("INVALID");
  return commands.some((command) => leavesShardOfOrigin(scratch, isOwn, command)) ? fail("INVALID") : { commands, scratch, locks };
}

/** All inodes of an origin with write-back lie in one shard. */
function leavesShardOfOrigin(state: State, isOwn: (ino: InodeNumber) => boolean, command: Command): boolean {
  if (command.type !== "makeNode" || isOwn(command.parent) === isOwn(command.ino)) return false;
  return hasWriteBack(state.inode(command.parent) ?? { xattrNames: [] });
}

function idOf(copy: RecordCopy): RecordId {
  return copy.kind === "inode" ? { kind: "inode", ino: copy.ino, withInline: false } : copy;
}

/** As the command leaves them. */
function ownChanges({ scratch }: Trial, content: ContentState): RecordCopy[] {
  const isOwn = isOwnInode(content);
  return scratch.changes.filter((copy) => isOwn(ownerOf(copy)));
}

function newNumberOf(command: Command): InodeNumber | 0 {
  return command.type === "makeNode" ? command.ino : command.type === "rename" ? command.whiteout : 0;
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
  const ino = newNumberOf(command);
  return ino === 0 || !isOwn(ino) || isFreshInode(state, ino, { clientId, payloadIndex: null });
}

/** Changes the own part. */
function carryOut(state: State, content: ContentState, crossing: Crossing, clientId: ApplyContext["clientId"], run: RunCommand): Outcome {
  const joined = new JoinedState(state, isOwnInode(content), new CopiedRecords(crossing.reads));
  content.feed.transaction = { id: crossing.id, isOwn: crossing.id.shard === content.superblock()?.shard, stepCount: 0 };
  try {
    for (const command of decodeCommands(crossing.commands)) {
      const outcome = run(joined, command, {
        clientId,
        payloadIndex: null,
        areNumbersJudged: true,
        isOfClient: crossing.clientId !== null,
      });
      if (outcome.errno !== 0) return outcome;
    }
  } finally {
    content.feed.transaction = null;
  }
  return done;
}
