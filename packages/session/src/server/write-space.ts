/**
 * Free space for the bytes that clients write: whether there is any, and what they have used.
 *
 * A mount that has heard of enough free space lets a program close its file before the writes have
 * arrived. The server owes the space for these, whatever others have taken since.
 * Invariant: an owed write is never rejected. It gets a part of the reserve, or it waits.
 */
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
/**
 * A mount that does not know yet that the drives are full joins writes with and without reserved
 * space. To reject such a write would break the promise of fallocate. So a session may take this
 * much of the reserve for the unreserved parts.
 */
const overdraftBytesMax = 4 << 20;
/** About five minutes, in which others have taken all that was freed. */
const waitsMax = 1_200;

export class WriteSpace {
  readonly #parts: WriteSpaceParts;
  readonly #marksWrites: () => boolean;
  /** Since the drives became full. */
  #overdraftBytes = 0;
  /** Writes that have taken their space in `whenTaken`. */
  readonly #taken = new WeakSet<Write>();
  #isClosed = false;

  /** `marksWrites`: the client says which of its writes may fail. */
  constructor(parts: WriteSpaceParts, marksWrites: () => boolean = () => false) {
    this.#parts = parts;
    this.#marksWrites = marksWrites;
  }

  isOwed(write: Write): boolean {
    return write.mayFail !== true && this.#marksWrites();
  }

  /** Writes may soon be rejected. */
  get isShort(): boolean {
    return this.#parts.space.availableBytes < shortBytes;
  }

  /**
   * Null if the writes fit. Otherwise it waits while garbage is being freed, or while owed writes
   * have no room at all. `tryTake` then gives the verdict.
   */
  whenTaken(writes: readonly Write[]): Promise<void> | null {
    return this.#parts.space.availableBytes > bytesOf(writes) ? null : this.#take(writes);
  }

  async #take(writes: readonly Write[]): Promise<void> {
    const { space } = this.#parts;
    const owedBytes = bytesOf(writes.filter((write) => this.isOwed(write)));
    for (let count = 0; !this.#trySpend(writes, false); count++) {
      const mayCome = count < waitsMax && !this.#isClosed && (await space.awaitSpace?.(1)) === true;
      if (this.#isClosed) return;
      if (!mayCome && (owedBytes === 0 || (await space.awaitReserve?.(owedBytes)) !== false)) return;
    }
    for (const write of writes) this.#taken.add(write);
  }

  /** The drives have not taken a write that must not fail. Resolves when it may try again. */
  afterRefusal(reason: CfsError): Promise<void> {
    return this.#parts.space.afterRefusal?.(reason) ?? Promise.reject(reason);
  }

  /** Nothing waits any longer. */
  close(): void {
    this.#isClosed = true;
  }

  /**
   * Counts the bytes of the writes as used. False, and nothing is counted, when one does not fit.
   */
  tryTake(writes: readonly Write[]): boolean {
    return this.#trySpend(writes, true);
  }

  #trySpend(writes: readonly Write[], mayBorrow: boolean): boolean {
    const { space } = this.#parts;
    if (writes.every((write) => this.#taken.has(write))) return true;
    const add = (sum: number, write: Write): number => (mayBorrow && this.isOwed(write) ? sum : sum + this.#overdraftOf(write));
    const overdraftBytes = space.availableBytes > 0 ? 0 : writes.reduce(add, this.#overdraftBytes);
    if (overdraftBytes > overdraftBytesMax) return false;
    this.#overdraftBytes = overdraftBytes;
    space.spend(bytesOf(writes));
    return true;
  }

  /** The bytes of a write that have no reserved space; infinite when none of them has. */
  #overdraftOf({ ino, offsetBytes, lengthBytes }: Write): number {
    const reservedBytes = promisedBytes(logOf(this.#parts.shards, ino).state, ino, offsetBytes, lengthBytes);
    return reservedBytes === 0 ? Number.POSITIVE_INFINITY : lengthBytes - reservedBytes;
  }
}

function bytesOf(writes: readonly Write[]): number {
  return writes.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}

export function fullError(): CfsError {
  return new CfsError("NO_SPACE", "the drives are full up to the reserve; delete files or add a drive");
}
