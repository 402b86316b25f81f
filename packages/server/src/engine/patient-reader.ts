/**
 * Reads of mounts wait for nodes that are away.
 *
 * A majority of the voters can serve with fewer nodes than a segment needs: three of six, in a
 * partition or while the cluster starts. The data is not lost then, so a program must not get EIO.
 * The read fails when the grace time of those nodes is over.
 */
import { CfsError } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { FileRange, FileReader } from "@cfs/session/server";

export interface PatientReaderParts {
  readonly reader: FileReader;
  /** A node does not answer and is expected back. False when the engine is closed. */
  readonly isNodeAway: () => boolean;
  readonly clock: Clock;
}

const retryMs = 250;

export class PatientReader implements FileReader {
  readonly #parts: PatientReaderParts;

  constructor(parts: PatientReaderParts) {
    this.#parts = parts;
  }

  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<FileRange> {
    const { reader, isNodeAway, clock } = this.#parts;
    const wasAway = isNodeAway();
    return reader.read(ino, offsetBytes, lengthBytes).catch(async (reason: unknown) => {
      if (CfsError.from(reason).code === "STALE_HANDLE" || !(wasAway || isNodeAway())) throw reason;
      await new Promise<void>((resolve) => void clock.after(retryMs, resolve));
      return this.read(ino, offsetBytes, lengthBytes);
    });
  }
}
