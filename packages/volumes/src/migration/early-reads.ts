/**
 * What the target of a migration has read before it is the writer.
 *
 * A guest that has moved reads only after its source has stopped. A second guest reads while the
 * source writes, and its own writes would build on bytes that are gone. This tells them apart.
 */
import { hash } from "node:crypto";
import { allEnded } from "@cfs/core";
import type { Disk } from "../backend.ts";

interface EarlyRead {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly digest: string;
}

/** A hand-over reads all of it twice, while the first write waits. */
const countMax = 256;
const bytesMax = 16 << 20;
/** QEMU guesses format and geometry from this when it starts. XFS keeps changing it. */
const probeBytes = 512;

export class EarlyReads {
  readonly #reads = new Map<string, EarlyRead>();
  #count = 0;
  #bytes = 0;

  /** False if there is no room for one more read. */
  reserve(lengthBytes: number): boolean {
    this.#bytes += lengthBytes;
    return ++this.#count <= countMax && this.#bytes <= bytesMax;
  }

  /** The last read of a range counts: QEMU reads the tables of a format again after a move. */
  note(offsetBytes: number, bytes: Uint8Array): void {
    if (offsetBytes + bytes.length <= probeBytes) return;
    this.#reads.set(`${offsetBytes} ${bytes.length}`, { offsetBytes, lengthBytes: bytes.length, digest: hash("sha256", bytes) });
  }

  async areCurrent(disk: Disk): Promise<boolean> {
    let areCurrent = true;
    const compare = async ({ offsetBytes, lengthBytes, digest }: EarlyRead): Promise<void> => {
      const bytes = Buffer.allocUnsafeSlow(lengthBytes);
      await disk.read(offsetBytes, bytes);
      if (hash("sha256", bytes) !== digest) areCurrent = false;
    };
    await allEnded(Array.from(this.#reads.values(), compare));
    return areCurrent;
  }
}
