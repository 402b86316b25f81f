/** The bytes of a file as of one moment, while programs go on writing to it. */
import { CfsError, shardKeyOf } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { frozenStepBytes } from "@cfs/namespace";
import type { Errand } from "./errand.ts";

/** The server looks one read up in one turn, so a file of up to this size needs no copy. */
export const unfrozenBytesMax: number = 4 << 20;

/** One read. It is shorter at the end of the file. */
export async function readAtOnce(errand: Errand, ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
  const range = await errand.parts.node.parts.engine.reads.read(ino, offsetBytes, lengthBytes);
  const bytes = Buffer.concat(range.parts);
  range.release();
  return bytes;
}

export async function readFrozen(errand: Errand, copy: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(lengthBytes);
  for (let at = 0; at < lengthBytes;) {
    const range = await errand.parts.node.parts.engine.reads.read(copy, offsetBytes + at, Math.min(unfrozenBytesMax, lengthBytes - at));
    for (const part of range.parts) {
      bytes.set(part, at);
      at += part.length;
    }
    range.release();
    if (range.lengthBytes === 0) throw new CfsError("IO", `the frozen copy ${copy} ends too early`);
  }
  return bytes;
}

/**
 * The copy shares the extents of the file. Undefined if the file has a writer, is gone or is
 * backed.
 */
export async function withFrozen<Result>(
  errand: Errand,
  ino: InodeNumber,
  mayBeOpen: boolean,
  work: (copy: InodeNumber, sizeBytes: number) => Promise<Result>,
): Promise<Result | undefined> {
  const { changes, copies, writers } = errand.parts;
  const [copy] = (await changes.stock.inSlot(shardKeyOf(ino), 1)) as [InodeNumber];
  copies.add(copy);
  try {
    const isWhole = await writers.whileWhole(errand, ino, mayBeOpen, async () => {
      for (
        let offsetBytes = 0;
        offsetBytes === 0 || offsetBytes < (errand.state.inode(ino)?.sizeBytes ?? Infinity);
        offsetBytes += frozenStepBytes
      )
        if (!(await errand.take({ kind: "freeze", ino, copy, offsetBytes, time: errand.time }))) return false;
      return true;
    });
    const frozen = isWhole === true ? errand.state.inode(copy) : null;
    return frozen === null ? undefined : await work(copy, frozen.sizeBytes);
  } finally {
    // The next pass thaws it.
    copies.delete(copy);
  }
}
