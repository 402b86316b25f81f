/**
 * Small reads that arrive together share one batch for each drive. A batch costs a change of
 * threads and an open(2), which is several times as much as a read from the page cache.
 */
import { FileBatch } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import type { Drive } from "../drives/drive.ts";

/** The reads of a batch run one after the other, so more would keep a fast drive idle. */
const readsMax = 16;

interface Group {
  readonly batch: FileBatch;
  readonly results: Promise<Float64Array>;
}

export class SmallReads {
  readonly #groups = new Map<Drive, Group>();

  /** Resolves with the number of bytes, or -errno. */
  async read(drive: Drive, body: Body, offsetBytes: number, into: Uint8Array): Promise<number> {
    const { batch, results } = this.#groups.get(drive) ?? this.#begin(drive);
    const index = batch.read(drive.pathOf(body), offsetBytes, into);
    if (batch.resultCount === readsMax) this.#groups.delete(drive);
    return (await results)[index] as number;
  }

  /** The batch runs when the caller has returned to the event loop. */
  #begin(drive: Drive): Group {
    const batch = new FileBatch();
    const results = Promise.resolve().then(() => {
      if (this.#groups.get(drive)?.batch === batch) this.#groups.delete(drive);
      return batch.run();
    });
    this.#groups.set(drive, { batch, results });
    return { batch, results };
  }
}
