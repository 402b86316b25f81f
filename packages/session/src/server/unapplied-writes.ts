/**
 * The ranges that a session has written and the log has not applied yet. A read of other bytes need
 * not wait for them.
 *
 * Invariant: any other command counts as a change of all bytes, except a new access time.
 */
import { Fifo } from "@cfs/core";
import { isAtimeUpdate } from "@cfs/namespace";
import type { ClientCommand, Write } from "@cfs/namespace";

export type ByteRange = Pick<Write, "ino" | "offsetBytes" | "lengthBytes">;

/** Each read looks at all of them. */
const writesMax = 1_024;

export class UnappliedWrites {
  readonly #writes: Fifo<{ readonly seq: number; readonly range: ByteRange }> = new Fifo();
  /** The last command whose range is not known. */
  #unknownSeq = 0;
  #appliedSeq = 0;

  add(seq: number, command: ClientCommand): void {
    if (command.type === "write" && this.#writes.length < writesMax) this.#writes.push({ seq, range: command });
    else if (!isAtimeUpdate(command)) this.#unknownSeq = seq;
  }

  /** All commands up to `seq` are applied. */
  applied(seq: number): void {
    this.#appliedSeq = seq;
    while (this.#writes.first !== undefined && this.#writes.first.seq <= seq) this.#writes.shift();
  }

  mayChange({ ino, offsetBytes, lengthBytes }: ByteRange): boolean {
    if (this.#unknownSeq > this.#appliedSeq) return true;
    for (const { range } of this.#writes)
      if (range.ino === ino && range.offsetBytes < offsetBytes + lengthBytes && offsetBytes < range.offsetBytes + range.lengthBytes)
        return true;
    return false;
  }
}
