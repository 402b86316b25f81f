/**
 * Group commit: records that come while a turn of the event loop runs, or while writes are in flight, go out as one frame to every copy.
 *
 * Invariants: indexes are given in order, frames are submitted in order, and durability is told in order: a frame counts when every copy
 * that its file has holds it and these are enough. Up to `depth` frames are in flight, so after a crash frame n+1 may be there without frame n;
 * it was never acknowledged, and recovery voids it. A drive that fails, or lags `stallMs` behind another, is dropped; the frames in
 * flight go on with the copies that are left, and the next record goes to a new file on healthy drives.
 */
import { assert, CfsError, currentSpan, endWith } from "@cfs/core";

import { lacksSpace } from "../device/lack-of-space.ts";
import type { DriveState, JournalDrive } from "./journal-drives.ts";
import type { FileCopy, LogFile } from "./journal-file.ts";
import { JournalFiles } from "./journal-files.ts";
import { blockBytes, countFilled, encodeRecord, headBytesMax, recordSpanBytes, roundUp, sealFrame } from "./journal-format.ts";
import { beginFrame } from "./journal-frame.ts";
import type { Frame } from "./journal-frame.ts";
import type { RecordPlace, WriterCounts } from "./journal-info.ts";
import { JournalLoans } from "./journal-loan.ts";
import type { EndedLoan, JournalBorrower } from "./journal-loan.ts";
import type { JournalListener, JournalParts, JournalSettings } from "./journal-options.ts";
import type { JournalTail } from "./journal-tail.ts";

/** How long after a drive had no space a write is tried again. */
const fullMs = 500;

const loneIdOf = ({ copies }: LogFile): string | null => (copies.length === 1 ? (copies[0] as FileCopy).state.drive.driveId : null);

export class JournalWriter {
  readonly counts: WriterCounts = { appendCount: 0, nativeCount: 0, frameCount: 0, frameBytes: 0, stallCount: 0 };
  readonly files: JournalFiles;
  /** Goes into every record; 0 where the owner of the log keeps it. */
  beginIndex = 0;
  readonly #parts: JournalParts;
  readonly #settings: JournalSettings;
  readonly #listener: JournalListener;
  readonly #tail: JournalTail;
  readonly #loans: JournalLoans;
  readonly #flush: () => void;
  #current: LogFile | null = null;
  #mustRoll = false;
  /** As the listener knows it. */
  #loneId: string | null | undefined;
  #lastIndex = 0;
  #durableIndex = 0;
  #pendingBytes = 0;
  #frame: Frame | null = null;
  readonly #queue: Frame[] = [];
  readonly #flight: Frame[] = [];
  #isScheduled = false;
  #cancelTimer: (() => void) | null = null;
  #broken: CfsError | null = null;
  #isClosing = false;
  #roomWaiters: { promise: Promise<void>; resolve(): void; reject(reason: Error): void } | null = null;
  #onIdle: (() => void) | null = null;
  /** Writes that had no space; a call tries again at once. */
  readonly #fullWrites: Set<() => void> = new Set();
  readonly #writeWaiters: (() => void)[] = [];

  constructor(parts: JournalParts, settings: JournalSettings, listener: JournalListener, tail: JournalTail) {
    this.#parts = parts;
    this.#settings = settings;
    this.#listener = listener;
    this.#tail = tail;
    this.#loans = new JournalLoans(tail, parts.crc32c, () => this.recall());
    this.#flush = () => this.#turnEnded();
    this.files = new JournalFiles(parts, settings, {
      onReady: (file) => this.#fileReady(file),
      onSpace: () => this.#spaceChanged(),
      whenWritten: (file) => this.#whenWritten(file),
      onBroken: (reason) => this.#break(reason),
      onDriveFailed: (drive, reason, isAsked) => this.#driveFailed(drive, reason, isAsked),
    });
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get durableIndex(): number {
    return this.#durableIndex;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  get current(): LogFile {
    assert(this.#current !== null, "the log was begun");
    return this.#current;
  }

  get broken(): CfsError | null {
    return this.#broken;
  }

  /** The log goes on behind `lastIndex`, in a new file. */
  async begin(lastIndex: number): Promise<void> {
    assert(this.#pendingBytes === 0, "nothing is on its way where the log begins");
    this.#lastIndex = lastIndex;
    this.#durableIndex = lastIndex;
    this.#current = this.files.rollInHaste();
    this.#mustRoll = false;
    const { current } = this;
    await this.files.settled(current);
    if (this.#broken !== null) throw this.#broken;
  }

  /** A file that was begun in haste serves until the next one is ready. */
  #fileReady(file: LogFile): void {
    const current = this.#current;
    if (current !== null && file !== current && file.firstIndex === 0 && current.header.sizeBytes < this.#settings.fileBytes)
      this.#mustRoll = true;
    this.#settle();
    this.#listener.onSpace?.();
  }

  /** A new copy must not read a frame that is still on its way. */
  async #whenWritten(file: LogFile): Promise<void> {
    while (this.#flight.some((frame) => frame.file === file && frame.outstanding?.size !== 0))
      await new Promise<void>((resolve) => this.#writeWaiters.push(resolve));
  }

  leaveFile(): void {
    this.recall();
    this.#mustRoll = true;
  }

  #roll(): void {
    this.#current = this.files.roll();
    this.#mustRoll = false;
  }

  append(head: Uint8Array, payload: readonly Uint8Array[]): RecordPlace {
    if (this.#broken !== null) throw this.#broken;
    assert(!this.#isClosing, "nothing is appended after close");
    this.recall();
    let payloadBytes = 0;
    for (const view of payload) payloadBytes += view.length;
    const span = recordSpanBytes(head.length, payloadBytes);
    if (span > this.#settings.chunkBytes || head.length > headBytesMax) {
      throw new CfsError("TOO_BIG", `a journal record of ${span} bytes is above ${this.#settings.chunkBytes}`);
    }
    const frame = this.#frameFor(span);
    const index = this.#lastIndex + 1;
    const { file, chunk } = frame;
    const recordOffsetBytes = frame.offsetBytes + frame.sizeBytes;
    const record = { index, durableIndex: this.#durableIndex, beginIndex: this.beginIndex, offsetBytes: recordOffsetBytes, head, payload };
    encodeRecord(chunk.bytes, frame.chunkBegin + frame.sizeBytes, file.header, record, this.#parts.crc32c);
    frame.sizeBytes += span;
    frame.lastIndex = index;
    const waiting = currentSpan();
    if (waiting !== null) (frame.spans ??= new Set()).add(waiting);
    chunk.usedBytes += span;
    this.#pendingBytes += span;
    this.#lastIndex = index;
    if (file.firstIndex === 0) file.firstIndex = index;
    file.lastIndex = index;
    this.counts.appendCount++;
    if (!this.#settings.isFlushedByOwner) this.#schedule();
    return { index, fileId: file.fileId, recordOffsetBytes };
  }

  /** False: the journal has work, or is short of something. */
  lend(borrower: JournalBorrower): boolean {
    const { current, files } = this;
    if (this.#pendingBytes > 0 || this.#mustRoll || this.#isClosing || !this.hasRoom || this.lacksSpace) return false;
    if (files.isBusy(current) || !files.hasEnoughCopies(current)) return false;
    // The listener hears of a lone copy from a frame of this writer, which it can still refuse.
    if (current.copies.length === 1 && loneIdOf(current) !== this.#loneId) return false;
    return this.#loans.begin(borrower, current, this);
  }

  /** False: the listener has refused these copies. */
  #noteCopies(file: LogFile): boolean {
    const loneId = loneIdOf(file);
    try {
      if (loneId !== this.#loneId) this.#listener.onLoneCopy?.((this.#loneId = loneId));
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      this.#break(reason);
    }
    return this.#broken === null;
  }

  recall(): void {
    const loan = this.#loans.end();
    if (loan === null) return;
    const { news, records } = loan;
    this.counts.appendCount += news.lastIndex - this.#lastIndex;
    this.counts.nativeCount += records.length;
    this.counts.frameCount += news.writeMs.length;
    this.counts.frameBytes += news.durableBytes;
    this.#durableIndex += records.length;
    this.#lastIndex = news.lastIndex;
    for (const milliseconds of news.writeMs) this.#listener.onSynced?.(milliseconds);
    this.files.recordSizes.wake();
    if (news.flight.length > 0) this.#adoptFlight(loan);
    assert(this.#pendingBytes > 0 || this.#durableIndex === this.#lastIndex, "each lent record is durable or in flight");
    loan.borrower.onEnded(records, news);
  }

  /** A write that has failed is made again here, so its error takes the usual way. */
  #adoptFlight({ file, chunk, copies, news }: EndedLoan): void {
    const frame = beginFrame(file, chunk);
    frame.sizeBytes = news.writtenBytes - news.durableBytes;
    frame.lastIndex = news.lastIndex;
    chunk.usedBytes += frame.sizeBytes;
    file.endBytes += frame.sizeBytes;
    this.#pendingBytes += frame.sizeBytes;
    const views = this.#launch(frame);
    for (const copy of file.copies) {
      const writing = news.flight[copies.indexOf(copy)];
      assert(writing !== undefined, "a lent file gets no new copy");
      const rewrite = (): Promise<void> => this.#parts.io.write(copy.file, views, frame.offsetBytes);
      const written = writing.then((isWritten) => (isWritten ? undefined : rewrite()));
      this.#follow(written, frame, copy, views, null);
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#flush);
  }

  #turnEnded(): void {
    this.#isScheduled = false;
    this.#settle();
  }

  /** The open frame, where the record fits; otherwise a new one, in a new file where it must be. */
  #frameFor(span: number): Frame {
    const open = this.#frame;
    if (open !== null && !this.#mustRoll) {
      const end = open.sizeBytes + span;
      if (open.chunkBegin + end <= open.chunk.bytes.length && open.offsetBytes + end <= open.file.header.sizeBytes) return open;
    }
    if (open !== null) this.#seal(open);
    if (this.#mustRoll || this.current.endBytes + span > this.current.header.sizeBytes) this.#roll();
    const file = this.current;
    const chunk = this.#tail.room(file.fileId, file.endBytes, span);
    this.#frame = beginFrame(file, chunk);
    return this.#frame;
  }

  /** No record is added any more: the frame is filled up to a whole block. */
  #seal(frame: Frame): void {
    assert(frame === this.#frame && frame.sizeBytes > 0, "the open frame is sealed, with something in it");
    const padded = roundUp(frame.sizeBytes, blockBytes);
    const end = frame.chunkBegin + frame.sizeBytes;
    const { bytes } = frame.chunk;
    bytes.fill(0, end, frame.chunkBegin + padded);
    if (frame.file.header.isBlank)
      sealFrame(bytes, frame.chunkBegin, padded, countFilled(bytes, frame.chunkBegin, frame.chunkBegin + padded), this.#parts.crc32c);
    frame.chunk.usedBytes += padded - frame.sizeBytes;
    this.#pendingBytes += padded - frame.sizeBytes;
    frame.sizeBytes = padded;
    frame.file.endBytes += padded;
    this.#frame = null;
    this.#queue.push(frame);
  }

  #pump(): void {
    while (this.#flight.length < this.#settings.depth && this.#broken === null) {
      if (this.#queue.length === 0 && this.#frame !== null) this.#seal(this.#frame);
      const frame = this.#queue[0];
      if (frame === undefined || this.files.isBusy(frame.file)) return;
      if (!this.files.hasEnoughCopies(frame.file)) return this.files.ensure(frame.file);
      this.#queue.shift();
      const views = this.#launch(frame);
      for (const copy of [...frame.file.copies]) this.#write(frame, copy, views);
    }
  }

  /** Counts the frame as in flight to all copies, and returns its bytes. */
  #launch(frame: Frame): readonly Uint8Array[] {
    const { chunk, file } = frame;
    const view = new Uint8Array(chunk.taken.buffer, chunk.taken.byteOffset + frame.chunkBegin, frame.sizeBytes);
    frame.outstanding = new Set(file.copies);
    frame.submittedMs = this.#parts.clock.monotonicMs();
    chunk.writeCount += file.copies.length;
    file.sentBytes = frame.offsetBytes + frame.sizeBytes;
    this.#flight.push(frame);
    this.files.recordSizes.wake();
    this.counts.frameCount++;
    this.counts.frameBytes += frame.sizeBytes;
    this.#watch();
    return [view];
  }

  /** `again`: what this does once more, for it had no space before. */
  #write(frame: Frame, copy: FileCopy, views: readonly Uint8Array[], again: (() => void) | null = null): void {
    const writing = this.#parts.io.write(copy.file, views, frame.offsetBytes);
    if (frame.spans !== null)
      for (const span of frame.spans)
        endWith(span.child("journal write", { drive: copy.state.drive.path, bytes: frame.sizeBytes }), writing);
    this.#follow(writing, frame, copy, views, again);
  }

  #follow(writing: Promise<void>, frame: Frame, copy: FileCopy, views: readonly Uint8Array[], again: (() => void) | null): void {
    writing.then(
      () => {
        if (again !== null) this.#fullWrites.delete(again);
        this.#written(frame, copy, null);
      },
      (reason: unknown) => {
        if (again !== null) this.#fullWrites.delete(again);
        const error = CfsError.from(reason);
        if (lacksSpace(error) && copy.state.isHealthy && !this.#isClosing) this.#writeLater(frame, copy, views);
        else this.#written(frame, copy, error);
      },
    );
  }

  /** A file system that copies on write may lack space for what it has: the same bytes go to the same place when there is some. */
  #writeLater(frame: Frame, copy: FileCopy, views: readonly Uint8Array[]): void {
    if (this.#fullWrites.size === 0) this.#parts.log.warn("a drive has no space for what is written to the journal", { path: copy.path });
    const again = (): void => {
      cancel();
      this.#write(frame, copy, views, again);
    };
    const cancel = this.#parts.clock.after(fullMs, again);
    this.#fullWrites.add(again);
    this.#spaceChanged();
  }

  /** Something waits for space on a drive: a file that is to be made, or a write. */
  get lacksSpace(): boolean {
    return this.files.lacksSpace || this.#fullWrites.size > 0;
  }

  #spaceChanged(): void {
    if (this.#isClosing && this.#pendingBytes > 0 && this.lacksSpace)
      this.#break(new CfsError("NO_SPACE", "the journal was closed while no drive had space for what was appended"));
    this.#listener.onSpace?.();
  }

  /** Bytes that the current file takes before another is needed. */
  get leftBytes(): number {
    if (this.#mustRoll) return 0;
    const { current } = this;
    return current.header.sizeBytes - current.endBytes - (this.#frame === null ? 0 : roundUp(this.#frame.sizeBytes, blockBytes));
  }

  /** Sends what was appended now, as far as `depth` allows, instead of after this turn of the event loop. */
  flush(): void {
    this.#pump();
  }

  #written(frame: Frame, copy: FileCopy, error: CfsError | null): void {
    frame.chunk.writeCount--;
    const wasAwaited = frame.outstanding?.delete(copy) === true;
    if (error === null) frame.doneCount++;
    else if (copy.state.isHealthy) this.files.dropDrive(copy.state, error);
    if (wasAwaited || error !== null) this.#settle();
  }

  /** Tells what became durable, in order, and sends what waits. */
  #settle(): void {
    while (this.#writeWaiters.length > 0) this.#writeWaiters.pop()?.();
    let isDone = false;
    for (let frame = this.#flight[0]; frame !== undefined && this.#isDurable(frame); frame = this.#flight[0]) {
      if (!this.#noteCopies(frame.file)) return;
      this.#flight.shift();
      this.#listener.onSynced?.(this.#parts.clock.monotonicMs() - frame.submittedMs);
      frame.chunk.pinCount--;
      this.#pendingBytes -= frame.sizeBytes;
      assert(frame.lastIndex >= this.#durableIndex, "frames become durable in their order");
      this.#durableIndex = frame.lastIndex;
      isDone = true;
    }
    assert(this.#durableIndex <= this.#lastIndex, "only appended records are reported as durable");
    if (isDone) this.#listener.onDurable(this.#durableIndex);
    this.#pump();
    if (isDone) this.#afterDurable();
  }

  #isDurable(frame: Frame): boolean {
    if (this.#broken !== null || frame.outstanding === null || frame.outstanding.size > 0) return false;
    const { file } = frame;
    if (this.files.isBusy(file)) return false;
    if (this.files.hasEnoughCopies(file)) return true;
    // Its copies are made from one that holds every frame in flight: the others of this file must have arrived there first.
    if (this.#flight.every((other) => other.file !== file || other.outstanding?.size === 0)) this.files.ensure(file);
    return false;
  }

  #afterDurable(): void {
    if (this.#tail.heldBytes > this.#settings.cacheBytes) this.#tail.trim();
    this.offerRoom();
    if (this.#pendingBytes === 0) this.#onIdle?.();
  }

  #driveFailed(drive: JournalDrive, reason: Error, isAsked: boolean): void {
    this.leaveFile();
    for (const frame of this.#flight) {
      for (const copy of frame.outstanding ?? []) if (!copy.state.isHealthy) frame.outstanding?.delete(copy);
    }
    this.#parts.log[isAsked ? "info" : "error"]("the journal no longer uses a drive", { drive: drive.path, reason: reason.message });
    this.#listener.onDriveFailed(drive, reason);
    const written = new Set([...this.#flight.map((frame) => frame.file), ...(this.#current === null ? [] : [this.#current])]);
    const lost = [...written].find((file) => file.copies.length === 0 && file.sentBytes > blockBytes && !this.files.isBusy(file));
    if (lost !== undefined) {
      this.#break(new CfsError("IO", `no copy of journal file ${lost.fileId} is left on a healthy drive`, { cause: reason }));
    } else if (this.files.drives.healthyCount === 0) {
      this.#break(new CfsError("IO", "no healthy drive is left for the journal", { cause: reason }));
    }
    this.#schedule();
  }

  /** One timer at most, and none while nothing is in flight for long: it is not cancelled when a write ends. */
  #watch(): void {
    if (this.#cancelTimer !== null) return;
    const head = this.#flight[0] as Frame;
    const age = this.#parts.clock.monotonicMs() - head.submittedMs;
    this.#cancelTimer = this.#parts.clock.after(Math.max(1, this.#settings.stallMs - age), () => {
      this.#cancelTimer = null;
      this.#dropLaggards();
      if (this.#flight.length > 0 && this.#broken === null) this.#watch();
    });
  }

  #dropLaggards(): void {
    const now = this.#parts.clock.monotonicMs();
    const late = new Set<DriveState>();
    for (const frame of this.#flight) {
      if (now - frame.submittedMs < this.#settings.stallMs) continue;
      if (frame.doneCount === 0 && (frame.outstanding?.size ?? 0) >= frame.file.copies.length) continue;
      for (const copy of frame.outstanding ?? []) late.add(copy.state);
    }
    for (const state of late) {
      if (!state.isHealthy) continue;
      this.counts.stallCount++;
      this.files.dropDrive(
        state,
        new CfsError(
          "TIMED_OUT",
          `a journal write to ${state.drive.path} has taken more than ${this.#settings.stallMs} ms longer than on other drives`,
        ),
      );
    }
    if (late.size > 0) this.#settle();
  }

  #break(reason: Error): void {
    if (this.#broken !== null) return;
    this.recall();
    this.#broken = CfsError.from(reason);
    this.#parts.log.error("the journal cannot continue", { reason: reason.message });
    this.#roomWaiters?.reject(this.#broken);
    this.#roomWaiters = null;
    this.#onIdle?.();
    this.#listener.onBroken(this.#broken);
  }

  /** Null when there is room; else resolves when there is. Rejects when the journal breaks or closes. */
  whenRoom(): Promise<void> | null {
    if (this.hasRoom) return null;
    if (this.#broken !== null) return Promise.reject(this.#broken);
    if (this.#roomWaiters === null) {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      promise.catch(() => undefined); // Each waiter hears it; without one it is no news.
      this.#roomWaiters = { promise, resolve, reject };
    }
    return this.#roomWaiters.promise;
  }

  get hasRoom(): boolean {
    if (this.#broken !== null || this.#pendingBytes >= this.#settings.pendingBytesMax) return false;
    return this.files.totalBytes <= this.#settings.totalBytesMax && this.#tail.hasRoom();
  }

  /** To be called when something was given back. */
  offerRoom(): void {
    if (this.#roomWaiters === null || !this.hasRoom) return;
    this.#roomWaiters.resolve();
    this.#roomWaiters = null;
  }

  /** Waits until what was appended is durable, or the journal is broken; then nothing is appended any more. */
  async close(): Promise<void> {
    this.recall();
    this.#isClosing = true;
    for (const again of this.#fullWrites) again();
    this.#pump();
    this.#spaceChanged();
    if (this.#pendingBytes > 0 && this.#broken === null) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#roomWaiters?.reject(new CfsError("BAD_HANDLE", "the journal is closed"));
    this.#roomWaiters = null;
    await this.files.close();
    this.#tail.close();
  }
}
