/**
 * The write-ahead log that all Raft groups of a node share, on the mirrored files of the journal
 * (the GroupLog port of replication).
 *
 * An append is one or a few records of the journal, sent at once; what the groups show changes when
 * they are durable on every copy. Appends overlap, except that what replaces entries of a group
 * waits for what the group has on its way. Appends keep their order. One that cannot go on (its
 * group is busy, memory is short, the drives are full) waits, and the later ones wait behind it;
 * only what lets old files go overtakes them, and has a reserve at the end of each file. A failure
 * leaves the log broken: opening it reads what is there.
 *
 * A start reads the log from the record that the log names as its begin. `reclaim` moves that on
 * (relocation.ts) and lets files go.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { LentGroup, NativeAppends } from "@cfs/native";
import { Journal, type JournalDrive, type JournalFileInfo, type JournalPlan } from "@cfs/storage";
import { Backlogs } from "../backlog/backlogs.ts";
import { GroupEntries } from "../group-entries.ts";
import { noUpdate } from "../group-log.ts";
import type { GroupId, GroupLog, GroupLogRoom, GroupUpdate, LoanListener, PayloadReader, PayloadUse } from "../group-log.ts";
import { recordOverheadBytes } from "../group-record-format.ts";
import { adoptRecords } from "./adopt-records.ts";
import { partsOf } from "./append-parts.ts";
import { reserveBytes } from "./group-log-options.ts";
import type { FileLogStatistics, GroupLogListener, GroupLogOptions, GroupLogParts } from "./group-log-options.ts";
import { GroupsUnderWay } from "./groups-under-way.ts";
import { isOfTerm, PayloadFiles, payloadNotHere } from "./payload-files.ts";
import { readPayloads } from "./read-payloads.ts";
import { appendBytesMax, isNews, RecordSink } from "./record-sink.ts";
import type { Append } from "./record-sink.ts";
import { Reclaimer } from "./reclaimer.ts";
import { replayGroups } from "./replay-groups.ts";

const notYet = Number.MAX_SAFE_INTEGER;

export class FileGroupLog implements GroupLog {
  readonly groups: Map<GroupId, GroupEntries> = new Map();
  backlogs!: Backlogs;
  readonly #logger: Logger;
  readonly #fileBytes: number;
  readonly #reclaimBytes: number;
  readonly #totalBytesMax: number;
  #journal!: Journal;
  #sink!: RecordSink;
  readonly #payloads: PayloadFiles = new PayloadFiles(this.groups);
  /** In order: those that were given to the journal, and those that wait. */
  readonly #flight: Append[] = [];
  readonly #waiting: Append[] = [];
  readonly #busy: GroupsUnderWay = new GroupsUnderWay();
  readonly #durableWaiters: { readonly index: number; readonly resolve: () => void; readonly reject: (reason: CfsError) => void }[] = [];
  #roomWaiter: PromiseWithResolvers<void> | null = null;
  /** Called when something became durable and before anybody hears it. */
  #relocate: (() => void) | null = null;
  /** While closing: something became durable, space changed, or the log broke. */
  #onStep: (() => void) | null = null;
  /** The driver gives the same one with each append, so its listener stays. */
  #lastSignal: AbortSignal | null = null;
  #isPumping = false;
  #isWatchingRoom = false;
  #broken: CfsError | null = null;
  #closing: Promise<void> | null = null;
  #reclaiming: Promise<void> | null = null;
  #reclaimer!: Reclaimer;

  private constructor(parts: GroupLogParts, options: GroupLogOptions) {
    this.#logger = parts.logger;
    this.#fileBytes = options.fileBytes ?? 64 << 20;
    this.#reclaimBytes = options.reclaimBytes ?? 4 * this.#fileBytes;
    this.#totalBytesMax = options.totalBytesMax ?? 4 * 2 ** 30;
  }

  /**
   * Reads the log from its begin. CORRUPT when anything that was acknowledged is missing or
   * damaged, with the place.
   */
  static async open(parts: GroupLogParts, options: GroupLogOptions, listener: GroupLogListener = {}): Promise<FileGroupLog> {
    const log = new FileGroupLog(parts, options);
    const { drives, reclaimBytes: _reclaim, totalBytesMax: _total, ...rest } = options;
    log.#journal = await Journal.open(
      { ...parts, log: parts.logger },
      drives,
      {
        onDurable: (index) => log.#durable(index),
        onSynced: (milliseconds) => listener.onSynced?.(milliseconds),
        onLoneCopy: (driveId) => listener.onLoneCopy?.(driveId),
        onDriveFailed: (drive, error) => listener.onDriveFailed?.(drive, CfsError.from(error)),
        onSpace: () => log.#spaceChanged(),
        onBroken: (error) => log.#break(CfsError.from(error)),
      },
      { ...rest, appliedIndex: null, isFlushedByOwner: true, totalBytesMax: Number.MAX_SAFE_INTEGER },
    );
    try {
      log.#sink = new RecordSink(log.#journal, options.chunkBytes ?? 1 << 20);
      await replayGroups(log.#journal, log.groups, log.#payloads);
      log.backlogs = new Backlogs({ ...parts, folders: () => log.#journal.folders }, options, log.groups);
      log.#reclaimer = log.#makeReclaimer();
      return log;
    } catch (reason) {
      await log.#journal.close();
      throw reason;
    }
  }

  get broken(): CfsError | null {
    return this.#broken;
  }

  get fileCount(): number {
    return this.#journal.fileCount;
  }

  get dataBytesMax(): number {
    return this.#sink.dataBytesMax;
  }

  get totalBytes(): number {
    return this.#journal.totalBytes;
  }

  /** Counts the durable records of all groups. No crash lowers it. */
  get durableIndex(): number {
    return this.#journal.durableIndex;
  }

  /** See `Journal.copiesAtStart`. */
  get copiesAtStart(): number {
    return this.#journal.copiesAtStart;
  }

  get room(): GroupLogRoom {
    if (!this.#journal.space.lacksSpace) return "enough";
    return this.#waiting.length > 0 || this.#flight.length > 0 ? "none" : "low";
  }

  get isFull(): boolean {
    return this.totalBytes > this.#totalBytesMax || this.#journal.space.lacksSpace;
  }

  whenRoom(): Promise<void> | null {
    if (this.#broken !== null) return Promise.reject(this.#broken);
    if (!this.isFull && this.#journal.hasRoom) return null;
    this.#roomWaiter ??= Promise.withResolvers<void>();
    this.#roomWaiter.promise.catch(() => undefined); // Each waiter hears it; without one it is no news.
    this.#watchRoom();
    return this.#roomWaiter.promise;
  }

  get statistics(): FileLogStatistics {
    const journal = this.#journal.statistics;
    const { fileCount, totalBytes, frameCount, frameBytes } = journal;
    const { movedBytes, reclaimedFiles } = this.#reclaimer;
    return { fileCount, totalBytes, frameCount, frameBytes, movedBytes, reclaimedFiles, journal };
  }

  append(updates: readonly GroupUpdate[], { signal = null }: { readonly signal?: AbortSignal | null } = {}): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#broken !== null) return reject(this.#broken);
      if (this.#closing !== null) return reject(new CfsError("BAD_HANDLE", "the group log is closed"));
      this.recall();
      this.#waiting.push({ updates, signal, resolve, reject, fileId: 0, payloads: [], lastIndex: notYet });
      if (signal !== this.#lastSignal) signal?.addEventListener("abort", this.#spaceChanged);
      this.#lastSignal = signal;
      this.#pump();
    });
  }

  /** Gives the journal what waits, as far as it can go on. */
  #pump(): void {
    if (this.#isPumping || this.#broken !== null) return;
    this.#isPumping = true;
    try {
      const last = this.#flight.at(-1);
      if (!this.#sink.isDrained) this.#sink.drain();
      if (this.#sink.isDrained && last !== undefined && last.lastIndex === notYet) last.lastIndex = this.#journal.lastIndex;
      let count = 0;
      while (count < this.#waiting.length && this.#mayWrite(this.#waiting[count] as Append)) this.#write(this.#cutToFit(count++));
      this.#waiting.splice(0, count);
      this.#journal.flush();
    } catch (reason) {
      this.#break(CfsError.from(reason));
    } finally {
      this.#isPumping = false;
    }
    if (!this.#journal.hasRoom) this.#watchRoom();
  }

  #mayWrite({ updates }: Append): boolean {
    if (!this.#sink.isDrained || !this.#journal.hasRoom) return false;
    // Entries that are about to move are found only while nothing of their group is on its way.
    for (const update of updates) if (this.#relocate === null ? !this.#busy.mayFollow(update) : this.#busy.has(update.group)) return false;
    return this.#journal.space.isNextReady || this.#fits(appendBytesMax(updates), reserveBytes(this.#fileBytes));
  }

  /** An append must end in a file that is there, before its reserve. The rest of it waits on. */
  #cutToFit(position: number): Append {
    const [append, { leftBytes, nextBytes }] = [this.#waiting[position] as Append, this.#journal.space];
    const parts = partsOf(append, Math.max(leftBytes, nextBytes - reserveBytes(this.#fileBytes)));
    if (parts.length > 1) this.#waiting.splice(position, 1, ...parts);
    return parts[0] as Append;
  }

  #fits(sizeBytes: number, reservedBytes: number): boolean {
    return sizeBytes <= this.#journal.space.leftBytes - reservedBytes;
  }

  #write(append: Append): void {
    for (const update of append.updates) {
      this.#sink.put(update, this.groups.get(update.group), append);
      this.#busy.add(update, this.groups.get(update.group)?.lastIndex ?? 0);
    }
    this.#sink.flush(append);
    if (this.#sink.isDrained) append.lastIndex = this.#journal.lastIndex;
    this.#flight.push(append);
    if (append.lastIndex <= this.#journal.durableIndex) queueMicrotask(() => this.#durable(this.#journal.durableIndex));
  }

  #durable(index: number): void {
    if (this.#broken !== null) return;
    try {
      this.#takeDurable(index);
    } catch (reason) {
      this.#break(CfsError.from(reason));
    }
  }

  #takeDurable(index: number): void {
    let count = 0;
    while (count < this.#flight.length && (this.#flight[count] as Append).lastIndex <= index) this.#take(this.#flight[count++] as Append);
    const done = this.#flight.splice(0, count);
    this.#relocate?.();
    for (const { resolve } of done) resolve();
    if (this.#durableWaiters.length > 0) this.#tellDurable(index);
    if (this.#waiting.length > 0 || !this.#sink.isDrained) this.#pump();
    this.#offerRoom();
    this.#onStep?.();
  }

  /** What the groups show follows what is durable. */
  #take({ updates, fileId, payloads }: Append): void {
    for (const update of updates) {
      this.#busy.done(update.group);
      this.#takeUpdate(update, fileId);
    }
    for (let at = 0; at < payloads.length; at += 6) {
      const [group, index, file] = [payloads[at] as number, payloads[at + 1] as number, payloads[at + 3] as number];
      const places = this.groups.get(group)?.payloads;
      places?.set(index, payloads[at + 2] as number, file, payloads[at + 4] as number, payloads[at + 5] as number);
      this.#payloads.add(file, group, index);
    }
  }

  #takeUpdate(update: GroupUpdate, fileId: number): void {
    const { group, snapshot, hardState } = update;
    if (update.isRemoved) this.groups.delete(group);
    if (update.isRemoved && snapshot === null) return;
    const entries = this.groups.get(group);
    if (entries === undefined) {
      if (snapshot?.how !== "installed") throw new CfsError("INVALID", `group ${group} does not begin with its first configuration`);
      const begun = new GroupEntries(snapshot.meta, fileId);
      if (hardState !== null) begun.setHardState(hardState, fileId);
      this.groups.set(group, begun);
    } else {
      if (hardState !== null) entries.setHardState(hardState, fileId);
      if (snapshot !== null && isNews(update, entries)) {
        if (snapshot.how === "compacted") entries.compact(snapshot.meta, fileId);
        else entries.install(snapshot.meta, fileId);
      }
      for (const entry of update.entries) entries.append(entry, fileId);
    }
  }

  async compact(group: GroupId, meta: GroupEntries["snapshot"]): Promise<boolean> {
    for (;;) {
      if (this.#broken !== null) throw this.#broken;
      const held = this.groups.get(group);
      if (held === undefined || meta.index <= held.snapshot.index) return true;
      if (!this.#busy.has(group) && this.#sink.isDrained) break;
      await this.#whenDurable(this.#journal.durableIndex + 1);
    }
    const sizeBytes = 4096 + recordOverheadBytes + 8 * meta.configuration.voters.length;
    if (!this.#journal.space.isNextReady && !this.#fits(sizeBytes, 0)) return false;
    await new Promise<void>((resolve, reject) => {
      const update: GroupUpdate = { ...noUpdate, group, snapshot: { how: "compacted", meta } };
      this.#write({ updates: [update], signal: null, resolve, reject, fileId: 0, payloads: [], lastIndex: notYet });
      this.#journal.flush();
    });
    return true;
  }

  #whenDurable(index: number): Promise<void> {
    if (this.#broken !== null) return Promise.reject(this.#broken);
    if (index <= this.#journal.durableIndex) return Promise.resolve();
    return new Promise((resolve, reject) => this.#durableWaiters.push({ index, resolve, reject }));
  }

  #tellDurable(index: number): void {
    for (const waiter of this.#durableWaiters.splice(0)) {
      if (waiter.index <= index) waiter.resolve();
      else this.#durableWaiters.push(waiter);
    }
  }

  /** Files became ready, or are waited for; or a caller gave up. */
  readonly #spaceChanged = (): void => {
    const { lacksSpace } = this.#journal?.space ?? { lacksSpace: false };
    if (lacksSpace) this.backlogs?.review(true);
    const isGivenUp = (append: Append): boolean => append.signal?.aborted === true;
    if (lacksSpace && (this.#flight.some(isGivenUp) || this.#waiting.some(isGivenUp)))
      return this.#break(new CfsError("INTERRUPTED", "an append did not wait for space any longer"));
    if (this.#waiting.length > 0) this.#pump();
    this.#offerRoom();
    this.#onStep?.();
  };

  #offerRoom(): void {
    if (this.#roomWaiter === null || this.isFull || !this.#journal.hasRoom) return;
    this.#roomWaiter.resolve();
    this.#roomWaiter = null;
  }

  /** Memory and pending bytes of the journal. */
  #watchRoom(): void {
    const room = this.#isWatchingRoom ? null : this.#journal.whenRoom();
    if (room === null) return;
    this.#isWatchingRoom = true;
    const again = (): void => {
      this.#isWatchingRoom = false;
      this.#pump();
      this.#offerRoom();
    };
    room.then(again, () => undefined); // A broken journal says so itself.
  }

  #break(reason: CfsError): void {
    if (this.#broken !== null) return;
    // A reason with a next step is what the operator has to read.
    const text = "next" in reason.details ? reason.text : "the group log cannot go on: a write failed";
    this.#broken = new CfsError("IO", text, { cause: reason, details: reason.details });
    if (this.#closing === null) this.#logger.error("the group log is broken", { reason: reason.message });
    for (const { reject } of [...this.#flight.splice(0), ...this.#waiting.splice(0)]) reject(this.#broken);
    for (const { reject } of this.#durableWaiters.splice(0)) reject(this.#broken);
    this.#roomWaiter?.reject(this.#broken);
    this.#roomWaiter = null;
    this.#onStep?.();
  }

  async readPayload(group: GroupId, index: number, term = 0): Promise<Uint8Array> {
    this.recall();
    for (;;) {
      const place = this.groups.get(group)?.payloads.get(index) ?? null;
      if (place === null || !isOfTerm(place.term, term)) throw payloadNotHere(group, index);
      try {
        return await this.#journal.readPayload(place.fileId, place.offsetBytes, place.sizeBytes);
      } catch (reason) {
        this.#checkMoved(group, index, place.fileId, reason);
      }
    }
  }

  /** A payload may be moved to another file while it is read; every other failure is one. */
  #checkMoved(group: GroupId, index: number, fileId: number, reason: unknown): void {
    const now = this.groups.get(group)?.payloads.get(index) ?? null;
    if (now === null || now.fileId === fileId || this.#closing !== null) throw reason;
  }

  readPayloads(group: GroupId, indexes: readonly number[], terms: readonly number[], use: PayloadReader): Promise<void> {
    this.recall();
    return readPayloads(this.#journal, group, this.groups.get(group)?.payloads, indexes, terms, use);
  }

  lend(appends: NativeAppends, groups: readonly LentGroup[], onEnded: LoanListener): boolean {
    const isIdle = this.#flight.length + this.#waiting.length + this.#durableWaiters.length === 0 && this.#relocate === null;
    if (!isIdle || this.#broken !== null || this.#closing !== null) return false;
    return this.#journal.lend({
      reserveBytes: this.#journal.space.isNextReady ? 0 : reserveBytes(this.#fileBytes),
      begin: (end) => appends.begin(end, groups, () => this.recall()),
      end: (target) => appends.end(target),
      onEnded: (records, news) => onEnded(adoptRecords(records, this.groups, this.#payloads), news),
    });
  }

  recall(): void {
    this.#journal.recall();
  }

  #makeReclaimer(): Reclaimer {
    return new Reclaimer(
      {
        journal: this.#journal,
        groups: this.groups,
        payloads: this.#payloads,
        sink: this.#sink,
        logger: this.#logger,
        flight: this.#flight,
        isBusy: (group) => this.#busy.has(group),
        whenDurable: (index) => this.#whenDurable(index),
        untilDone: (step) => this.#untilDone(step),
        append: (updates) => this.append(updates),
        isFull: () => this.isFull,
      },
      { fileBytes: this.#fileBytes, reclaimBytes: this.#reclaimBytes },
    );
  }

  async #untilDone(step: () => boolean): Promise<void> {
    let isDone = false;
    this.#relocate = () => {
      isDone ||= step();
    };
    try {
      for (this.#relocate(); !isDone || !this.#sink.isDrained;) {
        this.#journal.flush();
        if (!this.#sink.isDrained) this.#watchRoom();
        await this.#whenDurable(this.#journal.durableIndex + 1);
      }
    } finally {
      this.#relocate = null;
    }
    this.#journal.flush();
  }

  reclaim(isInUse: PayloadUse): Promise<void> {
    if (this.#broken !== null) return Promise.reject(this.#broken);
    this.#reclaiming ??= this.#reclaimer.run(isInUse).finally(() => {
      this.#reclaiming = null;
      this.#offerRoom();
    });
    return this.#reclaiming;
  }

  /** Gets copies of new files from now on; it must hold no files of a log yet. */
  async addDrive(drive: JournalDrive): Promise<void> {
    await this.#journal.addDrive(drive);
    this.backlogs.review(false);
  }

  /** The drive failed or leaves. False when the log does not know it or has dropped it before. */
  dropDrive(driveId: string, reason: CfsError): boolean {
    const wasUsed = this.#journal.dropDrive(driveId, reason);
    this.backlogs.review(false);
    return wasUsed;
  }

  /** Makes the copies that files lack since a drive failed; returns how many files got some. */
  protect(): Promise<number> {
    return this.#journal.protect();
  }

  place(plan: JournalPlan): Promise<boolean> {
    return this.#journal.place(plan);
  }

  /** What backlogs and files that wait for their next use take on a drive. It counts as free. */
  spareBytes(driveId: string): number {
    return this.#journal.spareBytes(driveId) + this.backlogs.files.bytesOn(driveId);
  }

  async giveBackSpares(driveId: string): Promise<number> {
    const freed = await Promise.all([this.#journal.giveBackSpares(driveId), this.backlogs.leave(driveId, "a drive is nearly full")]);
    return freed[0] + freed[1];
  }

  files(): JournalFileInfo[] {
    return this.#journal.files();
  }

  /** Waits for what was appended, unless it waits for space that is not there. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    while (this.#broken === null && this.#flight.length + this.#waiting.length > 0) {
      if (this.#journal.space.lacksSpace) this.#break(new CfsError("NO_SPACE", "the log was closed while appends waited for space"));
      else await new Promise<void>((resolve) => (this.#onStep = resolve));
    }
    await Promise.allSettled([this.#reclaiming]); // Whoever called heard it.
    await this.backlogs.close();
    await this.#journal.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
