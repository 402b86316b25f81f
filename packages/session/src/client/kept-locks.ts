/**
 * The lock table of a mount in the hand-over, as a log of its changes.
 *
 *     by position | owner (vfs: kept-handles.ts) | type | pid | begin, lower half | upper | end, lower half | upper |
 *
 * A long log gets all locks appended, and then loses its older records from the front.
 * Invariant: wherever a process ends in that, the log leads to the same table.
 */
import type { FileLock } from "@cfs/core";
import { decodeOwner, encodeOwner, keptHolders } from "@cfs/vfs";
import type { HandOver, Shelf } from "@cfs/vfs";

const types = ["unlock", "read", "write"] as const;
const lengthMin = 256;
const range = new BigUint64Array(2);
const halves = new Uint32Array(range.buffer);

export interface KeptLocksParts {
  readonly apply: (lock: FileLock, isUnlock: boolean) => void;
  readonly held: () => readonly FileLock[];
}

export class KeptLocks {
  readonly #shelf: Shelf;
  readonly #held: KeptLocksParts["held"];
  #first: number;
  #next: number;
  #lengthMax = lengthMin;

  /** Applies what a worker before has left, except for locks that were lost or being given up. */
  constructor(handOver: HandOver, { apply, held }: KeptLocksParts) {
    this.#shelf = handOver.shelf("locks");
    this.#held = held;
    const owners = new Set(keptHolders(handOver).flatMap(({ owner, state }) => (state === "lost" ? [] : encodeOwner(owner).join())));
    const records = this.#shelf.all();
    for (const { values } of records) {
      if (!owners.has(values.slice(0, 4).join())) continue;
      const [type = 0, pid = 0, ...rest] = values.slice(4);
      halves.set(rest);
      const [begin = 0n, end = 0n] = range;
      apply({ ...decodeOwner(values), type: types[type] === "write" ? "write" : "read", pid, begin, end }, types[type] === "unlock");
    }
    this.#first = records[0]?.key ?? 0;
    this.#next = this.#first + records.length;
    this.#shorten();
  }

  /** To be called when the table has the change. */
  add(lock: FileLock, isUnlock: boolean): void {
    this.#append(lock, isUnlock);
    if (this.#shelf.size > this.#lengthMax) this.#shorten();
  }

  #append(lock: FileLock, isUnlock: boolean): void {
    const values = encodeOwner(lock);
    range[0] = lock.begin;
    range[1] = lock.end;
    values.push(isUnlock ? 0 : types.indexOf(lock.type), lock.pid);
    for (let index = 0; index < halves.length; index++) values.push(halves[index] as number);
    this.#shelf.put(this.#next++, values);
  }

  #shorten(): void {
    const end = this.#next;
    for (const lock of this.#held()) this.#append(lock, false);
    while (this.#first < end) this.#shelf.delete(this.#first++);
    this.#lengthMax = lengthMin + 2 * this.#shelf.size;
  }
}
