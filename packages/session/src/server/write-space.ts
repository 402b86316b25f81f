/** Free space for the bytes that clients write: whether there is any, and what they have used. */
import { CfsError } from "@cfs/core";
import { promisedBytes } from "@cfs/namespace";
import type { Write } from "@cfs/namespace";
import type { ShardLog, ShardLogs, Space } from "./ports.ts";
import { logOf } from "./shard-logs.ts";

export interface WriteSpaceParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state">>;
  readonly space: Space;
}

const shortBytes = 64 << 20;

export class WriteSpace {
  readonly #parts: WriteSpaceParts;

  constructor(parts: WriteSpaceParts) {
    this.#parts = parts;
  }

  /**
   * Writes may soon be rejected. Each one needs its own answer then: space may be reserved for it.
   */
  get isShort(): boolean {
    return this.#parts.space.availableBytes < shortBytes;
  }

  /**
   * Counts the bytes of the writes as used. False, and nothing is counted, when one does not fit.
   */
  tryTake(writes: readonly Write[]): boolean {
    if (!writes.every((write) => this.#fits(write))) return false;
    this.#parts.space.spend(writes.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0));
    return true;
  }

  /** While there is any, or where space was set aside for the whole write. */
  #fits({ ino, offsetBytes, lengthBytes }: Write): boolean {
    const { space, shards } = this.#parts;
    return space.availableBytes > 0 || promisedBytes(logOf(shards, ino).state, ino, offsetBytes, lengthBytes) === lengthBytes;
  }
}

export function fullError(): CfsError {
  return new CfsError("NO_SPACE", "the drives are full up to the reserve; delete files or add a drive");
}
