/**
 * The committed entries of one group that have left its log, and that some member still lacks
 * (decision 0109). The newest ones wait in memory, and the others lie in files.
 *
 * Invariant: it has no gap. So whatever is lost or given up takes all older entries along.
 */
import { CfsError, isDefect } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { JournalFolder } from "@cfs/storage";
import { entryBytes } from "raft-ts";
import type { GroupId } from "../group-log.ts";
import type { BacklogFile, BacklogFiles } from "./backlog-files.ts";
import { continues, decodeRuns, encodeRun, endOf } from "../backlog-format.ts";
import type { Checksum, Run } from "../backlog-format.ts";

export interface BacklogParts {
  readonly files: BacklogFiles;
  readonly checksum: Checksum;
  readonly logger: Logger;
  /** A file ends with the run that reaches this size. */
  readonly fileBytes: number;
  /** Makes space for one more file. Null: there is none. */
  readonly makeRoom: () => Promise<JournalFolder | null>;
  /** The entries in memory have grown or shrunk by so much. */
  readonly onWaiting: (backlog: Backlog, changeBytes: number) => void;
}

interface WaitingRun extends Run {
  readonly sizeBytes: number;
}

const runsPerFile = 16;
/** No file is written so large. */
const readBytesMax = 16 << 20;

export class Backlog {
  readonly #parts: BacklogParts;
  readonly #group: GroupId;
  readonly #files: BacklogFile[];
  readonly #waiting: WaitingRun[] = [];
  /** Asked before each new file. */
  bytesMax: () => number = () => Infinity;

  constructor(parts: BacklogParts, group: GroupId, files: BacklogFile[]) {
    this.#parts = parts;
    this.#group = group;
    this.#files = files;
  }

  /** It has the entries behind this one; Infinity when it is empty. */
  get prevIndex(): number {
    return (this.#files[0] ?? this.#waiting[0])?.prevIndex ?? Infinity;
  }

  /** 0 when it is empty. */
  get lastIndex(): number {
    const last = this.#waiting.at(-1);
    return last === undefined ? (this.#files.at(-1)?.lastIndex ?? 0) : endOf(last);
  }

  get fileCount(): number {
    return this.#files.length;
  }

  get oldestWaiting(): Run | undefined {
    return this.#waiting[0];
  }

  /** An estimate. */
  bytesAfter(index: number): number {
    const share = ({ prevIndex, sizeBytes }: BacklogFile | WaitingRun, lastIndex: number): number =>
      lastIndex <= index ? 0 : sizeBytes * Math.min(1, (lastIndex - index) / (lastIndex - prevIndex));
    const storedBytes = this.#files.reduce((sum, file) => sum + share(file, file.lastIndex), 0);
    return this.#waiting.reduce((sum, run) => sum + share(run, endOf(run)), storedBytes);
  }

  add({ prevIndex, prevTerm, entries }: Run): void {
    if (prevIndex !== this.lastIndex) this.release(Infinity);
    let [begin, sizeBytes, addedBytes] = [0, 0, 0];
    entries.forEach((entry, at) => {
      sizeBytes += entryBytes(entry);
      if (sizeBytes < this.#parts.fileBytes / runsPerFile && at < entries.length - 1) return;
      const before = { prevIndex: prevIndex + begin, prevTerm: entries[begin - 1]?.term ?? prevTerm };
      this.#waiting.push({ ...before, entries: entries.slice(begin, at + 1), sizeBytes });
      [begin, addedBytes, sizeBytes] = [at + 1, addedBytes + sizeBytes, 0];
    });
    this.#parts.onWaiting(this, addedBytes);
  }

  /** Entries up to this one may go. */
  release(index: number): void {
    if (index < this.prevIndex) return;
    while (this.#files[0] !== undefined && this.#files[0].lastIndex <= index) this.#parts.files.remove(this.#files.shift() as BacklogFile);
    this.#forget((run) => endOf(run) <= index);
  }

  #forget(isGone: (run: WaitingRun) => boolean): void {
    const gone = this.#waiting.splice(0, this.#waiting.findLastIndex(isGone) + 1);
    if (gone.length > 0) this.#parts.onWaiting(this, -gone.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
  }

  /** As `release`, for entries that somebody lacks. Default: those of the oldest file. */
  giveUp(reason: string, index: number = this.#files[0]?.lastIndex ?? Infinity): void {
    if (this.lastIndex > 0) this.#parts.logger.info("a server that is behind may need a whole copy", { shard: this.#group - 1, reason });
    this.release(index);
  }

  leave(driveId: string, reason: string): void {
    const last = this.#files.findLast((file) => file.driveId === driveId);
    if (last !== undefined) this.giveUp(reason, last.lastIndex);
  }

  /** The run in memory that has the entry behind `prevIndex`. */
  peek(prevIndex: number): Run | undefined {
    return this.#waiting.find((run) => continues(run, prevIndex));
  }

  /** As `peek`, also from a file. Null: the backlog does not have that entry any more. */
  async read(prevIndex: number): Promise<Run | null> {
    const { files, checksum } = this.#parts;
    const waiting = this.peek(prevIndex);
    const file = this.#files.find((one) => one.prevIndex <= prevIndex && prevIndex < one.lastIndex);
    if (waiting !== undefined || file === undefined) return waiting ?? null;
    try {
      const run = decodeRuns(this.#group, file.prevIndex, await files.read(file, readBytesMax), checksum);
      if (!continues(run, prevIndex)) throw new CfsError("CORRUPT", `${file.path} lacks entry ${prevIndex + 1}`);
      // After a crash, a file can have more than the log has applied again.
      return { ...run, entries: run.entries.slice(0, file.lastIndex - file.prevIndex) };
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      if (this.#files.includes(file)) this.giveUp(CfsError.from(reason).message, file.lastIndex);
      return null;
    }
  }

  /** Moves entries from memory to one file. One call runs at a time. */
  async write(): Promise<void> {
    const { files, fileBytes, checksum } = this.#parts;
    try {
      const last = this.#files.at(-1);
      const folder = last === undefined || last.isSealed || last.sizeBytes >= fileBytes ? await this.#folder() : null;
      const [first] = this.#waiting;
      if (first === undefined) return;
      if (folder !== null) this.#files.push(files.begin(folder, this.#group, first.prevIndex));
      const [file, encoded] = [this.#files.at(-1) as BacklogFile, new Map<Run, Buffer>()];
      let { sizeBytes } = file;
      for (const run of this.#waiting) {
        const bytes = encodeRun(this.#group, run, checksum);
        encoded.set(run, bytes);
        file.lastIndex = endOf(run);
        if ((sizeBytes += bytes.length) >= fileBytes) break;
      }
      await files.append(file, Buffer.concat([...encoded.values()]));
      this.#forget((run) => encoded.has(run));
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      this.giveUp(CfsError.from(reason).message, Infinity);
    }
  }

  async #folder(): Promise<JournalFolder> {
    const excessCount = this.#files.length === 0 ? 0 : Math.floor((this.bytesAfter(0) - this.bytesMax()) / this.#parts.fileBytes);
    if (excessCount > 0) this.giveUp("it has missed more than the shard holds", this.#files.slice(0, excessCount).at(-1)?.lastIndex);
    const folder = await this.#parts.makeRoom();
    if (folder === null) throw new CfsError("NO_SPACE", "the drives of the journal have little space");
    return folder;
  }
}
