/**
 * Lets old files of the log go.
 *
 * - The log begins at the oldest file that a start must read. The begin moves on when what the file
 *   holds of groups that stand still was written again (relocation.ts): at once where that is
 *   little, else when the files are many.
 * - A file before the begin stays as long as a payload in it is needed. Payloads are not copied,
 *   but where one old file would be kept for little.
 *
 * Invariant: a file goes only after a record that says that the log begins behind it is durable. No
 * more is moved than was appended, unless the log is full.
 */
import { assert, CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { noUpdate } from "../group-log.ts";
import type { GroupUpdate, Payload, PayloadUse } from "../group-log.ts";

import { blockBytes } from "@cfs/storage";
import type { Journal, JournalFileInfo } from "@cfs/storage";
import type { Written } from "./record-sink.ts";
import { Relocation, rowBytes } from "./relocation.ts";
import type { RelocationParts } from "./relocation.ts";

export interface ReclaimerParts extends RelocationParts {
  readonly journal: Journal;
  readonly logger: Logger;
  readonly whenDurable: (index: number) => Promise<void>;
  /** The appends that the groups do not show yet. */
  readonly flight: readonly Written[];
  /** Calls `step` now, and whenever something became durable, until it says that it is done. */
  readonly untilDone: (step: () => boolean) => Promise<void>;
  readonly append: (updates: readonly GroupUpdate[]) => Promise<void>;
  readonly isFull: () => boolean;
}

export interface ReclaimerOptions {
  readonly fileBytes: number;
  readonly reclaimBytes: number;
}

const nothing = new Uint8Array(0);
/** Moving so much of a file is little: the part of it. */
const littleShare = 16;
/** The search for a thin file pauses after so many payloads, until the next run. */
const looksPerRun = 2_048;

export class Reclaimer {
  readonly #parts: ReclaimerParts;
  readonly #options: ReclaimerOptions;
  /** What may still be moved: grows with what is appended, to the size of the log at most. */
  #creditBytes: number;
  #seenBytes = 0;
  /** The begin was not worth moving when the log had so many bytes. */
  #refusedAtBytes = -1;
  /** The current file at that time. */
  #refusedInFileId = 0;
  /** The search for a thin file goes on behind this one. */
  #searchedFileId = 0;
  movedBytes = 0;
  reclaimedFiles = 0;

  constructor(parts: ReclaimerParts, options: ReclaimerOptions) {
    this.#parts = parts;
    this.#options = options;
    this.#creditBytes = parts.journal.totalBytes;
  }

  async run(isInUse: PayloadUse): Promise<void> {
    const { journal } = this.#parts;
    const { frameBytes } = journal.statistics;
    this.#creditBytes = Math.min(journal.totalBytes, this.#creditBytes + frameBytes - this.#seenBytes);
    this.#seenBytes = frameBytes;
    await this.#retire(isInUse);
    while (await this.#moveBegin(isInUse)) await this.#retire(isInUse);
    if (await this.#movePayloads(isInUse)) await this.#retire(isInUse);
  }

  async #retire(isInUse: PayloadUse): Promise<void> {
    const { journal, payloads } = this.#parts;
    const gone: number[] = [];
    await journal.retire(journal.beginIndex - 1, (fileId) => {
      if (payloads.isFileNeeded(fileId, isInUse)) return true;
      this.#assertUnneeded(fileId);
      gone.push(fileId);
      return false;
    });
    for (const fileId of gone) if (!journal.hasFile(fileId)) payloads.delete(fileId);
    this.reclaimedFiles += gone.length;
  }

  /** Asks the groups themselves, before the file is gone for good. */
  #assertUnneeded(fileId: number): void {
    const { journal, groups, payloads, flight } = this.#parts;
    // A file without records can go before older ones.
    if (journal.files().some((file) => file.fileId === fileId && file.firstIndex === 0)) return;
    assert(!payloads.hasEntryIn(fileId), "a journal file goes only when no entry needs a payload in it");
    assert(!flight.some((written) => written.fileId === fileId), "a journal file goes only when the groups know its records");
    for (const entries of groups.values()) {
      const [entry] = entries.entriesUpTo(fileId);
      assert(entry === undefined && !entries.hasHeadUpTo(fileId), "a journal file goes only when no log needs it");
    }
  }

  /** Files that a start reads, oldest first. */
  #read(): JournalFileInfo[] {
    const { beginIndex } = this.#parts.journal;
    return this.#parts.journal.files().filter(({ lastIndex }) => lastIndex >= beginIndex);
  }

  /**
   * Has the log begin later: behind all files but the current one where that is worth it, else
   * behind the oldest. False when nothing is.
   */
  async #moveBegin(isInUse: PayloadUse): Promise<boolean> {
    const { journal, payloads, isFull, whenDurable, flight } = this.#parts;
    const files = this.#read().filter(({ fileId }) => fileId < journal.space.currentFileId);
    const [oldest, newest] = [files[0], files.at(-1)];
    if (oldest === undefined || newest === undefined) return false;
    const sizeBytes = journal.statistics.frameBytes;
    // Asked again when the log has grown a little.
    const wasRefused = this.#refusedAtBytes >= 0 && sizeBytes < this.#refusedAtBytes + this.#options.fileBytes / littleShare;
    if (wasRefused && !isFull()) return false;
    // What is on its way to them is not known to the groups yet. An append can begin there and end
    // in a later file, and the groups learn of it only then.
    await whenDurable(newest.lastIndex);
    while (flight.some(({ fileId }) => fileId !== 0 && fileId <= newest.fileId)) await whenDurable(journal.durableIndex + 1);
    for (const last of newest === oldest ? [oldest] : [newest, oldest]) {
      // A list that is too long is searched for dead payloads only once for each new file.
      const wasSearched = this.#refusedInFileId === journal.space.currentFileId && !isFull();
      if (wasSearched && !this.#isWorth(payloads.countUpTo(last.fileId) * rowBytes, files.length)) continue;
      const relocation = Relocation.plan(this.#parts, last.fileId, isInUse, (costBytes) => this.#isWorth(costBytes, files.length));
      if (relocation === null) continue;
      await this.#relocate(relocation, last);
      return true;
    }
    this.#refusedAtBytes = sizeBytes;
    this.#refusedInFileId = journal.space.currentFileId;
    return false;
  }

  async #relocate(relocation: Relocation, last: JournalFileInfo): Promise<void> {
    const { journal, untilDone, whenDurable } = this.#parts;
    await untilDone(() => relocation.step(journal.space.currentFileId));
    await whenDurable(journal.lastIndex);
    this.#moved(relocation.costBytes);
    this.#refusedAtBytes = -1;
    journal.setBegin(last.lastIndex + 1);
    journal.append(nothing, []);
    journal.flush();
    await whenDurable(journal.lastIndex);
  }

  #isWorth(costBytes: number, fileCount: number): boolean {
    const { fileBytes, reclaimBytes } = this.#options;
    const { isNextReady, leftBytes } = this.#parts.journal.space;
    // Two writes at most: what is moved, if anything is, and the new begin.
    const neededBytes = (costBytes === 0 ? 0 : costBytes + blockBytes) + blockBytes;
    if (!isNextReady && neededBytes > leftBytes) return false;
    if (costBytes <= fileBytes / littleShare) return true;
    if (this.#parts.isFull()) return costBytes <= fileBytes / 2;
    return fileCount * fileBytes > reclaimBytes && costBytes <= this.#creditBytes;
  }

  #moved(sizeBytes: number): void {
    this.movedBytes += sizeBytes;
    this.#creditBytes -= sizeBytes;
  }

  /** Empties an old file that holds little. */
  async #movePayloads(isInUse: PayloadUse): Promise<boolean> {
    const { journal, payloads, isFull } = this.#parts;
    const { fileBytes, reclaimBytes } = this.#options;
    if (journal.totalBytes <= reclaimBytes || !journal.space.isNextReady) return false;
    // A full log takes what it can win.
    const bytesMax = isFull() ? (fileBytes * 3) / 4 : Math.min(fileBytes / littleShare, this.#creditBytes);
    const old = journal
      .files()
      .flatMap(({ fileId, lastIndex, driveIds }) => (lastIndex < journal.beginIndex && driveIds.length > 0 ? [fileId] : []));
    const lookCountMax = payloads.lookCount + looksPerRun;
    for (const fileId of [...old.filter((id) => id > this.#searchedFileId), ...old.filter((id) => id <= this.#searchedFileId)]) {
      const rows = payloads.movable(fileId, isInUse, bytesMax);
      if (rows !== null) return this.#copy(fileId, rows);
      if (payloads.lookCount < lookCountMax) continue;
      this.#searchedFileId = fileId;
      break;
    }
    return false;
  }

  async #copy(fileId: number, rows: readonly (readonly [number, number])[]): Promise<boolean> {
    const { groups, journal, append, logger } = this.#parts;
    const byGroup = new Map<number, Payload[]>();
    try {
      for (const [group, index] of rows) {
        const place = groups.get(group)?.payloads.get(index) ?? null;
        if (place === null || place.fileId !== fileId) continue;
        const bytes = await journal.readPayload(fileId, place.offsetBytes, place.sizeBytes);
        this.#moved(bytes.length);
        const list = byGroup.get(group) ?? [];
        byGroup.set(group, list);
        list.push({ index, term: place.term, bytes });
      }
    } catch (reason) {
      // It stays where it is: nothing was lost by that, and whoever reads the payload hears the
      // reason.
      logger.error("an old file of the log cannot be emptied", { fileId, reason: CfsError.from(reason).message });
      return false;
    }
    for (const [group, payloads] of byGroup) await append([{ ...noUpdate, group, payloads }]);
    return true;
  }
}
