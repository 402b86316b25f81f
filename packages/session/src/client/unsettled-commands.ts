/**
 * Commands that the server has not reported as durable yet, in order, with their bytes.
 *
 * A command that a suspended session has left unapplied is **late**. It is never sent again. The
 * vfs checks it and submits other commands in its place (vfs: late-changes.ts).
 * Invariant: a late command stays here until the vfs has redone all of them, and no command behind
 * it settles before that. So no fsync returns early, and a killed mount leaves the rest behind.
 *
 * A command of a dark shard is **parked** when all before it are durable or parked. The commands
 * behind it settle without it, and free their memory.
 */
import { CfsError, currentSpan, Fifo, withTrace } from "@cfs/core";
import type { InodeNumber, Span } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import type { Frame } from "@cfs/rpc";
import type { Basis, LateChange, ParkedChange } from "@cfs/vfs";
import { decodeClientMessage, encodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import { UnappliedWrites } from "../writes/unapplied-writes.ts";
import { fates } from "./kept-changes.ts";
import type { KeptChanges, KeptRecord } from "./kept-changes.ts";

export interface UnsettledCommand {
  readonly seq: number;
  /** Its place in the memory that outlives this process; null: it is not there. */
  readonly kept: KeptRecord | null;
  /** Only a command that grows replaces it, before it is sent. */
  frame: Frame;
  /** Of the inode that it names first: the server of that shard gets it. */
  readonly slot: number;
  /** It may read or change other shards. */
  readonly isCrossing: boolean;
  /** Of a crossing command that depends on no other shard than these. */
  readonly shards?: readonly number[] | undefined;
  /** It leaves when all commands up to this one are durable or parked. */
  readonly afterSeq?: number;
  /** The free space that it may take. */
  spaceBytes: number;
  /** Frees the memory of its payload. The command that replaces it takes this over. */
  release: (() => void) | null;
  /** What the mount saw when it made the command; null if an older release made it. */
  readonly basis: Basis | null;
  /** As in its kept record (kept-changes.ts). Only a plain command is sent. */
  fate: number;
  /** Its shard has it. It stays here behind an earlier command of another shard. */
  isDurable?: true;
  /** Each welcome repeats its rejection until it has settled. */
  isRejected?: true;
  /** Of a sampled command, until it is durable. */
  span?: Span;
}

interface DarkPort {
  has(place: number): boolean;
  parkedChangeOf(command: UnsettledCommand): ParkedChange;
}

export interface TracedFrame extends Frame {
  readonly span?: Span;
}

export function tracedFrame({ head, payload }: Frame, span: Span): TracedFrame {
  return { head: withTrace(head, span.context), payload, span };
}

export function commandFrame(seq: number, command: ClientCommand, payload: readonly Uint8Array[]): Frame {
  return { head: encodeClientMessage({ type: "command", seq, command }), payload };
}

export function commandIn({ head }: Frame): ClientCommand {
  return (decodeClientMessage(head) as ClientMessage & { readonly type: "command" }).command as ClientCommand;
}

export class UnsettledCommands {
  readonly #kept: KeptChanges | null;
  readonly #commands: Fifo<UnsettledCommand> = new Fifo();
  /** They come before `#commands`. */
  #parked: UnsettledCommand[] = [];
  /** The same for the vfs. Each change makes a new list. */
  parkedChanges: readonly ParkedChange[] = [];
  /** All commands up to this one are durable or parked. */
  passedSeq = 0;
  /**
   * While any is parked: the last record up to there. It tells the next process the last number.
   */
  #passedRecord: KeptRecord | null = null;
  #changes: UnappliedWrites = new UnappliedWrites();
  /** The late commands that are not redone yet, by rank. */
  readonly late: Fifo<LateChange> = new Fifo();
  /** The lowest rank that a late command has had. */
  #rank: number = fates.rankMax;
  /** Late commands exist, or the vfs has not yet finished with them. */
  hasLate = false;

  constructor(kept: KeptChanges | null) {
    this.#kept = kept;
  }

  get count(): number {
    return this.#parked.length + this.#commands.length;
  }

  get all(): UnsettledCommand[] {
    return [...this.#parked, ...this.#commands];
  }

  /** Those that a server may still need. */
  get plain(): UnsettledCommand[] {
    return this.all.filter(({ fate }) => fate === fates.plain);
  }

  add(unsettled: UnsettledCommand, command: ClientCommand): void {
    this.#commands.push(unsettled);
    this.#changes.add(unsettled.seq, command);
    const span = currentSpan()?.child(`session ${command.type}`, {}, true) ?? null;
    if (span !== null) unsettled.span = span;
  }

  /** Takes over what a killed mount has left. It reads nothing, so it needs no `change`. */
  inherit(left: readonly UnsettledCommand[]): void {
    for (const unsettled of left) this.#commands.push(unsettled);
    const late = left.filter(({ fate }) => fate > fates.replaced).toSorted((one, other) => one.fate - other.fate);
    this.#rank = late[0]?.fate ?? this.#rank;
    this.#prependLate(late);
  }

  /**
   * The session was suspended. The commands that are not applied may replace late ones, so they
   * come before all that are late already. The last one gets its rank first: a kill leaves no gap.
   */
  withdraw(isApplied: (command: UnsettledCommand) => boolean): void {
    const late = this.plain.filter((command) => !isApplied(command));
    for (const command of late.toReversed()) this.#setFate(command, --this.#rank);
    this.#prependLate(late);
  }

  #prependLate(late: readonly UnsettledCommand[]): void {
    this.late.unshift(late.map((unsettled) => this.#lateChangeOf(unsettled)));
    this.hasLate ||= late.length > 0;
  }

  #lateChangeOf(unsettled: UnsettledCommand): LateChange {
    const { frame, basis } = unsettled;
    return {
      command: commandIn(frame),
      basis,
      payload: frame.payload,
      release: unsettled.release ?? ((): void => undefined),
      done: (isPayloadTaken) => {
        this.late.shift();
        if (isPayloadTaken) unsettled.release = null;
        // If its replacement has found no room there, the next mount must redo it after a kill.
        if (this.#kept?.isComplete === false) unsettled.fate = fates.replaced;
        else this.#setFate(unsettled, fates.replaced);
      },
    };
  }

  #setFate(command: UnsettledCommand, fate: number): void {
    command.fate = fate;
    if (command.kept !== null) this.#kept?.setFate(command.kept, fate);
  }

  /** Returns the command, unless it has settled or was rejected before. */
  reject(seq: number): UnsettledCommand[] {
    for (const commands of [this.#parked, this.#commands])
      for (const command of commands)
        if (command.seq === seq && command.isRejected !== true) return [Object.assign(command, { isRejected: true })];
    return [];
  }

  /** The command has settled while others are parked. */
  hasPassed(seq: number): boolean {
    return this.#parked.length > 0 && seq <= this.passedSeq && this.#parked.every((parked) => parked.seq !== seq);
  }

  /** Whether any of them may change the bytes of the file. */
  change(ino: InodeNumber): boolean {
    return this.#changes.changes(ino);
  }

  /** Drops the durable commands at the front. Returns the number up to which all are durable. */
  settle(isDurable: (command: UnsettledCommand) => boolean, dark: DarkPort): number {
    const isSettled = (command: UnsettledCommand): boolean => (command.fate === fates.plain ? isDurable(command) : !this.hasLate);
    const isDark = ({ fate, slot }: UnsettledCommand): boolean => fate === fates.plain && dark.has(slot);
    const mayGoOn = this.#parked.length === 0 || this.#settleParked(isSettled, isDark);
    for (let first = this.#commands.first; mayGoOn && first !== undefined; first = this.#commands.first) {
      if (isSettled(first)) this.#free(first);
      else if (isDark(first)) this.#parked.push(first);
      else break;
      this.#commands.shift();
      this.passedSeq = first.seq;
      if (this.#parked.length > 0) this.#passedRecord = first.kept ?? this.#passedRecord;
    }
    this.#changes.applied(this.passedSeq);
    const [oldest] = this.#parked;
    if (oldest === undefined) return this.passedSeq;
    const added = this.#parked.slice(this.parkedChanges.length);
    if (added.length > 0) this.parkedChanges = [...this.parkedChanges, ...added.map((command) => dark.parkedChangeOf(command))];
    if (this.#kept?.isWorthCompacting === true) {
      const records = [...this.#parked, { kept: this.#passedRecord }, ...this.#commands].flatMap(({ kept }) => kept ?? []);
      this.#kept.compact([...new Set(records)]);
    }
    return oldest.seq - 1;
  }

  /** False while one of them is on its way to a shard that is back, or is late. */
  #settleParked(isSettled: (command: UnsettledCommand) => boolean, isDark: (command: UnsettledCommand) => boolean): boolean {
    if (this.#parked.every(isDark)) return true;
    const stays = this.#parked.map((command) => isDark(command) || !isSettled(command));
    for (const [at, command] of this.#parked.entries()) if (stays[at] === false) this.#free(command);
    this.#parked = this.#parked.filter((_, at) => stays[at] === true);
    this.parkedChanges = this.parkedChanges.filter((_, at) => stays[at] === true);
    if (this.#parked.length === 0) {
      this.#kept?.releaseSkipped(this.#passedRecord);
      this.#passedRecord = null;
    }
    return this.#parked.every(isDark);
  }

  #free({ kept, release, span }: UnsettledCommand): void {
    // Before its memory is used again.
    if (this.#parked.length === 0) this.#kept?.release(kept);
    else this.#kept?.skip(kept);
    release?.();
    span?.end();
  }

  /** None of them will ever be durable. */
  drop(): void {
    for (const { release, span } of [...this.#parked.splice(0), ...this.#commands.takeAll()]) {
      release?.();
      span?.end(new CfsError("STALE_HANDLE", "the session has ended"));
    }
    this.#changes = new UnappliedWrites();
    [this.parkedChanges, this.passedSeq, this.#passedRecord] = [[], 0, null];
    this.late.takeAll();
    this.hasLate = false;
  }
}
