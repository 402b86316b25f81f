/**
 * CLONE between two files of `/` that cannot share data, because they lie in different shards.
 *
 * Before 0.4.0 all of them lay in the first shard, so programs rely on `cp --reflink=always` there.
 * The gateway copies the bytes for them. Unlike a clone, a copy that fails can be partly done.
 */
import { shardKeyOf, unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { rootFilesSlot, seekData, seekHole, shardOf } from "@cfs/namespace";
import type { Caller, Vfs } from "@cfs/vfs";
import { refusal } from "../status.ts";

interface OpenPlace {
  readonly handle: number;
  readonly offsetBytes: number;
}

const pieceBytesMax = 1 << 20;
const punchHole = 3;

/** Whether only the placement of new files of `/` keeps these two apart. */
export function areSplitRootFiles(files: readonly [InodeNumber, InodeNumber], shardCount: number): boolean {
  const moved = files.filter((ino) => shardOf(ino, shardCount) !== 0);
  return moved.length === 1 && moved.every((ino) => shardKeyOf(ino) === rootFilesSlot);
}

/** Holes stay holes, so a sparse image costs what it holds. */
export async function copyBytes(vfs: Vfs, from: OpenPlace, to: OpenPlace, lengthBytes: number, caller: Caller): Promise<void> {
  const shiftBytes = to.offsetBytes - from.offsetBytes;
  const endBytes = from.offsetBytes + lengthBytes;
  const options = { killSetId: caller.uid !== 0, fromPageCache: false, caller };
  const seek = async (at: number, whence: number): Promise<number> =>
    (await unless(["NO_DEVICE"], () => vfs.seek(from.handle, at, whence))) ?? endBytes;
  let at = from.offsetBytes;
  while (at < endBytes) {
    // The last byte is written even if it lies in a hole, because that gives the target its size.
    const dataAt = Math.min(await seek(at, seekData), endBytes - 1);
    if (dataAt > at) await vfs.allocate(to.handle, punchHole, at + shiftBytes, dataAt - at, caller);
    at = dataAt;
    const holeAt = Math.min(Math.max(await seek(at, seekHole), at + 1), endBytes);
    while (at < holeAt) {
      const piece = await vfs.read(from.handle, at, Math.min(pieceBytesMax, holeAt - at), undefined, caller);
      const bytes = Buffer.concat(piece.parts, piece.lengthBytes);
      piece.release();
      // The source has shrunk, so the range now lies beyond its end.
      if (bytes.length === 0) throw refusal("INVAL");
      at += await vfs.write(to.handle, at + shiftBytes, bytes, options);
    }
  }
}
