/**
 * The files of all backlogs of a node. They lie beside the journal, and have its encryption.
 *
 *     DRIVE/journal/backlog-GROUP_PREVINDEX_RANDOM.log
 *
 * Each has one copy and is never synced, because its loss costs only a whole copy of a shard.
 * Invariant: nobody waits for a drive without a limit.
 */
import { CfsError, isDefect, waitAtMost } from "@cfs/core";
import { openPlain } from "@cfs/storage";
import type { IoFile, JournalFolder } from "@cfs/storage";
import type { GroupId } from "../group-log.ts";
import type { GroupLogParts } from "../group-log/group-log-options.ts";

export interface BacklogFile {
  readonly group: GroupId;
  readonly driveId: string;
  readonly path: string;
  readonly prevIndex: number;
  lastIndex: number;
  sizeBytes: number;
  /** A file of an earlier process may have a torn end, so it takes no more. */
  readonly isSealed: boolean;
  /** Ends with the last write, and never rejects. */
  written: Promise<unknown>;
}

export interface BacklogFilesParts extends GroupLogParts {
  readonly folders: () => readonly JournalFolder[];
}

const namePattern = /^backlog-(\d{1,9})_(\d{1,15})_[0-9a-f]{8}\.log$/;
const patienceMs = 10_000;
/** The backlogs leave so many free bytes on a drive for each byte that they take. */
const freeFactor = 3;

export class BacklogFiles {
  readonly #parts: BacklogFilesParts;
  readonly #all: Set<BacklogFile> = new Set();
  readonly #bytesByDrive: Map<string, number> = new Map();
  /** One after the other on each drive, so that thousands do not fill its queue. */
  readonly #removals: Map<string, Promise<void>> = new Map();
  /** Otherwise new files get names that every release deletes at its start. */
  mayLast: () => boolean = () => true;

  constructor(parts: BacklogFilesParts) {
    this.#parts = parts;
  }

  get count(): number {
    return this.#all.size;
  }

  get sizeBytes(): number {
    return [...this.#bytesByDrive.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  /** All that have had a file. */
  get driveIds(): string[] {
    return [...this.#bytesByDrive.keys()];
  }

  bytesOn(driveId: string): number {
    return this.#bytesByDrive.get(driveId) ?? 0;
  }

  /** The files that drives have brought along, once, in ascending order. It reads nothing. */
  takeFound(): BacklogFile[] {
    const found = this.#parts.folders().flatMap((folder) =>
      folder.otherNames.splice(0).flatMap((name) => {
        const [, group, prevIndex] = namePattern.exec(name) ?? [];
        return group === undefined ? [] : [this.#add(folder, name, { group: Number(group), prevIndex: Number(prevIndex), isSealed: true })];
      }),
    );
    return found.toSorted((one, other) => one.prevIndex - other.prevIndex);
  }

  /** The first drive of the journal with space, so that few drives can take a backlog along. */
  async folderFor(sizeBytes: number): Promise<JournalFolder | null> {
    for (const folder of this.#parts.folders().filter(({ isHome }) => isHome)) {
      const freeBytes = await this.#timely(this.#parts.io.freeBytes(folder.directory));
      if (freeBytes >= freeFactor * (this.bytesOn(folder.driveId) + sizeBytes)) return folder;
    }
    return null;
  }

  begin(folder: JournalFolder, group: GroupId, prevIndex: number): BacklogFile {
    const tag = Buffer.from(this.#parts.random.bytes(new Uint8Array(4))).toString("hex");
    const name = this.mayLast() ? `backlog-${group}_${prevIndex}_${tag}.log` : `filling-${tag}.tmp`;
    return this.#add(folder, name, { group, prevIndex, isSealed: false });
  }

  #add({ driveId, directory }: JournalFolder, name: string, facts: Pick<BacklogFile, "group" | "prevIndex" | "isSealed">): BacklogFile {
    const file = { ...facts, driveId, path: `${directory}/${name}`, lastIndex: facts.prevIndex, sizeBytes: 0, written: Promise.resolve() };
    this.#all.add(file);
    return file;
  }

  #resize(file: BacklogFile, sizeBytes: number): void {
    if (!this.#all.has(file)) return;
    this.#bytesByDrive.set(file.driveId, this.bytesOn(file.driveId) + sizeBytes - file.sizeBytes);
    file.sizeBytes = sizeBytes;
  }

  append(file: BacklogFile, bytes: Uint8Array): Promise<void> {
    const offsetBytes = file.sizeBytes;
    this.#resize(file, offsetBytes + bytes.length);
    const writing = this.#use(file, offsetBytes === 0, (open) => this.#parts.io.write(open, [bytes], offsetBytes));
    file.written = Promise.allSettled([writing]);
    return this.#timely(writing);
  }

  read(file: BacklogFile, bytesMax: number): Promise<Buffer> {
    const read = async (open: IoFile): Promise<Buffer> => {
      const bytes = Buffer.alloc(Math.min(open.sizeBytes, bytesMax));
      return bytes.length === 0 ? bytes : bytes.subarray(0, await this.#parts.io.read(open, bytes, 0));
    };
    return this.#timely(this.#use(file, false, read));
  }

  /** A file that cannot be opened shows when it is read. */
  async measure(file: BacklogFile): Promise<void> {
    if (this.#all.has(file)) await this.#quietly(this.#use(file, false, async ({ sizeBytes }) => this.#resize(file, sizeBytes)));
  }

  /** The next start finds a file that stays. */
  remove(file: BacklogFile): void {
    const { io, folders } = this.#parts;
    this.#resize(file, 0);
    this.#all.delete(file);
    const unlink = async (): Promise<void> => {
      await file.written;
      if (folders().some(({ driveId }) => driveId === file.driveId)) await io.unlink(file.path);
    };
    const removal = this.removed(file.driveId).then(() => this.#quietly(unlink()));
    this.#removals.set(file.driveId, removal);
  }

  async removed(driveId: string): Promise<void> {
    await this.#removals.get(driveId);
  }

  async #use<T>({ path }: BacklogFile, isNew: boolean, work: (open: IoFile) => Promise<T>): Promise<T> {
    const { io } = this.#parts;
    const open = await io.open(path, { ...openPlain, create: isNew, exclusive: isNew });
    try {
      return await work(open);
    } finally {
      await io.close(open);
    }
  }

  async #timely<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const watched = work.finally(() => (isDone = true));
    await waitAtMost(this.#parts.clock, patienceMs, watched);
    if (!isDone) throw new CfsError("TIMED_OUT", "a drive of the backlog does not answer");
    return work;
  }

  async #quietly(work: Promise<void>): Promise<void> {
    await this.#timely(work).catch((reason: unknown) => {
      if (isDefect(reason)) throw reason;
      this.#parts.logger.debug("a file of the backlog cannot be reached", { reason: CfsError.from(reason).message });
    });
  }
}
