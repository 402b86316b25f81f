/**
 * The files and ranges that a session has changed and the log has not applied yet. A read of other
 * files or other bytes need not wait for them. Both ends of a session keep this list.
 *
 * Invariant: a command that makes a file, or changes its attributes, counts as a change of all its
 * bytes. New names and access times change no bytes.
 */
import { ChurnMap, Fifo } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isAtimeUpdate } from "@cfs/namespace";
import type { ClientCommand, Write } from "@cfs/namespace";

export type ByteRange = Pick<Write, "ino" | "offsetBytes" | "lengthBytes">;

interface ChangedFile {
  readonly ino: InodeNumber;
  readonly writes: Fifo<{ readonly seq: number; readonly range: ByteRange }>;
  /** The last command whose range is not known. */
  unknownSeq: number;
  lastSeq: number;
}

/** Of one file. Each read of it looks at all of them. */
const writesMax = 1_024;

function fileOf(command: ClientCommand): InodeNumber | null {
  if (command.type === "unlink" || command.type === "rename" || command.type === "link" || isAtimeUpdate(command)) return null;
  return command.type === "copyRange" ? command.target : command.ino;
}

export class UnappliedWrites {
  readonly #files = new ChurnMap<InodeNumber, ChangedFile>();
  readonly #commands: Fifo<{ readonly seq: number; readonly file: ChangedFile }> = new Fifo();
  #appliedSeq = 0;

  add(seq: number, command: ClientCommand): void {
    const ino = fileOf(command);
    if (ino === null) return;
    let file = this.#files.get(ino);
    if (file === undefined) this.#files.set(ino, (file = { ino, writes: new Fifo(), unknownSeq: 0, lastSeq: 0 }));
    if (command.type === "write" && file.writes.length < writesMax) file.writes.push({ seq, range: command });
    else file.unknownSeq = seq;
    file.lastSeq = seq;
    this.#commands.push({ seq, file });
  }

  /** All commands up to `seq` are applied. */
  applied(seq: number): void {
    this.#appliedSeq = seq;
    for (let first = this.#commands.first; first !== undefined && first.seq <= seq; first = this.#commands.first) {
      const { file } = first;
      this.#commands.shift();
      if (file.writes.first?.seq === first.seq) file.writes.shift();
      if (file.lastSeq === first.seq) this.#files.delete(file.ino);
    }
  }

  changes(ino: InodeNumber): boolean {
    return this.#files.get(ino) !== undefined;
  }

  mayChange({ ino, offsetBytes, lengthBytes }: ByteRange): boolean {
    const file = this.#files.get(ino);
    if (file === undefined) return false;
    if (file.unknownSeq > this.#appliedSeq) return true;
    for (const { range } of file.writes)
      if (range.offsetBytes < offsetBytes + lengthBytes && offsetBytes < range.offsetBytes + range.lengthBytes) return true;
    return false;
  }
}
