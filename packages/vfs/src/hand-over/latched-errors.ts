/**
 * Errors of writes that were answered early: kept per inode, reported once per open handle, as Linux errseq does.
 *
 * Invariant: an error that nobody has seen is reported by the first sync or flush of every handle that was open when it happened,
 * and of the first handle opened after it if there was none. `syncAll` reports any error once.
 * Inodes with errors are bounded: the oldest are forgotten past `inodesMax`.
 */
import { CfsError } from "@cfs/core";
import type { ErrorCode, InodeNumber } from "@cfs/core";
import type { Shelf } from "./shelves.ts";

interface Latched {
  /** How many errors this inode had. */
  count: number;
  last: CfsError;
  isSeen: boolean;
}

const inodesMax = 10_000;
const lostWithWorker = new CfsError("IO", "the mount was restarted before it had stored the changes of a memory map");

export class LatchedErrors {
  readonly #byInode: Map<InodeNumber, Latched> = new Map();
  /** The newest write of each file that is answered and not made yet. */
  readonly #owed: Map<InodeNumber, Promise<void>> = new Map();
  #anywhere: CfsError | null = null;
  /** For work that must know of an error, and must not take it from a program. */
  newest: CfsError | null = null;
  /** By inode: | count | is seen |, and code and text as JSON. */
  readonly #shelf: Shelf | undefined;

  constructor(shelf?: Shelf) {
    this.#shelf = shelf;
    for (const { key, values, bytes } of shelf?.all() ?? []) {
      const last = new CfsError(...(JSON.parse(Buffer.from(bytes).toString()) as [ErrorCode, string]));
      this.#byInode.set(key as InodeNumber, { count: values[0] ?? 1, last, isSeen: values[1] === 1 });
      this.latchAnywhere(last);
    }
  }

  #set(ino: InodeNumber, latched: Latched): void {
    this.#byInode.set(ino, latched);
    this.#keep(ino);
  }

  #keep(ino: InodeNumber): void {
    const known = this.#byInode.get(ino);
    const kept = this.#owed.has(ino) ? { count: (known?.count ?? 0) + 1, isSeen: false, last: lostWithWorker } : known;
    if (kept === undefined) this.#shelf?.delete(ino);
    else this.#shelf?.put(ino, [kept.count, Number(kept.isSeen)], Buffer.from(JSON.stringify([kept.last.code, kept.last.text])));
  }

  /** For a write that is answered before it is made. If this worker dies, the next one reports it. */
  answerFor(ino: InodeNumber, written: Promise<void>): void {
    this.#owed.set(ino, written);
    this.#keep(ino);
    const end = (): void => {
      if (this.#owed.get(ino) === written) this.#owed.delete(ino);
      this.#keep(ino);
    };
    written.then(end, (reason: unknown) => {
      this.latch(ino, CfsError.from(reason));
      end();
    });
  }

  latch(ino: InodeNumber, error: CfsError): void {
    const known = this.#byInode.get(ino);
    this.#byInode.delete(ino);
    this.#set(ino, { count: (known?.count ?? 0) + 1, last: error, isSeen: false });
    if (this.#byInode.size > inodesMax) {
      for (const oldest of this.#byInode.keys()) {
        this.#byInode.delete(oldest);
        this.#shelf?.delete(oldest);
        break;
      }
    }
    this.latchAnywhere(error);
  }

  /** An error of the mount that belongs to no inode. */
  latchAnywhere(error: CfsError): void {
    this.#anywhere ??= error;
    this.newest = error;
  }

  /** It does not count as reported. */
  lastOf(ino: InodeNumber): CfsError | null {
    return this.#byInode.get(ino)?.last ?? null;
  }

  /** Where a new handle starts to look. */
  sample(ino: InodeNumber): number {
    const latched = this.#byInode.get(ino);
    if (latched === undefined) return 0;
    return latched.isSeen ? latched.count : latched.count - 1;
  }

  /** The error that a handle which has looked up to `seen` must report, with where it looks from then on. */
  take(ino: InodeNumber, seen: number): { readonly error: CfsError; readonly seen: number } | null {
    const latched = this.#byInode.get(ino);
    if (latched === undefined || latched.count <= seen) return null;
    this.#set(ino, { ...latched, isSeen: true });
    return { error: latched.last, seen: latched.count };
  }

  takeAnywhere(): CfsError | null {
    const error = this.#anywhere;
    this.#anywhere = null;
    return error;
  }
}
