/**
 * Fetches a file in stretches before a sequential reader asks for them.
 *
 * A reader gets twice what it reads during the shortest recent fetch, and a little more. So its
 * depth doubles until something else than the delay limits it, and no queue makes it grow further.
 * Source: Cardwell and others, "BBR: Congestion-Based Congestion Control" (2016).
 *
 * Invariant: bytes are used only with the version of the file for which they were asked
 * (plan-cache.ts). A failure here is ignored: the read itself meets it again.
 */
import { withinMemory } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { cutViews } from "@cfs/storage/reading";
import type { StoredRange } from "@cfs/storage/reading";
import type { FileVersion } from "@cfs/vfs";
import { windowBytes } from "./plan-cache.ts";

/** A stretch from which native code answers reads. */
export interface Loan {
  fill(parts: readonly Uint8Array[]): void;
  /** Resolves when nothing uses the parts any more. */
  end(): Promise<void>;
}

export interface ReadAheadParts {
  /** Asks for the plan of the window at this offset. */
  readonly plan: (version: FileVersion, offsetBytes: number) => void;
  /** Null if the nodes cannot give all bytes. Does not reject. */
  readonly fetch: (version: FileVersion, offsetBytes: number, lengthBytes: number) => Promise<StoredRange | null>;
  readonly lend: (version: FileVersion, offsetBytes: number, lengthBytes: number) => Loan | null;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
}

interface Stretch {
  readonly version: FileVersion;
  readonly seq: number;
  readonly beginBytes: number;
  readonly endBytes: number;
  readonly range: Promise<StoredRange | null>;
  readonly loan: Loan | null;
  readonly cancelExpiry: () => void;
  hasCome: boolean;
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
  /** Null until the read-ahead begins. */
  stream: Stream | null;
}

interface Stream {
  /** Stretches and plans were asked for up to here. */
  aheadBytes: number;
  plannedBytes: number;
  depthBytes: number;
  bytesPerMs: number;
  /** The start of the present measurement of the rate. */
  mark: { readonly atMs: number; readonly readBytes: number };
}

/** It lies in one window. */
export const stretchBytes: number = 4 << 20;
const sequencesMax = 64;
/** The requests of a kernel that reads ahead can overtake each other. */
const disorderBytes = 2 << 20;
/** A READ that native code gives back comes late, by as much as the kernel reads ahead. */
const lateBytes = 16 << 20;
/** Shorter sequences would not pay for the stretches behind their end. */
const sequenceBytesMin = 16 << 20;
/** A reader that begins at the start of a file mostly reads all of it. */
const firstBytesMin = 4 << 20;
/** For all readers together. It covers uneven delays. */
const baseBytes = 16 << 20;
const rateMsMin = 10;
/** After this time the depths shrink once, so that a fetch without a queue is measured. */
const delayLifeMs = 10_000;
const lifeMs = 5_000;

/** For all readers of this process. */
export function readAheadBytesMax(): number {
  return Math.max(40 << 20, withinMemory(256 << 20, 1 / 8));
}

export class ReadAhead {
  readonly #parts: ReadAheadParts;
  readonly #bytesMax: number;
  /** The oldest comes first. */
  readonly #sequences = new Map<FileVersion, Sequence>();
  /** By their offset. */
  readonly #files = new Map<FileVersion, Map<number, Stretch>>();
  /** Also of stretches that reads have not released. */
  #heldBytes = 0;
  /** The shortest fetch that began since then; 0 before the first. */
  #delay = { sinceMs: -Infinity, shortestMs: 0 };

  constructor(parts: ReadAheadParts, bytesMax: number) {
    this.#parts = parts;
    this.#bytesMax = bytesMax;
  }

  /** Notes a read. Returns null, or resolves with null, unless its bytes are fetched ahead. */
  read(version: FileVersion, offsetBytes: number, lengthBytes: number): Promise<StoredRange | null> | null {
    const endBytes = offsetBytes + lengthBytes;
    const stretches = this.#files.has(version) ? this.#stretchesIn(version, offsetBytes, endBytes) : [];
    const isCovered = stretches.reduce((sum, stretch) => sum + overlapOf(stretch, offsetBytes, endBytes), 0) === lengthBytes;
    const used = isCovered ? stretches : [];
    for (const stretch of used) stretch.userCount++;
    this.note(version, offsetBytes, lengthBytes);
    if (used.length === 0) return null;
    const release = (): void => used.forEach((stretch) => this.#leave(stretch));
    return Promise.all(used.map(({ range }) => range)).then((ranges) => {
      if (ranges.includes(null)) return (release(), null);
      const parts = ranges.flatMap((range) => range?.parts ?? []);
      return { parts: cutViews(parts, offsetBytes % stretchBytes, lengthBytes), release };
    });
  }

  /** Notes a read that somebody else answers. A negative length takes that back. */
  note(version: FileVersion, offsetBytes: number, lengthBytes: number): void {
    const endBytes = offsetBytes + Math.abs(lengthBytes);
    if (this.#files.has(version)) {
      for (const stretch of this.#stretchesIn(version, offsetBytes, endBytes)) {
        stretch.unreadBytes -= Math.sign(lengthBytes) * overlapOf(stretch, offsetBytes, endBytes);
        if (stretch.hasCome && stretch.unreadBytes <= 0) this.#drop(stretch);
      }
    }
    if (lengthBytes > 0) this.#follow(version, offsetBytes, lengthBytes);
  }

  #stretchesIn(version: FileVersion, offsetBytes: number, endBytes: number): Stretch[] {
    const [file, found] = [this.#files.get(version), [] as Stretch[]];
    for (let at = offsetBytes - (offsetBytes % stretchBytes); at < endBytes; at += stretchBytes) {
      const stretch = file?.get(at);
      if (stretch?.seq === version.seq) found.push(stretch);
    }
    return found;
  }

  #follow(version: FileVersion, offsetBytes: number, lengthBytes: number): void {
    const endBytes = offsetBytes + lengthBytes;
    const sequence = this.#sequences.get(version);
    if (sequence?.seq !== version.seq || !continues(sequence, offsetBytes)) {
      for (const stretch of this.#files.get(version)?.values() ?? []) if (stretch.seq !== version.seq) this.#drop(stretch);
      this.#sequences.set(version, { seq: version.seq, beginBytes: offsetBytes, endBytes, readBytes: lengthBytes, stream: null });
      if (this.#sequences.size > sequencesMax) this.#sequences.delete(this.#sequences.keys().next().value as FileVersion);
      return;
    }
    sequence.endBytes = Math.max(sequence.endBytes, endBytes);
    sequence.readBytes += lengthBytes;
    const { beginBytes, readBytes, stream } = sequence;
    if (readBytes < (beginBytes === 0 ? firstBytesMin : sequenceBytesMin) || 2 * readBytes <= sequence.endBytes - beginBytes) return;
    if (stream === null || stream.aheadBytes < sequence.endBytes + stream.depthBytes) this.#advance(version, sequence);
  }

  #advance(version: FileVersion, sequence: Sequence): void {
    const { endBytes, readBytes } = sequence;
    const nowMs = this.#parts.clock.monotonicMs();
    const stream = (sequence.stream ??= { aheadBytes: 0, plannedBytes: 0, depthBytes: 0, bytesPerMs: 0, mark: { atMs: nowMs, readBytes } });
    if (nowMs > this.#delay.sinceMs + delayLifeMs) this.#delay = { sinceMs: nowMs, shortestMs: 0 };
    const [delayMs, tookMs] = [this.#delay.shortestMs, nowMs - stream.mark.atMs];
    if (tookMs >= Math.max(delayMs, rateMsMin)) {
      const bytesPerMs = (readBytes - stream.mark.readBytes) / tookMs;
      stream.bytesPerMs = Math.max(bytesPerMs, (bytesPerMs + stream.bytesPerMs) / 2);
      stream.mark = { atMs: nowMs, readBytes };
    }
    const readerCount = this.#files.size + Number(!this.#files.has(version));
    const wantedBytes = baseBytes / readerCount + 2 * stream.bytesPerMs * delayMs;
    stream.depthBytes = Math.max(stretchBytes, Math.min(wantedBytes, 2 * readBytes, this.#bytesMax / readerCount));
    const sizeBytes = version.inode?.sizeBytes ?? Infinity;
    stream.aheadBytes = Math.max(stream.aheadBytes, Math.ceil(endBytes / stretchBytes) * stretchBytes);
    for (; stream.aheadBytes < Math.min(sizeBytes, endBytes + stream.depthBytes); stream.aheadBytes += stretchBytes) {
      if (this.#heldBytes + stretchBytes > this.#bytesMax) break;
      this.#begin(version, stream.aheadBytes, Math.min(sizeBytes, stream.aheadBytes + stretchBytes), nowMs);
    }
    // A plan takes a round trip of its own. Plans cost little, so they go on without the budget.
    const plansEndBytes = Math.min(sizeBytes, stream.aheadBytes + stream.depthBytes + windowBytes);
    stream.plannedBytes = Math.max(stream.plannedBytes, Math.ceil(stream.aheadBytes / windowBytes) * windowBytes);
    for (; stream.plannedBytes < plansEndBytes; stream.plannedBytes += windowBytes) this.#parts.plan(version, stream.plannedBytes);
  }

  #begin(version: FileVersion, beginBytes: number, endBytes: number, beganMs: number): void {
    const { fetch, lend, clock } = this.#parts;
    const file = this.#files.get(version) ?? new Map<number, Stretch>();
    if (file.has(beginBytes)) return;
    const unreadBytes = endBytes - beginBytes;
    const range = fetch(version, beginBytes, unreadBytes).then((fetched) => {
      const [delay, tookMs] = [this.#delay, clock.monotonicMs() - beganMs];
      if (fetched !== null && unreadBytes === stretchBytes && beganMs >= delay.sinceMs)
        delay.shortestMs = Math.min(delay.shortestMs || Infinity, tookMs);
      // Reads that go back to the event loop at this point keep the stretch.
      if (fetched !== null) stretch.loan?.fill(fetched.parts);
      stretch.hasCome = true;
      if (fetched === null || stretch.unreadBytes <= 0) this.#drop(stretch);
      return fetched;
    });
    const [loan, cancelExpiry] = [lend(version, beginBytes, unreadBytes), clock.after(lifeMs, () => this.#drop(stretch))];
    const { seq } = version;
    const stretch: Stretch = { version, seq, beginBytes, endBytes, range, loan, cancelExpiry, hasCome: false, unreadBytes, userCount: 1 };
    this.#files.set(version, file.set(beginBytes, stretch));
    this.#heldBytes += unreadBytes;
  }

  #drop(stretch: Stretch): void {
    const file = this.#files.get(stretch.version);
    if (file?.get(stretch.beginBytes) !== stretch) return;
    file.delete(stretch.beginBytes);
    if (file.size === 0) this.#files.delete(stretch.version);
    stretch.cancelExpiry();
    const leave = (): void => this.#leave(stretch);
    if (stretch.loan === null) leave();
    else stretch.loan.end().then(leave, leave);
  }

  #leave(stretch: Stretch): void {
    if (--stretch.userCount > 0) return;
    const release = (range: StoredRange | null): void => {
      range?.release();
      this.#heldBytes -= stretch.endBytes - stretch.beginBytes;
    };
    stretch.range.then(release, () => release(null));
  }

  /** Forgets all sequences and stretches. */
  clear(): void {
    this.#sequences.clear();
    for (const file of this.#files.values()) for (const stretch of file.values()) this.#drop(stretch);
  }
}

function continues({ endBytes, stream }: Sequence, offsetBytes: number): boolean {
  if (Math.abs(offsetBytes - endBytes) <= disorderBytes) return true;
  return stream !== null && offsetBytes > Math.max(0, endBytes - lateBytes) && offsetBytes < stream.aheadBytes;
}

function overlapOf(stretch: Stretch, offsetBytes: number, endBytes: number): number {
  return Math.max(0, Math.min(endBytes, stretch.endBytes) - Math.max(offsetBytes, stretch.beginBytes));
}
