/**
 * A series: consecutive commands of one client that share a transaction. `mv`, `rm`, `cp -l` and
 * `mkdir` send hundreds of them from one shard, and each alone would cost four entries.
 *
 * A series takes effect whole or not at all. It gets one attempt, and that uses no number unless it
 * succeeds. So errors and conflicts are left to `transact`, which takes the commands one by one.
 *
 * Invariant: all commands of a series have one type, and new directories have one parent. So no
 * command needs an inode that an earlier one has made or destroyed, whatever the link counts in the
 * copies say.
 */
import { errnoByCode } from "@cfs/core";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { encodeCommand, encodeCommands } from "../format/command-format.ts";
import { rulesWithDirectorySeries, rulesWithSeries } from "../rules-version.ts";
import { NotCached } from "../state/state.ts";
import type { Missing } from "../state/state.ts";
import type { RecordCopy } from "./record-copy.ts";
import { CopiedRecords, keyOf, ScratchState } from "./scratch-state.ts";
import { cross, evaluate, readAll } from "./transact.ts";
import type { Course, Sender, Transacted, TransactParts } from "./transact.ts";

/** Every shard that takes part runs all commands, and keeps their records locked meanwhile. */
const seriesCountMax = 64;
/** Each new directory brings another shard, so the work grows with the square of their number. */
const directoryCountMax = 16;
/** An entry has at most 1 MiB, and the ACLs of a single file can have 128 KiB. */
const entryBytesMax = 256 << 10;

/** `seq` is the number of the last command, and `seqCount` covers all of them. */
export interface SeriesRequest extends Sender {
  readonly commands: readonly Command[];
}

export function seriesCountMaxOf(first: Command): number {
  return first.type === "makeNode" ? directoryCountMax : seriesCountMax;
}

/** The first version of the rules in which this command may be in a series. */
export function rulesOfSeries(command: Command): number {
  return command.type === "makeNode" ? rulesWithDirectorySeries : rulesWithSeries;
}

/** Both commands have the same home shard. */
export function mayJoinSeries(first: Command, next: Command): boolean {
  if (first.type === "makeNode" && next.type === "makeNode")
    return first.kind === "directory" && next.kind === "directory" && first.parent === next.parent;
  return first.type === next.type && isJoinable(first) && isJoinable(next);
}

function isJoinable(command: Command): boolean {
  return command.type === "link" || command.type === "unlink" || (command.type === "rename" && command.whiteout === 0);
}

/** A shard judges all new numbers before it uses any, so it would not notice this. */
function repeatsNumber(commands: readonly Command[]): boolean {
  const numbers = commands.flatMap((command) => (command.type === "makeNode" ? [command.ino] : []));
  return new Set(numbers).size < numbers.length;
}

/** Returns null when the series has changed nothing and never will. */
export function* transactSeries(request: SeriesRequest, parts: TransactParts): Course<Transacted | null> {
  const { commands } = request;
  if (repeatsNumber(commands)) return null;
  const seen = yield* evaluate(request, commands, parts.shardCount, yield* readAhead(request, parts.shardCount));
  if (seen.errno !== 0 || seen.participants.length === 0 || bytesOf(commands, seen.scratch.reads) > entryBytesMax) return null;
  const ended = yield* cross(request, commands, parts, seen);
  return "against" in ended || (ended.decision === null && ended.outcome.errno !== errnoByCode.TIMED_OUT) ? null : ended;
}

/** Reads in a few rounds what each command would need if it were alone. */
function* readAhead({ commands, clientId }: SeriesRequest, shardCount: number): Course<CopiedRecords> {
  const copies = new CopiedRecords();
  for (let open = commands; open.length > 0;) {
    const wanted = new Map<string, Missing>();
    open = open.filter((command) => {
      try {
        applyCommand(new ScratchState(copies.source), command, { clientId, payloadIndex: null });
        return false;
      } catch (reason) {
        if (!(reason instanceof NotCached)) throw reason;
        wanted.set(keyOf(reason.missing), reason.missing);
        return true;
      }
    });
    for (const copy of yield* readAll([...wanted.values()], shardCount)) copies.add(copy);
  }
  return copies;
}

function bytesOf(commands: readonly Command[], reads: readonly RecordCopy[]): number {
  const crossing = { id: { shard: 0, term: 0, number: 0 }, clientId: null, commands: encodeCommands(commands), reads };
  return encodeCommand({ type: "prepare", crossing }).length;
}
