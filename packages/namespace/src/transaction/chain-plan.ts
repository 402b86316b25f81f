/**
 * Plans a chain: transactions of one client and one home shard that are prepared together, and then
 * decided one by one among its other commands (docs/internals/transactions.md).
 *
 * A plan is only a guess of what each command will read. All shards check it, so a wrong one costs
 * time and nothing else.
 */
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { applyCommand } from "../apply.ts";
import type { ClientCommand } from "../commands.ts";
import { encodeCommands } from "../format/command-format.ts";
import { witnessedEntriesMax } from "../names/entry-witness.ts";
import { nameError } from "../names/names.ts";
import { shardOf } from "../names/placement.ts";
import { NotCached } from "../state/state.ts";
import type { Missing } from "../state/state.ts";
import { Forecast } from "./forecast.ts";
import type { RecordCopy } from "./record-copy.ts";
import { keyOf, ScratchState } from "./scratch-state.ts";
import type { RecordSource } from "./scratch-state.ts";
import { participantsOf, withoutVia } from "./transact.ts";
import type { Crossing } from "./transactions.ts";

/** Of one `prepare`. An entry has at most 1 MiB. */
const entryBytesMax = 256 << 10;

export interface ChainRequest {
  readonly shard: number;
  readonly shardCount: number;
  readonly clientId: ClientId;
  /** The next ones of the client in this shard, in their order. */
  readonly commands: readonly ClientCommand[];
  /** Of transactions. */
  readonly countMax: number;
}

export interface PlannedTransaction extends Pick<Crossing, "commands" | "reads"> {
  readonly participants: readonly number[];
  readonly movesDirectory: boolean;
}

export interface ChainPlan {
  /** For the first commands of the request. Null: it needs no other shard. */
  readonly steps: readonly (PlannedTransaction | null)[];
  /** With these records the plan may get longer. */
  readonly missing: readonly Missing[];
  /** The steps remove these directories of the home shard, so their counts need a look first. */
  readonly removed: readonly InodeNumber[];
}

/** The records that commands name. To read them first saves most rounds. */
export function namedRecords(commands: readonly ClientCommand[]): Missing[] {
  const inode = (ino: InodeNumber): Missing => ({ kind: "inode", ino, withInline: false });
  const entry = (parent: InodeNumber, name: Name): Missing[] =>
    nameError(name) === null ? [inode(parent), { kind: "dirent", parent, name }] : [];
  return distinct(
    commands.flatMap((command) => {
      if (command.type === "rename") return [...entry(command.parent, command.name), ...entry(command.newParent, command.newName)];
      if (command.type === "link") return [inode(command.ino), ...entry(command.parent, command.name)];
      return command.type === "unlink" ? entry(command.parent, command.name) : [];
    }),
  );
}

/** The plan ends before a command that would fail. Behind a missing record it only finds more. */
export function planChain({ shard, shardCount, clientId, commands, countMax }: ChainRequest, present: RecordSource): ChainPlan {
  const forecast = new Forecast(present);
  const steps: (PlannedTransaction | null)[] = [];
  const missing: Missing[] = [];
  const entryBytes = new Map<number, number>();
  const removals = new Removals((ino) => shardOf(ino, shardCount) === shard);
  let count = 0;
  for (const command of commands) {
    if (count + missing.length >= countMax || !forecast.isCertain || goesAlone(command, shardCount)) break;
    const scratch = tryCommand(forecast, command, clientId);
    if (scratch instanceof NotCached) missing.push(scratch.missing);
    if (missing.length > 0) continue;
    if (scratch === "fails" || (scratch instanceof ScratchState && !removals.admit(scratch))) break;
    const step = scratch instanceof ScratchState ? stepOf(command, scratch, participantsOf(scratch, shard, shardCount)) : null;
    if (step !== null && !fits(step, entryBytes)) break;
    if (step !== null) count++;
    steps.push(step);
  }
  return { steps, missing: distinct(missing), removed: removals.own };
}

/**
 * A directory may go only if its entry count was checked before the chain (entry-witness.ts).
 * Another shard does that when it is asked for a directory that counts as empty.
 */
class Removals {
  readonly own: InodeNumber[] = [];
  readonly #isOwn: (ino: InodeNumber) => boolean;
  /** Before the chain. */
  readonly #entryCounts = new Map<InodeNumber, number>();

  constructor(isOwn: (ino: InodeNumber) => boolean) {
    this.#isOwn = isOwn;
  }

  /** False if the command must wait for the next chain. */
  admit(scratch: ScratchState): boolean {
    for (const copy of scratch.reads) {
      if (copy.kind !== "inode" || copy.inode?.kind !== "directory") continue;
      const { ino } = copy;
      const entryCount = this.#entryCounts.get(ino) ?? copy.inode.entryCount;
      this.#entryCounts.set(ino, entryCount);
      if ((scratch.inode(ino)?.nlink ?? 0) > 0) continue;
      if (entryCount > (this.#isOwn(ino) ? witnessedEntriesMax : 0)) return false;
      if (this.#isOwn(ino)) this.own.push(ino);
    }
    return true;
  }
}

function goesAlone(command: ClientCommand, shardCount: number): boolean {
  if (command.type === "copyRange") return shardOf(command.source, shardCount) !== shardOf(command.target, shardCount);
  return command.type === "link" && command.restores !== undefined;
}

/** Null for a command on content. Copies lack it, and no transaction relies on it. */
function tryCommand(forecast: Forecast, command: ClientCommand, clientId: ClientId): ScratchState | NotCached | "fails" | null {
  if (command.type === "write" || command.type === "allocate" || command.type === "copyRange" || command.type === "reap") return null;
  const scratch = new ScratchState(forecast.source);
  try {
    const tried = command.type === "setAttributes" ? { ...command, sizeBytes: null } : command;
    if (applyCommand(scratch, tried, { clientId, payloadIndex: null }).errno !== 0) return "fails";
  } catch (reason) {
    if (reason instanceof NotCached) return reason;
    throw reason;
  }
  forecast.follow(command, scratch);
  return scratch;
}

function stepOf(command: ClientCommand, { reads }: ScratchState, participants: readonly number[]): PlannedTransaction | null {
  if (participants.length === 0) return null;
  const movesDirectory = command.type === "rename" && reads.some((copy) => copy.kind === "dirent" && copy.dirent?.kind === "directory");
  return { commands: encodeCommands([withoutVia(command)]), reads, participants, movesDirectory };
}

/** Adds the step to the entries of its shards. */
function fits({ commands, reads, participants }: PlannedTransaction, entryBytes: Map<number, number>): boolean {
  const bytes = reads.reduce((sum, copy) => sum + roughBytesOf(copy), 64 + commands.length);
  for (const shard of participants) entryBytes.set(shard, (entryBytes.get(shard) ?? 0) + bytes);
  return participants.every((shard) => (entryBytes.get(shard) ?? 0) <= entryBytesMax);
}

function roughBytesOf(copy: RecordCopy): number {
  if (copy.kind === "inode") return 128 + (copy.inode?.target?.length ?? 0) + Buffer.byteLength(copy.inode?.xattrNames.join("  ") ?? "");
  return 24 + (copy.kind === "place" ? 0 : copy.name.length) + (copy.kind === "xattr" ? (copy.value?.length ?? 0) : 0);
}

function distinct(records: readonly Missing[]): Missing[] {
  return [...new Map(records.map((record) => [keyOf(record), record])).values()];
}
