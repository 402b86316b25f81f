/**
 * Small direct READs that native code answers, on the thread of the event loop (crates/reads).
 *
 * A version is a number that stands for one content of one file. It is never used for another.
 */
export interface FuseReads {
  nowMs(): number;
  /** Reads of the handle may be answered from this version, until that time of `nowMs`. */
  permit(handle: number, ino: number, version: number, sizeBytes: number, untilMs: number): void;
  /** No read of the file is answered afterwards, also none that has begun. Null: of any file. */
  revoke(ino: number | null): void;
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
