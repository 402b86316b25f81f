/**
 * The course of a transaction over several shards, without any I/O: it says what to ask of which
 * shard, and hears the answers.
 *
 *   evaluate   run the command on copies; fetch what it lacks         now its outcome is known, and what it reads and changes
 *   prepare    in all other shards at once: still true? lock it       otherwise all of it once more, after a pause
 *   decide     in the log of the command's own shard                  the client has its answer
 *   complete   finish in the others, then forget the decision
 *
 * Any of it may end at any point. `settle` and `complete` end what was left behind, for anybody.
 */
import { errnoByCode } from "@cfs/core";
import type { Entry, SentCommand } from "../apply-entry.ts";
import { applyCommand } from "../apply.ts";
import type { ClientCommand, Command, Decide, Forget } from "../commands.ts";
import { encodeCommands } from "../format/command-format.ts";
import { shardOf } from "../names/placement.ts";
import { NotCached } from "../state/state.ts";
import type { Missing, Outcome } from "../state/state.ts";
import { isStillTrue, ownerOf } from "./record-copy.ts";
import type { RecordCopy } from "./record-copy.ts";
import { CopiedRecords, ScratchState } from "./scratch-state.ts";
import type { Crossing, Decision, TransactionId } from "./transactions.ts";

/** What became of a transaction. `open`: its home shard still works on it, or cannot say. */
export type Fate = "committed" | "aborted" | "open";

export type Ask =
  /** The record as it is now, once no transaction has it locked. */
  | { readonly kind: "read"; readonly shard: number; readonly wanted: Missing }
  /** AGAIN: it was not taken. TIMED_OUT: nobody knows whether it will take effect. */
  | { readonly kind: "propose"; readonly shard: number; readonly entry: Entry }
  | { readonly kind: "fate"; readonly id: TransactionId }
  /** Whoever answered for the shard until now was its leader. Null, or no answer at all. */
  | { readonly kind: "confirm"; readonly shard: number }
  /** For a random time, so that two that hinder each other do not meet again. */
  | { readonly kind: "pause" };

export type Answer = RecordCopy | Outcome | Fate | null;

/** Asks several things at once, and goes on with the answers in the same order. */
export type Course<Result> = Generator<readonly Ask[], Result, readonly Answer[]>;

export interface TransactRequest extends SentCommand {
  /** As homeShardOf says. */
  readonly shard: number;
}

export interface Transacted {
  /** TIMED_OUT: it may still take effect. */
  readonly outcome: Outcome;
  /** The records that it changed, in all shards. */
  readonly changes: readonly RecordCopy[];
  /** Decided: to be completed. Null when one shard was enough. */
  readonly decision: Decision | null;
}

export interface TransactParts {
  readonly shardCount: number;
  /** A new one each time, with the present term. */
  readonly nextId: () => TransactionId;
}

/**
 * Which shard carries out a command and decides about it: that of the directory, or else the inode,
 * that it names first. A mount may choose another one.
 */
export function homeShardOf(command: ClientCommand, shardCount: number): number {
  if ("via" in command && command.via !== undefined) return command.via % shardCount;
  const ino = "parent" in command ? command.parent : "source" in command && command.type === "copyRange" ? command.source : command.ino;
  return shardOf(ino, shardCount);
}

/** The command as a log has it. */
export function withoutVia<Kind extends Command>(command: Kind): Kind {
  if (!("via" in command)) return command;
  const { via: _via, ...plain } = command;
  return plain as unknown as Kind;
}

/** Commands on names; `mend` for names of lost inodes. */
const crossingTypes: ReadonlySet<Command["type"]> = new Set(["makeNode", "link", "unlink", "rename", "mend"]);

export interface Evaluation {
  /** Of the first command that fails, or 0. */
  readonly errno: number;
  readonly scratch: ScratchState;
  /** The other shards that it needs, in ascending order. */
  readonly participants: readonly number[];
}

/** Who sends the commands of a transaction, and which numbers they have. */
export type Sender = Omit<TransactRequest, "command">;

export function* transact(request: TransactRequest, parts: TransactParts): Course<Transacted> {
  for (;;) {
    const transacted = yield* attempt(request, parts);
    if (transacted !== null) return transacted;
    yield [{ kind: "pause" }];
  }
}

/** Null: something stood in the way. */
function* attempt(request: TransactRequest, parts: TransactParts): Course<Transacted | null> {
  const { shard, command } = request;
  const seen = yield* evaluate(request, [command], parts.shardCount);
  const { participants } = seen;
  // Content stays in the shard of its file.
  if (participants.length > 0 && !crossingTypes.has(command.type)) return yield* refuse(request, errnoByCode.CROSS_DEVICE);
  if (participants.length > 0) return yield* seen.errno === 0 ? crossAlone(request, parts, seen) : confirm(request, parts, seen);
  const outcome = yield* propose(shard, entryOf(request, command));
  if (outcome.postponed !== undefined) return null;
  const isChanged = outcome.errno === 0;
  return { outcome, changes: isChanged ? yield* readAgain(seen.scratch.changes, parts.shardCount) : [], decision: null };
}

/** Runs the commands on copies, and reads the records that `copies` lacks one by one. */
export function* evaluate(
  { shard, clientId }: Sender,
  commands: readonly Command[],
  shardCount: number,
  copies: CopiedRecords = new CopiedRecords(),
): Course<Evaluation> {
  for (;;) {
    const scratch = new ScratchState(copies.source);
    try {
      let errno = 0;
      for (const command of commands) errno ||= applyCommand(scratch, command, { clientId, payloadIndex: null }).errno;
      return { errno, scratch, participants: participantsOf(scratch, shard, shardCount) };
    } catch (reason) {
      if (!(reason instanceof NotCached)) throw reason;
      for (const copy of yield* readAll([reason.missing], shardCount)) copies.add(copy);
    }
  }
}

export function participantsOf(scratch: ScratchState, home: number, shardCount: number): number[] {
  const touched = scratch.locks(() => true).map(({ ino }) => shardOf(ino, shardCount));
  return [...new Set(touched)].filter((other) => other !== home).toSorted((a, b) => a - b);
}

/**
 * A command that fails locks nothing. Its records were read one after the other, so they are read
 * once more: if they are the same, there was a moment when all of them were so.
 */
function* confirm(request: TransactRequest, { shardCount }: TransactParts, seen: Evaluation): Course<Transacted | null> {
  const again = yield* evaluate(request, [request.command], shardCount);
  yield [request.shard, ...seen.participants].map((shard) => ({ kind: "confirm", shard }));
  const before = seen.scratch.reads;
  const now = again.scratch.reads;
  const isSame = again.errno === seen.errno && before.length === now.length;
  if (!isSame || !before.every((copy, index) => isStillTrue(copy, now[index] as RecordCopy))) return null;
  return yield* refuse(request, seen.errno);
}

/** The command uses its number. */
function* refuse(request: TransactRequest, errno: number): Course<Transacted | null> {
  const failed = { outcome: { errno }, changes: [], decision: null };
  if (request.clientId === null) return failed;
  const outcome = yield* propose(request.shard, entryOf(request, { type: "refuse", errno }));
  return outcome.postponed === undefined ? { ...failed, outcome } : null;
}

function* crossAlone(request: TransactRequest, parts: TransactParts, seen: Evaluation): Course<Transacted | null> {
  const ended = yield* cross(request, [request.command], parts, seen);
  if ("against" in ended) return isTemporary(ended.against) ? null : yield* refuse(request, ended.against.errno);
  return ended.outcome.postponed === undefined ? ended : null;
}

/** Prepares and decides. `against`: the answer of a shard that did not prepare. */
export function* cross(
  sender: Sender,
  commands: readonly Command[],
  { nextId }: TransactParts,
  { scratch, participants }: Evaluation,
): Course<Transacted | { readonly against: Outcome }> {
  const id = nextId();
  const crossing = { id, clientId: sender.clientId, commands: encodeCommands(commands), reads: scratch.reads };
  const votes = (yield participants.map((other) => askToPropose(other, serverEntry({ type: "prepare", crossing })))) as readonly Outcome[];
  const against = votes.find(({ errno }) => errno !== 0);
  if (against !== undefined) {
    yield* giveUp(id, participants);
    return { against };
  }
  const decided = yield* propose(sender.shard, entryOf(sender, { type: "decide", crossing, participants }));
  if (decided.errno === 0 && decided.changes !== undefined) {
    const changes = [...decided.changes, ...votes.flatMap((vote) => vote.changes ?? [])];
    return { outcome: { errno: 0 }, changes, decision: { id, participants } };
  }
  // After TIMED_OUT the log may have the decision, and the completion finds it there. Otherwise it
  // was postponed, or the shard had carried out this number before.
  if (decided.errno !== errnoByCode.TIMED_OUT) yield* giveUp(id, participants);
  return { outcome: decided, changes: [], decision: null };
}

/** Prepares with one entry in each other shard. Returns how many of the first may be decided. */
export function* prepareChain(decides: readonly Decide[]): Course<number> {
  const parts = decides.flatMap(({ crossing, participants }) => participants.map((shard) => ({ shard, crossing })));
  const byShard = [...Map.groupBy(parts, ({ shard }) => shard)];
  const votes = (yield byShard.map(([shard, own]) => {
    const [crossing, ...chained] = own.map((part) => part.crossing) as [Crossing, ...Crossing[]];
    return askToPropose(shard, serverEntry({ type: "prepare", crossing, chained }));
  })) as readonly Outcome[];
  const against = new Set(byShard.flatMap(([shard], at) => (votes[at]?.errno === 0 ? [] : shard)));
  return against.size === 0 ? decides.length : decides.findIndex(({ participants }) => participants.some((shard) => against.has(shard)));
}

/** One transaction keeps the form that all releases know. */
function rangeOf(id: TransactionId, count: number): Pick<Forget, "id" | "count"> {
  return count === 1 ? { id } : { id, count };
}

function isTemporary({ errno, postponed }: Outcome): boolean {
  return postponed !== undefined || errno === errnoByCode.AGAIN || errno === errnoByCode.TIMED_OUT;
}

/** Who does not hear of it asks later. */
export function* giveUp(id: TransactionId, participants: readonly number[], count = 1): Course<void> {
  yield participants.map((other) => askToPropose(other, serverEntry({ type: "finish", ...rangeOf(id, count), isCommitted: false })));
}

/** Finishes `count` transactions from `id` on in the other shards; `shard` has decided them. */
export function* complete(shard: number, { id, participants }: Decision, count = 1): Course<void> {
  for (let left = participants; ;) {
    const answers = (yield left.map((other) =>
      askToPropose(other, serverEntry({ type: "finish", ...rangeOf(id, count), isCommitted: true })),
    )) as readonly Outcome[];
    left = left.filter((_, index) => answers[index]?.errno !== 0);
    if (left.length === 0) break;
    yield [{ kind: "pause" }];
  }
  yield* propose(shard, serverEntry({ type: "forget", ...rangeOf(id, count) }));
}

/** Ends a transaction that `shard` has prepared, unless somebody works on it. */
export function* settle(shard: number, id: TransactionId): Course<void> {
  const [fate] = yield [{ kind: "fate", id }];
  if (fate !== "open") yield* propose(shard, serverEntry({ type: "finish", id, isCommitted: fate === "committed" }));
}

/** Asks for all of them at once. */
export function* readAll(wanted: readonly Missing[], shardCount: number): Course<readonly RecordCopy[]> {
  if (wanted.length === 0) return [];
  return (yield wanted.map((one) => ({ kind: "read", shard: shardOf(ownerOf(one), shardCount), wanted: one }))) as readonly RecordCopy[];
}

function readAgain(changes: readonly RecordCopy[], shardCount: number): Course<readonly RecordCopy[]> {
  return readAll(
    changes.flatMap((copy) => (copy.kind === "place" ? [] : [wantedOf(copy)])),
    shardCount,
  );
}

function wantedOf(copy: Exclude<RecordCopy, { kind: "place" }>): Missing {
  return copy.kind === "inode" ? { kind: "inode", ino: copy.ino, withInline: false } : copy;
}

function* propose(shard: number, entry: Entry): Course<Outcome> {
  const [outcome] = yield [askToPropose(shard, entry)];
  return outcome as Outcome;
}

function askToPropose(shard: number, entry: Entry): Ask {
  return { kind: "propose", shard, entry };
}

function serverEntry(command: Command): Entry {
  return { clientId: null, seq: 0, seqCount: 0, command };
}

function entryOf({ clientId, seq, seqCount }: Sender, command: Command): Entry {
  return { clientId, seq, seqCount, command };
}
