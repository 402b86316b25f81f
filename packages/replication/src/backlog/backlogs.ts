/**
 * The backlogs of all groups of a node: when they write, and how they share memory and space.
 *
 * Invariant: while all members answer, entries are released before they are due, and nothing is
 * written. No write of the log waits for a backlog.
 */
import { waitAtMost } from "@cfs/core";
import type { JournalFolder } from "@cfs/storage";
import type { GroupEntries } from "../group-entries.ts";
import type { GroupId } from "../group-log.ts";
import type { GroupLogOptions } from "../group-log/group-log-options.ts";
import { BacklogFiles } from "./backlog-files.ts";
import type { BacklogFile, BacklogFilesParts } from "./backlog-files.ts";
import { Backlog } from "./backlog.ts";
import type { BacklogParts } from "./backlog.ts";
import type { Run } from "../backlog-format.ts";

/** A reader takes a whole file. */
const fileBytesMax = 4 << 20;
/** Entries are due after one to two of these times, or when so many bytes wait. */
const lookMs = 1_000;
const dueBytes = 8 << 20;
/** Beyond it the drive does not keep up. */
const waitingBytesMax = 64 << 20;
const writersMax = 16;
/** Bounds the index in memory, also when restarts leave small files. */
const fileCountMax = 8_192;
const closeWaitMs = 2_000;

export class Backlogs {
  readonly files: BacklogFiles;
  readonly bytesMax: number;
  readonly #parts: BacklogFilesParts;
  readonly #shared: BacklogParts;
  readonly #backlogs: Map<GroupId, Backlog> = new Map();
  /** Those with entries in memory, and their oldest run at the last look. */
  readonly #waiting: Map<Backlog, Run | undefined> = new Map();
  readonly #due: Set<Backlog> = new Set();
  readonly #writing: Map<Backlog, Promise<void>> = new Map();
  readonly #measured: Promise<void>;
  #waitingBytes = 0;
  #cancelLook: (() => void) | null = null;
  #isClosing = false;

  constructor(parts: BacklogFilesParts, options: GroupLogOptions, groups: ReadonlyMap<GroupId, GroupEntries>) {
    const owner = parts.crc32c(Buffer.from(options.clusterId + options.nodeId));
    this.#parts = parts;
    this.files = new BacklogFiles(parts);
    this.bytesMax = options.backlogBytesMax ?? 0;
    this.#shared = {
      files: this.files,
      logger: parts.logger,
      checksum: (bytes) => (parts.crc32c(bytes) ^ owner) >>> 0,
      fileBytes: Math.min(fileBytesMax, this.bytesMax / 16, (options.fileBytes ?? Infinity) / 8),
      makeRoom: () => this.#makeRoom(),
      onWaiting: (backlog, changeBytes) => this.#noteWaiting(backlog, changeBytes),
    };
    const found = this.files.takeFound();
    for (const [group, files] of Map.groupBy(found, (file) => file.group))
      this.#adopt(group, files, this.bytesMax === 0 ? 0 : (groups.get(group)?.snapshot.index ?? 0));
    this.#measured = this.#measure(found);
  }

  /** Each file is taken to reach the next one, and the last one the log. Reads check that. */
  #adopt(group: GroupId, files: readonly BacklogFile[], compactedIndex: number): void {
    const useful: BacklogFile[] = [];
    for (const [at, file] of files.entries()) {
      file.lastIndex = Math.min(compactedIndex, files[at + 1]?.prevIndex ?? Infinity);
      if (file.prevIndex < file.lastIndex) useful.push(file);
      else this.files.remove(file);
    }
    this.#backlogs.set(group, new Backlog(this.#shared, group, useful));
  }

  async #measure(files: readonly BacklogFile[]): Promise<void> {
    for (const file of files) if (!this.#isClosing) await this.files.measure(file);
  }

  of(group: GroupId): Backlog {
    const backlog = this.#backlogs.get(group) ?? new Backlog(this.#shared, group, []);
    this.#backlogs.set(group, backlog);
    return backlog;
  }

  #noteWaiting(backlog: Backlog, changeBytes: number): void {
    this.#waitingBytes += changeBytes;
    if (backlog.oldestWaiting === undefined) {
      this.#waiting.delete(backlog);
      this.#due.delete(backlog);
    } else if (changeBytes > 0) {
      if (this.#waitingBytes > waitingBytesMax) return backlog.giveUp("the drive of the backlog is too slow", Infinity);
      this.#waiting.set(backlog, this.#waiting.get(backlog));
      // A kill would leave a gap behind the files, so these get their sequel at once.
      if (backlog.fileCount > 0 || this.#waitingBytes > dueBytes) this.#write([backlog]);
      else this.#lookLater();
    }
  }

  #lookLater(): void {
    this.#cancelLook ??= this.#parts.clock.after(lookMs, () => {
      this.#cancelLook = null;
      for (const [backlog, seen] of this.#waiting) {
        if (seen === backlog.oldestWaiting) this.#write([backlog]);
        else this.#waiting.set(backlog, backlog.oldestWaiting);
      }
      if (this.#waiting.size > 0) this.#lookLater();
    });
  }

  #write(backlogs: Iterable<Backlog>): void {
    for (const backlog of backlogs) if (this.#waiting.has(backlog) && !this.#writing.has(backlog)) this.#due.add(backlog);
    for (const backlog of this.#due) {
      if (this.#writing.size >= writersMax) return;
      this.#due.delete(backlog);
      const writing = backlog.write().then(() => {
        this.#writing.delete(backlog);
        this.#write([backlog]);
      });
      this.#writing.set(backlog, writing);
    }
  }

  /** The longest backlog gives way, because it would take that space from many short ones. */
  async #makeRoom(): Promise<JournalFolder | null> {
    const { files, fileBytes } = this.#shared;
    for (;;) {
      const isWithin = files.count < fileCountMax && files.sizeBytes + fileBytes <= this.bytesMax;
      const folder = isWithin ? await files.folderFor(fileBytes) : null;
      if (folder !== null || files.count === 0) return folder;
      const longest = [...this.#backlogs.values()].reduce((one, other) => (other.fileCount > one.fileCount ? other : one));
      longest.giveUp("the backlog has used up its space");
    }
  }

  /** Gives up what lies on the drive. Resolves with those bytes when they are free. */
  async leave(driveId: string, reason: string): Promise<number> {
    const sizeBytes = this.files.bytesOn(driveId);
    for (const backlog of this.#backlogs.values()) backlog.leave(driveId, reason);
    await this.files.removed(driveId);
    return sizeBytes;
  }

  /** Gives up the files of drives that went or came back, and all if the journal needs space. */
  review(lacksSpace: boolean): void {
    for (const file of this.files.takeFound()) this.files.remove(file);
    const usable = lacksSpace ? [] : this.#parts.folders().map(({ driveId }) => driveId);
    for (const driveId of this.files.driveIds.filter((id) => !usable.includes(id)))
      for (const backlog of this.#backlogs.values()) backlog.leave(driveId, "a drive of the backlog is full or gone");
  }

  /** Writes what waits, for the next start. */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.#cancelLook?.();
    this.#write(this.#waiting.keys());
    await waitAtMost(this.#parts.clock, closeWaitMs, this.#settle());
    this.#waiting.clear();
    this.#due.clear();
  }

  async #settle(): Promise<void> {
    while (this.#writing.size > 0) await Promise.all(this.#writing.values());
    await Promise.all([this.#measured, ...this.files.driveIds.map((driveId) => this.files.removed(driveId))]);
  }
}
