/**
 * The write-ahead log of one node: every entry (a head, and a payload that may be empty) gets the
 * next index and a place, goes to as many drives as there are copies at once, and is acknowledged
 * when all of them hold it (docs/internals/journal.md; format in journal-format.ts).
 *
 * It serves as the store of unpacked payloads too: `readPayload` reads by place, verified, from
 * memory or from any copy that is whole, and repairs the others. Files go when the state holds
 * their entries durably and nothing points at their payloads (`retire`).
 *
 * Life: `open` recovers; then `replay`, once; then `append` until `close`.
 */
import { assert, CfsError } from "@cfs/core";

import { openDurable } from "../device/io.ts";
import type { DriveState, JournalDrive } from "./journal-drives.ts";
import { logName } from "./journal-drives.ts";
import type { FileCounts, FileParts, LogFile, RecordBytes, WantedRecord } from "./journal-file.ts";
import { readCopy, readRun, repairCopy, withPages } from "./journal-file.ts";
import { payloadIn } from "./journal-format.ts";
import { readHeader } from "./journal-headers.ts";
import type { JournalFileInfo, JournalFolder, JournalSpace, JournalStatistics, RecordPlace } from "./journal-info.ts";
import type { JournalBorrower } from "./journal-loan.ts";
import type { JournalListener, JournalOptions, JournalParts, JournalSettings } from "./journal-options.ts";
import { settingsOf } from "./journal-options.ts";
import { isPreferred } from "./journal-plan.ts";
import type { JournalPlan } from "./journal-plan.ts";
import type { FileChain } from "./journal-recovery.ts";
import type { ReplayRecord } from "./journal-replay.ts";
import { replayChains } from "./journal-replay.ts";
import { startJournal } from "./journal-start.ts";
import { JournalTail } from "./journal-tail.ts";
import { JournalWriter } from "./journal-writer.ts";

export class Journal {
  readonly #parts: JournalParts;
  readonly #fileParts: FileParts;
  readonly #settings: JournalSettings;
  readonly #writer: JournalWriter;
  readonly #tail: JournalTail;
  readonly #counts: FileCounts = { repairedCount: 0, unrepairedCount: 0 };
  #cacheHitCount = 0;
  #driveReadCount = 0;
  /** What recovery found; let go with the first append. */
  #chains: readonly FileChain[] = [];
  #beginAtStart = 1;
  #copiesAtStart = 0;
  /** The first record that names the present begin. */
  #beginNamedIndex = 0;
  #isAppending = false;
  #closing: Promise<void> | null = null;

  private constructor(parts: JournalParts, settings: JournalSettings, listener: JournalListener) {
    this.#parts = parts;
    this.#fileParts = { io: parts.io, crc32c: parts.crc32c };
    this.#settings = settings;
    this.#tail = new JournalTail(parts.io.pool, { chunkBytes: settings.chunkBytes, cacheBytes: settings.cacheBytes });
    this.#writer = new JournalWriter(parts, settings, listener, this.#tail);
  }

  /**
   * Recovers what the drives hold, repairs copies that lack something of it, and makes a new file
   * ready. Throws CORRUPT when acknowledged entries are gone, NO_DEVICE when too many drives are
   * missing to know, with what to do.
   */
  static async open(
    parts: JournalParts,
    drives: readonly JournalDrive[],
    listener: JournalListener,
    options: JournalOptions,
  ): Promise<Journal> {
    assert(drives.length >= 1, "a journal has a drive");
    const journal = new Journal(parts, settingsOf(options), listener);
    try {
      await journal.#start(drives);
      return journal;
    } catch (reason) {
      await journal.close().catch((second: unknown) => {
        parts.log.warn("a journal that failed to open also failed to close", { reason: CfsError.from(second).message });
      });
      throw reason;
    }
  }

  async #start(drives: readonly JournalDrive[]): Promise<void> {
    const started = await startJournal(this.#parts, this.#writer.files, drives, this.#settings, this.#counts);
    this.#chains = started.chains;
    this.#beginAtStart = started.beginIndex;
    this.#copiesAtStart = started.copyCount;
    if (this.#settings.appliedIndex === null) this.#writer.beginIndex = started.beginIndex;
    this.#writer.files.beginEpoch(started.epoch, started.lastIndex, started.nextFileId);
    // What holds no entry that counts can go first: it becomes the new file, so that a start needs
    // no space.
    for (const file of started.empty) await this.#writer.files.discard(file);
    await this.#writer.begin(started.lastIndex);
    await this.#writer.files.discardStrays();
  }

  get lastIndex(): number {
    return this.#writer.lastIndex;
  }

  get durableIndex(): number {
    return this.#writer.durableIndex;
  }

  /**
   * The fewest copies that the newest records had when the journal opened. Damage on so many drives
   * can look like a torn write, so that the start has dropped acknowledged records.
   */
  get copiesAtStart(): number {
    return this.#copiesAtStart;
  }

  /** The first entry that a start needs, where the log keeps it. */
  get beginIndex(): number {
    return this.#writer.beginIndex;
  }

  /**
   * From the next record on the log says that nothing before `index` is needed. When that record is
   * durable, what lies before may be retired.
   */
  setBegin(index: number): void {
    assert(index >= this.#writer.beginIndex && index <= this.lastIndex + 1, "the begin of the log moves on, within the log");
    this.#writer.beginIndex = index;
    this.#beginNamedIndex = this.lastIndex + 1;
  }

  /**
   * Takes an entry and says its index and place at once; `onDurable` follows. Head and payload are
   * copied: both are the caller's again when this returns. Throws when the journal is broken, or
   * TOO_BIG above the chunk size.
   */
  append(head: Uint8Array, payload: readonly Uint8Array[]): RecordPlace {
    if (!this.#isAppending) {
      this.#isAppending = true;
      this.#chains = [];
    }
    return this.#writer.append(head, payload);
  }

  /** Sends what was appended now: for callers who have collected what belongs together. */
  flush(): void {
    this.#writer.flush();
  }

  /** Lets the borrower write at the end, until the next `append` or `recall`. False: not now. */
  lend(borrower: JournalBorrower): boolean {
    return this.#writer.lend(borrower);
  }

  recall(): void {
    this.#writer.recall();
  }

  get space(): JournalSpace {
    const { files, lacksSpace, leftBytes, current } = this.#writer;
    return { currentFileId: current.fileId, leftBytes, isNextReady: files.isNextReady, nextBytes: files.nextBytes, lacksSpace };
  }

  /** Whether whenRoom() would give null. */
  get hasRoom(): boolean {
    return this.#writer.hasRoom;
  }

  /**
   * Null when the caller may go on; otherwise a promise to wait for: too much is not durable yet,
   * memory is short, or the files are full.
   */
  whenRoom(): Promise<void> | null {
    return this.#writer.whenRoom();
  }

  /** The payload when it is in memory, else null; borrowed until the next append. */
  peekPayload(fileId: number, recordOffsetBytes: number): Uint8Array | null {
    const bytes = this.#tail.find(fileId, recordOffsetBytes);
    return bytes === null ? null : payloadIn(bytes);
  }

  /**
   * The payload of the record at this place, verified; given. `expectedBytes` is its likely size,
   * which saves a second read.
   */
  async readPayload(fileId: number, recordOffsetBytes: number, expectedBytes = 12_000): Promise<Uint8Array> {
    const cached = this.peekPayload(fileId, recordOffsetBytes);
    if (cached !== null) {
      this.#cacheHitCount++;
      return Buffer.from(cached);
    }
    const file = this.#writer.files.files.get(fileId);
    if (file === undefined) throw new CfsError("NOT_FOUND", `journal file ${fileId} is not here; offset ${recordOffsetBytes} was wanted`);
    file.readerCount++;
    try {
      this.#driveReadCount++;
      return (await this.#readRecord(file, recordOffsetBytes, expectedBytes)).payload;
    } finally {
      file.readerCount--;
    }
  }

  /**
   * Lends `use` the verified payloads of many records of one file, each for the time of the call.
   * They are wanted in ascending order, and come in any. Neighbours that are not in memory come
   * with one read, because the packer asks for thousands of small ones.
   */
  async readPayloads<Wanted extends WantedRecord>(
    fileId: number,
    wanted: readonly Wanted[],
    use: (record: Wanted, payload: Uint8Array) => void,
  ): Promise<void> {
    const file = this.#writer.files.files.get(fileId);
    if (file === undefined)
      throw new CfsError("NOT_FOUND", `journal file ${fileId} is not here; ${wanted.length} records of it were wanted`);
    let left: Wanted[] = [];
    for (const record of wanted) {
      const cached = this.peekPayload(fileId, record.offsetBytes);
      if (cached === null) left.push(record);
      else use(record, cached);
    }
    this.#cacheHitCount += wanted.length - left.length;
    if (left.length === 0) return;
    this.#driveReadCount++;
    file.readerCount++;
    try {
      const [copy] = file.copies;
      if (copy !== undefined)
        left = await withPages(this.#parts.io, this.#settings.chunkBytes, (pages) =>
          readRun(this.#fileParts, file, copy, left, pages, use),
        );
      // What this copy does not have whole is read from any, and repaired.
      for (const record of left) use(record, (await this.#readRecord(file, record.offsetBytes, record.payloadBytes)).payload);
    } finally {
      file.readerCount--;
    }
  }

  /** From the first copy that is whole; the ones that were not are repaired. */
  async #readRecord(file: LogFile, offsetBytes: number, expectedBytes: number): Promise<RecordBytes> {
    const bad: LogFile["copies"] = [];
    let unreadable: unknown = null;
    for (const copy of [...file.copies]) {
      const record = await readCopy(this.#fileParts, file, copy, offsetBytes, expectedBytes).catch((reason: unknown) => {
        unreadable = reason;
        return null;
      });
      if (record === null) {
        bad.push(copy);
        continue;
      }
      for (const wrong of bad) await this.#repair(file, wrong, record);
      return record;
    }
    const where = file.copies.map((copy) => copy.path).join(", ");
    throw new CfsError("CORRUPT", `journal file ${file.fileId} has no whole record at ${offsetBytes} in any copy (${where})`, {
      cause: unreadable,
    });
  }

  async #repair(file: LogFile, copy: LogFile["copies"][number], record: RecordBytes): Promise<void> {
    const { log } = this.#parts;
    try {
      await repairCopy(this.#fileParts, file, copy, record);
      this.#counts.repairedCount++;
      log.warn("repaired a damaged journal record", { path: copy.path, offsetBytes: record.info.offsetBytes });
    } catch (reason) {
      this.#counts.unrepairedCount++;
      log.error("a damaged journal record could not be repaired", {
        path: copy.path,
        offsetBytes: record.info.offsetBytes,
        reason: CfsError.from(reason).message,
      });
    }
  }

  /**
   * Visits the entries from `fromIndex` on, in order, before the first append. What `visit` gets is
   * borrowed until it settles.
   */
  async replay(fromIndex: number, visit: (record: ReplayRecord) => void | Promise<void>): Promise<void> {
    assert(!this.#isAppending, "the log is replayed before it goes on");
    assert(fromIndex >= this.#beginAtStart, "only what is not applied is replayed");
    const range = { fromIndex, lastIndex: this.lastIndex };
    await replayChains(this.#parts, this.#chains, range, (file, offset, span) => this.#readRecord(file, offset, span), visit);
  }

  /**
   * Lets go of the files whose entries are all at or below `upToIndex` (durable in the state) and
   * of which `isFileLive` says no to living payloads. Returns how many.
   */
  async retire(upToIndex: number, isFileLive: (fileId: number) => boolean): Promise<number> {
    const { files, current } = this.#writer;
    const isBeginDurable = upToIndex < this.beginIndex && this.#beginNamedIndex <= this.durableIndex;
    assert(this.#settings.appliedIndex !== null || isBeginDurable, "a journal file goes only when no start reads it");
    const old = [...files.files.values()].filter((file) => file !== current && file.lastIndex <= Math.min(upToIndex, this.durableIndex));
    const gone = old.filter((file) => file.readerCount === 0 && !isFileLive(file.fileId));
    for (const file of gone) await files.discard(file);
    if (gone.length > 0) this.#writer.offerRoom();
    return gone.length;
  }

  /**
   * Makes the copies that files lack since a drive failed or came back empty, one file after the
   * other; returns how many files got some. To be called after such an event; new files have theirs
   * anyway.
   */
  async protect(): Promise<number> {
    const { files } = this.#writer;
    let count = 0;
    for (const file of [...files.files.values()]) {
      const had = file.copies.length;
      if (had === 0 || !files.lacksCopies(file) || this.#closing !== null || this.#writer.broken !== null) continue;
      file.readerCount++;
      this.recall();
      files.ensure(file);
      await files.settled(file);
      file.readerCount--;
      if (file.copies.length > had) count++;
    }
    return count;
  }

  /**
   * Gives all files the copies of the plan. Old files keep their other copies until they retire. To
   * be repeated until it returns true: then new records go only where the plan says.
   */
  async place(plan: JournalPlan): Promise<boolean> {
    const { files } = this.#writer;
    if (this.#closing !== null || this.#writer.broken !== null) return false;
    if (plan !== files.plan) this.recall();
    files.plan = plan;
    const renewing = files.renewNext();
    const isReady = files.isNextReady;
    await renewing;
    await this.protect();
    if (!isReady || !files.isNextReady) return false;
    if (this.#writer.current.copies.length > files.wantedCopies) this.#writer.leaveFile();
    return [...files.files.values()].every((file) => file.copies.length === 0 || !files.lacksCopies(file));
  }

  /**
   * The drive gets copies of new files from now on, and of older ones by `protect`. Where it comes
   * back with the only copy of a file, that one is used: its records are verified when they are
   * read. All else that it brings along is older than what is here, and goes at the next start.
   */
  async addDrive(drive: JournalDrive): Promise<void> {
    const { files, drives } = this.#writer.files;
    const { state, fileIds } = await drives.add(drive);
    this.#writer.files.ensureNext();
    for (const fileId of fileIds) {
      const file = files.get(fileId);
      if (file === undefined || file.copies.length > 0) continue;
      const path = `${state.directory}/${logName(fileId)}`;
      const copy = { state, file: await this.#parts.io.open(path, openDurable), path };
      const header = await readHeader(this.#parts, copy.file).catch(() => null);
      if (header !== null && Buffer.compare(header.nonce, file.header.nonce) === 0 && file.copies.length === 0) file.copies.push(copy);
      else await this.#parts.io.close(copy.file);
    }
  }

  /**
   * The drive is not used any more, because it failed or leaves. False when the journal does not
   * know it or has dropped it before.
   */
  dropDrive(driveId: string, reason: CfsError): boolean {
    const state = this.#stateOf(driveId);
    if (state !== undefined) this.#writer.files.dropDrive(state, reason, true);
    return state !== undefined;
  }

  /**
   * What files that wait for their next use take on a drive: counted as free, given back by
   * `giveBackSpares`.
   */
  spareBytes(driveId: string): number {
    const { drives } = this.#writer.files;
    const state = this.#stateOf(driveId);
    return state === undefined ? 0 : drives.spareBytes(state);
  }

  /** The drive needs its space for something else. Returns the bytes that it has again. */
  async giveBackSpares(driveId: string): Promise<number> {
    const state = this.#stateOf(driveId);
    return state === undefined ? 0 : this.#writer.files.drives.giveBackSpares(state);
  }

  /** The healthy drives. `isHome`: the plan wants the journal there. */
  get folders(): JournalFolder[] {
    const { drives, plan } = this.#writer.files;
    return drives.states
      .filter(({ isHealthy }) => isHealthy)
      .map((state) => ({ ...state, driveId: state.drive.driveId, isHome: isPreferred(plan, state) }));
  }

  #stateOf(driveId: string): DriveState | undefined {
    return this.#writer.files.drives.states.find((one) => one.drive.driveId === driveId && one.isHealthy);
  }

  /** Of all files, one copy. */
  get totalBytes(): number {
    return this.#writer.files.totalBytes;
  }

  get fileCount(): number {
    return this.#writer.files.files.size;
  }

  /** Whether payloads of the file can be asked for. */
  hasFile(fileId: number): boolean {
    return this.#writer.files.files.has(fileId);
  }

  files(): JournalFileInfo[] {
    return [...this.#writer.files.files.values()].map((file) => ({
      fileId: file.fileId,
      firstIndex: file.firstIndex,
      lastIndex: file.lastIndex,
      sizeBytes: file.header.sizeBytes,
      usedBytes: file.endBytes,
      driveIds: file.driveIds,
    }));
  }

  get statistics(): JournalStatistics {
    const { lastIndex, durableIndex, pendingBytes, files, counts } = this.#writer;
    return {
      lastIndex,
      durableIndex,
      pendingBytes,
      cachedBytes: this.#tail.heldBytes,
      fileCount: files.files.size,
      totalBytes: files.totalBytes,
      ...counts,
      cacheHitCount: this.#cacheHitCount,
      driveReadCount: this.#driveReadCount,
      ...this.#counts,
    };
  }

  /** Waits for what was appended, unless the journal is broken. */
  close(): Promise<void> {
    this.#closing ??= this.#writer.close();
    return this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
