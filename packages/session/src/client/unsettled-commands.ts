/** Commands that the server has not reported as durable yet, in order, with their bytes. */
import { Fifo } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import type { Frame } from "@cfs/rpc";
import { encodeClientMessage } from "../format/session-format.ts";
import { UnappliedWrites } from "../unapplied-writes.ts";
import type { KeptChanges } from "./kept-changes.ts";

export interface UnsettledCommand {
  readonly seq: number;
  /** Its place in the memory that outlives this process; null: it is not there. */
  readonly kept: number | null;
  /** Only a write that grows replaces it, before it is sent. */
  frame: Frame;
  /** Of the inode that it names first: the server of that shard gets it. */
  readonly slot: number;
  /** It may read or change other shards. */
  readonly isCrossing: boolean;
  /** The free space that it may take. */
  spaceBytes: number;
  /** Frees the memory of its payload. */
  readonly release: (() => void) | null;
}

export function commandFrame(seq: number, command: ClientCommand, payload: readonly Uint8Array[]): Frame {
  return { head: encodeClientMessage({ type: "command", seq, command }), payload };
}

export class UnsettledCommands {
  readonly #kept: KeptChanges | null;
  readonly #commands: Fifo<UnsettledCommand> = new Fifo();
  #changes: UnappliedWrites = new UnappliedWrites();

  constructor(kept: KeptChanges | null) {
    this.#kept = kept;
  }

  get count(): number {
    return this.#commands.length;
  }

  get all(): Iterable<UnsettledCommand> {
    return this.#commands;
  }

  /** Only a replay, which reads nothing, leaves `command` out. */
  add(unsettled: UnsettledCommand, command?: ClientCommand): void {
    this.#commands.push(unsettled);
    if (command !== undefined) this.#changes.add(unsettled.seq, command);
  }

  /** Whether any of them may change the bytes of the file. */
  change(ino: InodeNumber): boolean {
    return this.#changes.changes(ino);
  }

  /** Drops the durable commands at the front. Returns the last of them, or 0. */
  settle(isDurable: (command: UnsettledCommand) => boolean): number {
    let seq = 0;
    for (let first = this.#commands.first; first !== undefined && isDurable(first); first = this.#commands.first) {
      // Before its memory is used again.
      this.#kept?.release(first.kept);
      first.release?.();
      this.#commands.shift();
      seq = first.seq;
    }
    if (seq > 0) this.#changes.applied(seq);
    return seq;
  }

  /** None of them will ever be durable. */
  drop(): void {
    for (const { release } of this.#commands.takeAll()) release?.();
    this.#changes = new UnappliedWrites();
  }
}
