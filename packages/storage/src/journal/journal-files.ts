/**
 * The set of files: the one being written, the one made ready behind it, and the older ones; their
 * copies on the drives.
 *
 * Invariants: a file id is used once; a file takes frames only when its header is durable on every
 * copy it has then. A drive that failed holds no copy that counts. While two drives are healthy, a
 * file that is written has two copies, unless the plan has one: where a failure leaves fewer, a new
 * copy is made before anything more is acknowledged.
 */
import { assert, CfsError } from "@cfs/core";

import type { IoFile } from "../device/io.ts";
import { lacksSpace } from "../device/lack-of-space.ts";
import { copyFrames } from "./copy-frames.ts";
import type { DriveState, JournalDrive } from "./journal-drives.ts";
import { JournalDrives, unlessDropped } from "./journal-drives.ts";
import type { FileCopy } from "./journal-file.ts";
import { LogFile, withPages } from "./journal-file.ts";
import { blockBytes, encodeHeader, membersMax, roundUp } from "./journal-format.ts";
import type { JournalParts, JournalSettings } from "./journal-options.ts";
import { drivesInTurn, drivesToAdd } from "./journal-plan.ts";
import type { JournalPlan } from "./journal-plan.ts";
import { RecordSizes } from "./record-sizes.ts";

/**
 * The first file of a run where there are too few spares, and a file where drives are short of
 * space, as a part of a full one.
 */
const hastyShare = 4;
/** How long a drive without space is passed over, unless something is retired before. */
const fullMs = 1000;

export interface FilesListener {
  /** The file can take frames, or has enough copies again. */
  onReady(file: LogFile): void;
  /** A file that is to be made begins to wait for space. */
  onSpace(): void;
  whenWritten(file: LogFile): Promise<void>;
  /** No copy can be made or is left. */
  onBroken(reason: Error): void;
  /** `isAsked`: the owner of the log said so, for reasons of its own. */
  onDriveFailed(drive: JournalDrive, reason: Error, isAsked: boolean): void;
}

export class JournalFiles {
  readonly drives: JournalDrives;
  /** All files that hold records or may get some, by id, ascending. */
  readonly files: Map<number, LogFile> = new Map();
  /**
   * Copies found at the start that belong to no file that counts: to be let go when the new epoch
   * is durable.
   */
  readonly strays: Set<FileCopy> = new Set();
  readonly #parts: JournalParts;
  readonly #settings: JournalSettings;
  readonly #listener: FilesListener;
  /** Files whose copies are being made; each task ends before close. */
  readonly #tasks: Map<LogFile, Promise<void>> = new Map();
  /** Those among them that a drive was lost of since. */
  readonly #again: Set<LogFile> = new Set();
  readonly #spaceWaiters: Set<() => void> = new Set();
  /** Files that no drive had space for when it was tried last. */
  readonly #lacking: Set<LogFile> = new Set();
  readonly recordSizes: RecordSizes;
  plan: JournalPlan;
  #current: LogFile | null = null;
  #next: LogFile | null = null;
  #nextId = 1;
  #epoch = 1;
  #epochBaseIndex = 0;
  #isClosing = false;

  constructor(parts: JournalParts, settings: JournalSettings, listener: FilesListener) {
    this.#parts = parts;
    this.#settings = settings;
    this.plan = settings;
    this.#listener = listener;
    this.drives = new JournalDrives(parts.io, parts.random, { fileBytes: settings.fileBytes });
    this.recordSizes = new RecordSizes(parts.clock, () => this.#leaveUnfilled());
  }

  /** What the file gets may be acknowledged. */
  hasEnoughCopies({ copies }: LogFile): boolean {
    return copies.length >= Math.max(1, this.requiredCopies);
  }

  /** Only zeros tell a torn write from a damaged one, where no other copy can. */
  get #needsZeros(): boolean {
    return this.wantedCopies === 1;
  }

  /** Copies that something must have before it is acknowledged. */
  get requiredCopies(): number {
    return Math.min(2, this.plan.copyCount, this.drives.healthyCount);
  }

  /** Copies that a file should have. */
  get wantedCopies(): number {
    return Math.min(this.plan.copyCount, this.drives.healthyCount);
  }

  /** A file is to be made and no drive has space for it. */
  get lacksSpace(): boolean {
    return this.#lacking.size > 0;
  }

  /** What is appended behind the current file need not wait for the next one. */
  get isNextReady(): boolean {
    return this.#next !== null && !this.#tasks.has(this.#next) && this.hasEnoughCopies(this.#next);
  }

  get nextBytes(): number {
    return this.#next !== null && this.isNextReady ? this.#next.header.sizeBytes - blockBytes : 0;
  }

  get totalBytes(): number {
    return this.files.size * this.#settings.fileBytes;
  }

  /**
   * Files made from now on belong to `epoch`, which voids everything above `baseIndex` in older
   * ones.
   */
  beginEpoch(epoch: number, baseIndex: number, nextId: number): void {
    this.#epoch = epoch;
    this.#epochBaseIndex = baseIndex;
    this.#nextId = nextId;
  }

  /** A busy file takes no frames: its copies are being made. */
  isBusy(file: LogFile): boolean {
    return this.#tasks.has(file);
  }

  /**
   * The first file of a run. A start waits for it, so it is made of spares; where there are too
   * few, it is a small one that is not filled with zeros, and serves only until the next one is
   * ready.
   */
  rollInHaste(): LogFile {
    return this.#roll(this.#begin(this.hasSpares ? this.#settings.fileBytes : this.#hastyBytes));
  }

  get hasSpares(): boolean {
    return this.drives.states.filter((state) => state.isHealthy && state.spares.length > 0).length >= this.wantedCopies;
  }

  get #hastyBytes(): number {
    const { fileBytes, chunkBytes } = this.#settings;
    const leastBytes = roundUp(chunkBytes + blockBytes, blockBytes);
    return Math.min(fileBytes, Math.max(roundUp(fileBytes / hastyShare, blockBytes), leastBytes));
  }

  /** The size of a file for large records. Like any that is not full-sized, it gets no zeros. */
  get #unfilledBytes(): number {
    return Math.max(this.#hastyBytes, this.#settings.fileBytes - blockBytes);
  }

  #isUnfilled(file: LogFile | null): file is LogFile {
    return file?.header.sizeBytes === this.#unfilledBytes;
  }

  /** The writer leaves a file that is not full-sized when it hears that the next one is ready. */
  #leaveUnfilled(): void {
    if (this.#isUnfilled(this.#current) && this.#next !== null && this.isNextReady) this.#listener.onReady(this.#next);
  }

  /** The file that follows, which may still be in the making. The one after it is begun. */
  roll(): LogFile {
    return this.#roll(this.#next ?? this.#begin());
  }

  #roll(file: LogFile): LogFile {
    this.files.set(file.fileId, file);
    this.#current = file;
    this.#next = null;
    this.recordSizes.watch(file);
    this.#prepareNext();
    return file;
  }

  /**
   * One at a time: filling a file with zeros takes the drives' time from the one that is waited
   * for.
   */
  #prepareNext(): void {
    if (this.#next !== null || this.#current === null || this.#tasks.has(this.#current) || this.#isClosing) return;
    // Files that are used again keep their full size.
    this.#next = this.#begin(!this.#needsZeros || this.recordSizes.decideOnZeros() ? this.#settings.fileBytes : this.#unfilledBytes);
  }

  #begin(sizeBytes: number = this.#settings.fileBytes): LogFile {
    assert(this.#nextId < 2 ** 32, "file ids fit 32 bits");
    const file = new LogFile({
      fileId: this.#nextId++,
      epoch: this.#epoch,
      epochBaseIndex: this.#epochBaseIndex,
      nonce: this.#parts.random.bytes(new Uint8Array(8)),
      sizeBytes,
      generation: 1,
      isBlank: true,
      clusterId: this.#settings.clusterId,
      nodeId: this.#settings.nodeId,
      members: [],
    });
    this.ensure(file);
    return file;
  }

  /**
   * Gives the file as many copies as it should have; `onReady` follows. Asked for while that is
   * under way, it is looked at once more.
   */
  ensure(file: LogFile): void {
    if (this.#isClosing) return;
    if (this.#tasks.has(file)) {
      this.#again.add(file);
      return;
    }
    const made = this.#ensure(file).finally(() => this.#lacking.delete(file));
    const task = made.then(
      () => this.#taskDone(file),
      (reason: unknown) => {
        this.#tasks.delete(file);
        if (!this.#isClosing) this.#listener.onBroken(CfsError.from(reason));
      },
    );
    this.#tasks.set(file, task);
  }

  /** A drive has come. The file that is ready may need a copy there before it takes frames. */
  ensureNext(): void {
    if (this.#next !== null) this.ensure(this.#next);
  }

  lacksCopies(file: LogFile): boolean {
    return drivesToAdd(this.plan, file, this.drives.states).length > 0;
  }

  /** One step towards a next file that has the copies of the plan and no others. */
  async renewNext(): Promise<void> {
    const next = this.#next;
    if (next === null || this.#tasks.has(next) || this.#isClosing) return;
    if (next.copies.length <= this.wantedCopies) return this.lacksCopies(next) ? this.ensure(next) : undefined;
    this.#next = null;
    this.#prepareNext();
    await this.discard(next);
  }

  #taskDone(file: LogFile): void {
    this.#tasks.delete(file);
    if (this.#isClosing) return;
    if (this.#again.delete(file)) return this.ensure(file);
    // Large records stay in their file until it is full.
    const current = this.#current;
    this.#listener.onReady(this.recordSizes.areLarge && this.#isUnfilled(current) ? current : file);
    this.#prepareNext();
  }

  /** Resolves when what is under way for the file is done. */
  async settled(file: LogFile): Promise<void> {
    for (let task = this.#tasks.get(file); task !== undefined; task = this.#tasks.get(file)) await task;
  }

  async #ensure(file: LogFile): Promise<void> {
    while (this.lacksCopies(file) && !this.#isClosing) {
      if (file.copies.length === 0 && file.sentBytes > blockBytes) break;
      const states = this.#choose(file);
      if (states.length === 0 && this.hasEnoughCopies(file)) break;
      if (states.length === 0) {
        // A smaller file may fit; where not even that does, something must be given back first.
        if (file.copies.length > 0 || !this.#shrink(file)) await this.#waitForSpace(file);
        continue;
      }
      await this.#addCopies(file, states);
    }
    const isNamed =
      file.header.members.length === Math.min(membersMax, file.copies.length) &&
      file.header.members.every((id) => file.driveIds.includes(id));
    if (!isNamed && file.copies.length > 0 && !this.#isClosing) await this.rewriteHeaders(file);
    if (file.copies.length === 0 && !this.#isClosing)
      throw new CfsError("IO", `no copy of journal file ${file.fileId} is left on a healthy drive`);
  }

  /** Before the file has a copy: the size of a hasty one. False when it is that small already. */
  #shrink(file: LogFile): boolean {
    if (file.header.sizeBytes <= this.#hastyBytes) return false;
    file.header = { ...file.header, sizeBytes: this.#hastyBytes };
    for (const state of this.drives.states) state.fullUntilMs = 0;
    return true;
  }

  #choose(file: LogFile): DriveState[] {
    const inTurn = drivesInTurn(this.plan, file, this.drives.states, this.#parts.clock.monotonicMs());
    // The first file of a run is waited for: it goes where a spare is ready.
    if (this.#current === null || this.#current === file)
      inTurn.sort((a, b) => Math.min(1, b.spares.length) - Math.min(1, a.spares.length));
    return drivesToAdd(this.plan, file, inTurn);
  }

  async #waitForSpace(file: LogFile): Promise<void> {
    this.#lacking.add(file);
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        cancel();
        this.#spaceWaiters.delete(wake);
        resolve();
      };
      const cancel = this.#parts.clock.after(fullMs, wake);
      this.#spaceWaiters.add(wake);
      this.#listener.onSpace();
    });
  }

  async #addCopies(file: LogFile, states: readonly DriveState[]): Promise<void> {
    const members = [...file.driveIds, ...states.map((state) => state.drive.driveId)].slice(0, membersMax);
    const generation = file.copies.length === 0 ? file.header.generation : file.header.generation + 1;
    const isBlank = file.header.isBlank && (this.#needsZeros || states.every((state) => this.drives.givesBlank(state)));
    file.header = { ...file.header, members, generation, isBlank };
    const header = encodeHeader(file.header, this.#parts.crc32c);
    const made = await Promise.all(states.map((state) => unlessDropped(state, () => this.#addCopy(file, state, header))));
    if (made.includes(false) || generation > 1) file.header = { ...file.header, members: [] }; // Not what every copy says: written anew at the end.
  }

  async #addCopy(file: LogFile, state: DriveState, header: Uint8Array): Promise<boolean> {
    let copy: FileCopy | null = null;
    const hasFrames = file.sentBytes > blockBytes;
    const fill = (target: IoFile): Promise<void> => this.#listener.whenWritten(file).then(() => copyFrames(this.#parts, file, target));
    try {
      const { sizeBytes } = file.header;
      const hasZeros = sizeBytes === this.#settings.fileBytes && (this.#needsZeros || !this.recordSizes.areLarge);
      const shape = { sizeBytes, hasZeros, mustBeBlank: this.#needsZeros };
      copy = { state, ...(await this.drives.create(state, file.fileId, header, shape, hasFrames ? fill : null)) };
      // The new copy has taken the name of a stray, which must not be deleted by that name.
      for (const stray of this.strays) if (stray.path === copy.path && this.strays.delete(stray)) this.#abandon(stray);
      if (!state.isHealthy) throw new CfsError("IO", `${state.drive.path} is no longer in use`);
      file.copies.push(copy);
      return true;
    } catch (reason) {
      const isSourceLost = hasFrames && file.copies.length === 0;
      if (!isSourceLost) this.#writeFailed(state, CfsError.from(reason));
      if (copy !== null) this.#abandon(copy);
      return false;
    }
  }

  #writeFailed(state: DriveState, error: CfsError): void {
    if (lacksSpace(error)) {
      state.fullUntilMs = this.#parts.clock.monotonicMs() + fullMs;
      this.#parts.log.warn("a drive has no space for the journal", { drive: state.drive.path });
    } else if (state.isHealthy) {
      this.dropDrive(state, error);
    }
  }

  /**
   * Closes a copy of a drive that failed when its last request ended, which on a drive that hangs
   * may be never: nobody waits for it.
   */
  #abandon(copy: FileCopy): void {
    this.#parts.io.close(copy.file).then(
      () => undefined,
      (reason: unknown) =>
        this.#parts.log.warn("a journal file on a dropped drive did not close", { path: copy.path, reason: CfsError.from(reason).message }),
    );
  }

  /** Names the members that there are in every copy's header. */
  async rewriteHeaders(file: LogFile): Promise<void> {
    file.header = { ...file.header, members: file.driveIds.slice(0, membersMax), generation: file.header.generation + 1 };
    const header = encodeHeader(file.header, this.#parts.crc32c);
    await Promise.all([...file.copies].map((copy) => this.#insist(file, copy, header)));
  }

  /** Repeats the write while it lacks space, until the drive is dropped or the journal closes. */
  async #insist(file: LogFile, copy: FileCopy, header: Uint8Array): Promise<void> {
    while (!(await unlessDropped(copy.state, () => this.writeHeader(copy, header))) && copy.state.isHealthy && !this.#isClosing)
      await this.#waitForSpace(file);
  }

  /** False when it failed. A file system that copies on write may lack space even for this. */
  async writeHeader(copy: FileCopy, header: Uint8Array): Promise<boolean> {
    try {
      await withPages(this.#parts.io, blockBytes, (block) => {
        block.set(header);
        return this.#parts.io.write(copy.file, [block], 0);
      });
      return true;
    } catch (reason) {
      this.#writeFailed(copy.state, CfsError.from(reason));
      return false;
    }
  }

  /**
   * A drive whose files could not be listed or opened at the start: the log goes on without it, as
   * if it had failed later.
   */
  startFailed(drive: JournalDrive, reason: Error): void {
    for (const copy of [...this.strays]) {
      if (copy.state.drive !== drive) continue;
      this.strays.delete(copy);
      this.#abandon(copy);
    }
    const state = this.drives.states.find((one) => one.drive === drive);
    if (state === undefined) this.#listener.onDriveFailed(drive, reason, false);
    else this.dropDrive(state, reason);
  }

  /** The drive is not written to any more. */
  dropDrive(state: DriveState, reason: Error, isAsked: boolean = false): void {
    assert(state.isHealthy, "a drive is dropped once");
    state.isHealthy = false;
    for (const giveUp of [...state.onDropped]) giveUp();
    for (const file of [...this.files.values(), this.#next]) {
      const copy = file?.drop(state) ?? null;
      if (copy !== null) this.#abandon(copy);
    }
    this.#listener.onDriveFailed(state.drive, reason, isAsked);
    this.ensureNext();
    for (const file of this.#tasks.keys()) this.ensure(file);
    this.#wakeSpaceWaiters();
  }

  #wakeSpaceWaiters(): void {
    for (const wake of [...this.#spaceWaiters]) wake();
  }

  /** The file's content is no longer wanted, on any copy. */
  async discard(file: LogFile): Promise<void> {
    this.files.delete(file.fileId);
    await this.settled(file);
    const copies = file.copies.splice(0);
    await Promise.all(copies.map((copy) => this.#discardCopy(copy)));
    this.#wakeSpaceWaiters();
  }

  async #discardCopy(copy: FileCopy): Promise<void> {
    try {
      await this.#parts.io.close(copy.file);
      await this.drives.discard(copy.state, copy.path, copy.file.sizeBytes, !this.#needsZeros);
      copy.state.fullUntilMs = 0;
    } catch (reason) {
      if (copy.state.isHealthy) this.dropDrive(copy.state, CfsError.from(reason));
    }
  }

  async discardStrays(): Promise<void> {
    const strays = [...this.strays];
    this.strays.clear();
    await Promise.all(strays.map((copy) => this.#discardCopy(copy)));
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    this.recordSizes.watch(null);
    this.#wakeSpaceWaiters();
    while (this.#tasks.size > 0) await Promise.all(this.#tasks.values());
    const files = [...this.files.values(), ...(this.#next === null ? [] : [this.#next])];
    const copies = [...this.strays, ...files.flatMap((file) => file.copies)];
    const outcomes = await Promise.allSettled(copies.map((copy) => this.#parts.io.close(copy.file)));
    const failures = outcomes.flatMap((outcome) => (outcome.status === "rejected" ? [outcome.reason as unknown] : []));
    if (failures.length > 0) throw new AggregateError(failures, "journal files could not be closed");
  }
}
