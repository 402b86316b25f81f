/**
 * Reads of mounts wait while their data is only out of reach. A program gets EIO for lost data.
 *
 * A majority of the voters can serve with fewer nodes than a segment needs: three of six, in a
 * partition or while the cluster starts. The read fails when the grace time of those nodes is over.
 *
 * All drives of a machine can fail at once, as when their controller resets. The server ends then,
 * and mounts send their reads again to the next one. But a read can notice the failure first. So
 * its error is reported only after the log has stored an entry, which proves that this server goes
 * on.
 */
import { CfsError, pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { FileRange, FileReader } from "@cfs/session/server";

export interface PatientReaderParts {
  readonly reader: FileReader;
  /** A node does not answer and is expected back. */
  readonly isNodeAway: () => boolean;
  /** The end of a roster breaks the reads from the bucket. */
  readonly roster?: () => number;
  /** Resolves when the log has stored a new entry, in the shard of the inode. */
  readonly writeLog: (ino: InodeNumber) => Promise<unknown>;
  readonly isClosed: () => boolean;
  readonly clock: Clock;
}

const retryMs = 250;
/** Drives that fail for one reason do so within this time. */
const settleMs = 2_000;
/** After so long without a failure, the next one waits again for the drives to settle. */
const calmMs = 60_000;

export class PatientReader implements FileReader {
  readonly #parts: PatientReaderParts;
  #settledMs = 0;
  #failedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: PatientReaderParts) {
    this.#parts = parts;
  }

  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number, cut?: number): Promise<FileRange> {
    const { reader, isNodeAway, roster, isClosed, clock } = this.#parts;
    const wasAway = isNodeAway();
    const began = roster?.();
    return reader.read(ino, offsetBytes, lengthBytes, cut).catch(async (reason: unknown) => {
      const { code } = CfsError.from(reason);
      if (code === "STALE_HANDLE" || isClosed()) throw reason;
      if (!wasAway && !isNodeAway() && began === roster?.() && (await this.#isFinal(ino))) throw reason;
      await pause(clock, retryMs);
      return this.read(ino, offsetBytes, lengthBytes, cut);
    });
  }

  async #isFinal(ino: InodeNumber): Promise<boolean> {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs > this.#failedMs + calmMs) this.#settledMs = nowMs + settleMs;
    this.#failedMs = nowMs;
    if (nowMs < this.#settledMs) return false;
    return this.#parts.writeLog(ino).then(
      () => true,
      () => false,
    );
  }
}
