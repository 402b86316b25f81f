/**
 * Fetches whole windows of a file before a sequential reader asks for them.
 *
 * A node spends more on waking up than on a request. A window brings it several requests in one
 * message, and each of them takes a whole fragment.
 *
 * Invariant: bytes are used only with the window whose plan has fetched them, and so only with that
 * version of the file (plan-cache.ts). A failure here is ignored: the read itself meets it again.
 */
import type { Clock } from "@cfs/core";
import { cutViews } from "@cfs/storage/reading";
import type { StoredRange } from "@cfs/storage/reading";
import type { FileVersion } from "@cfs/vfs";
import { windowBytes } from "./plan-cache.ts";
import type { PlanCache, PlanWindow } from "./plan-cache.ts";

export interface ReadAheadParts {
  readonly plans: Pick<PlanCache, "use">;
  /** All bytes of the window; null if the nodes cannot give them. Does not reject. */
  readonly fetch: (window: PlanWindow) => Promise<StoredRange | null>;
  readonly clock: Pick<Clock, "after">;
}

interface Fetched {
  readonly range: Promise<StoredRange | null>;
  readonly cancelExpiry: () => void;
  unreadBytes: number;
  /** The reads that borrow the bytes, and the read-ahead itself. */
  userCount: number;
}

/** Reads of one file that follow each other, without a change of the file between them. */
interface Sequence {
  readonly seq: number;
  readonly beginBytes: number;
  endBytes: number;
  readBytes: number;
  /** The read-ahead has begun up to here. */
  aheadBytes: number;
}

const sequencesMax = 16;
/** The requests of a kernel that reads ahead can overtake each other. */
const disorderBytes = 2 << 20;
/** Shorter sequences would not pay for the windows behind their end. */
const sequenceBytesMin = 16 << 20;
const stepBytes = 2 * windowBytes;
/** One reader uses four. */
const windowsMax = 5;
const lifeMs = 5_000;

export class ReadAhead {
  readonly #parts: ReadAheadParts;
  /** The oldest comes first. */
  readonly #sequences = new Map<FileVersion, Sequence>();
  readonly #windows = new Map<PlanWindow, Fetched>();
  /** Of windows that hold memory, also for reads that have not released it. */
  #heldCount = 0;

  constructor(parts: ReadAheadParts) {
    this.#parts = parts;
  }

  /** Notes a read. Returns null, or resolves with null, unless its bytes were fetched ahead. */
  read(window: PlanWindow, offsetBytes: number, lengthBytes: number): Promise<StoredRange | null> | null {
    this.#note(window.version, offsetBytes, lengthBytes);
    const fetched = this.#windows.get(window);
    if (fetched === undefined) return null;
    const skipBytes = offsetBytes - window.beginBytes;
    const isInside = skipBytes + lengthBytes <= windowBytes;
    if (isInside) fetched.userCount++;
    fetched.unreadBytes -= lengthBytes;
    if (fetched.unreadBytes <= 0) this.#drop(window);
    if (!isInside) return null;
    const release = (): void => this.#leave(fetched);
    return fetched.range.then((range) => {
      if (range === null) release();
      return range && { parts: cutViews(range.parts, skipBytes, lengthBytes), release };
    });
  }

  #note(version: FileVersion, offsetBytes: number, lengthBytes: number): void {
    const endBytes = offsetBytes + lengthBytes;
    const sequence = this.#sequences.get(version);
    if (sequence?.seq !== version.seq || Math.abs(offsetBytes - sequence.endBytes) > disorderBytes) {
      this.#sequences.set(version, { seq: version.seq, beginBytes: offsetBytes, endBytes, readBytes: lengthBytes, aheadBytes: 0 });
      if (this.#sequences.size > sequencesMax) this.#sequences.delete(this.#sequences.keys().next().value as FileVersion);
      return;
    }
    sequence.endBytes = Math.max(sequence.endBytes, endBytes);
    sequence.readBytes += lengthBytes;
    const nextBytes = (Math.floor(offsetBytes / windowBytes) + 1) * windowBytes;
    const isDense = 2 * sequence.readBytes > sequence.endBytes - sequence.beginBytes;
    if (sequence.readBytes < sequenceBytesMin || !isDense || sequence.aheadBytes > nextBytes) return;
    sequence.aheadBytes = nextBytes + stepBytes;
    for (let at = nextBytes; at < sequence.aheadBytes && this.#heldCount < windowsMax; at += windowBytes) this.#begin(version, at);
  }

  #begin(version: FileVersion, beginBytes: number): void {
    const { plans, fetch, clock } = this.#parts;
    const window = plans.use(version, beginBytes, windowBytes);
    if (this.#windows.has(window)) return;
    this.#heldCount++;
    const cancelExpiry = clock.after(lifeMs, () => this.#drop(window));
    this.#windows.set(window, { range: fetch(window), cancelExpiry, unreadBytes: windowBytes, userCount: 1 });
  }

  #drop(window: PlanWindow): void {
    const fetched = this.#windows.get(window) as Fetched;
    this.#windows.delete(window);
    fetched.cancelExpiry();
    this.#leave(fetched);
  }

  #leave(fetched: Fetched): void {
    if (--fetched.userCount > 0) return;
    const release = (range: StoredRange | null): void => {
      range?.release();
      this.#heldCount--;
    };
    fetched.range.then(release, () => release(null));
  }

  close(): void {
    for (const window of this.#windows.keys()) this.#drop(window);
  }
}
