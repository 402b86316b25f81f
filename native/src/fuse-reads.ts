/**
 * READs that native code answers (crates/reads): small direct ones, and those whose bytes are read
 * ahead. The tables belong to the thread of the event loop. Data threads write the large replies.
 *
 * A version is a number that stands for one content of one file. It is never used for another.
 */
export interface FuseReads {
  nowMs(): number;
  /**
   * Reads of the handle may be answered from this version, until that time of `nowMs`. With
   * `fillsPages` also those for the page cache, until the next invalidation of the file.
   */
  permit(handle: number, ino: number, version: number, sizeBytes: number, untilMs: number, fillsPages: boolean): void;
  /**
   * No read of the file is answered afterwards, also none that has begun. Null: of any file. It
   * waits for the threads that are writing such a reply.
   */
  revoke(ino: number | null): void;
  /** Reads of this range wait for `fill`. `DataThreads.lend` gives `threads` and `task`. */
  lend(threads: object, task: number, version: number, beginBytes: number, lengthBytes: number): void;
  /** The parts must stay alive and unchanged until the loan has ended. */
  fill(version: number, beginBytes: number, parts: readonly Uint8Array[]): void;
  /** The loan ends with its last reply. If it was not filled, its reads go to the event loop. */
  withdraw(version: number, beginBytes: number): void;
  /**
   * Version, offset and length of the reads that were taken for loans since the last call. One that
   * went to the event loop after all comes again with a negative length. Null: there was none.
   */
  takeProgress(): readonly number[] | null;
  /** A range of a version lies at `offsetBytes` in the payload of a fragment. */
  learn(
    version: number,
    beginBytes: number,
    lengthBytes: number,
    link: number,
    ticket: Uint8Array,
    offsetBytes: number,
    checksums: Uint8Array,
    lifeMs: number,
  ): void;
  /** Takes a "Blocks" stream, as `WireDriver.adopt` gives it. Nobody else may write to it. */
  openLink(link: number, wire: object, stream: number): void;
  /** Its reads go to the event loop. */
  closeLink(link: number): void;
  /** Gives late reads to the event loop. It must be repeated as long as it returns true. */
  sweep(patienceMs: number): boolean;
  /** Handle, bytes and milliseconds of each answer since the last call. */
  takeAnswered(): Float64Array;
}
