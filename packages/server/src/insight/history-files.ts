/**
 * Keeps the history of this node in `history.log` on up to three of its drives.
 *
 * Invariant: nobody waits for a drive here, except the start and the stop for a moment. A drive
 * that has missed a record gets the whole file again with the next one.
 */
import { constants, open, readFile, stat } from "node:fs/promises";
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { mustBeInPlace, writePrivate } from "@cfs/drives";
import type { TextCipher } from "@cfs/storage";
import { decodeHistory, encodeHistory } from "./history-format.ts";
import type { HistoryRecord } from "./history-format.ts";
import type { History } from "./history.ts";

export interface HistoryFilesParts {
  readonly history: History;
  /** Those that are in service now. */
  readonly drives: () => readonly { readonly path: string; readonly driveId: string }[];
  readonly keys: TextCipher;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Copy {
  /** How far the file has the history. Null: it must be written anew. */
  position: string | null;
  appendedCount: number;
  writing: Promise<void> | null;
}

const fileName = "history.log";
const copiesMax = 3;
const waitMs = 1_000;
/** Then the file is written anew, without the records that the history has dropped. */
const appendedMax = 2_000;
/** Beyond any file that a server writes. */
const fileBytesMax = 64 << 20;

export class HistoryFiles {
  readonly #parts: HistoryFilesParts;
  /** By drive. */
  readonly #copies = new Map<string, Copy>();
  readonly #reading: Promise<unknown>;
  #isRead = false;
  #isClosed = false;

  /** Begins to read. */
  constructor(parts: HistoryFilesParts) {
    this.#parts = parts;
    const reads = parts.drives().map(({ path }) => this.#read(`${path}/${fileName}`));
    // One drive that hangs must not keep the others from being written.
    this.#reading = Promise.race(reads)
      .then(() => waitAtMost(parts.clock, 10 * waitMs, Promise.all(reads)))
      .then(() => {
        this.#isRead = true;
        this.save();
      });
  }

  async #read(file: string): Promise<void> {
    try {
      if ((await stat(file)).size <= fileBytesMax)
        this.#parts.history.add(decodeHistory(this.#parts.keys.openText(file, await readFile(file, "utf8"))));
    } catch (reason) {
      const { code, message } = CfsError.from(reason);
      if (code !== "NOT_FOUND") this.#parts.logger.debug("a copy of the history was not read", { file, reason: message });
    }
  }

  /** Resolves when the drives are read, or have had their time. */
  whenRead(): Promise<void> {
    return waitAtMost(this.#parts.clock, waitMs, this.#reading);
  }

  save(): void {
    if (!this.#isRead || this.#isClosed) return;
    const drives = this.#parts.drives().slice(0, copiesMax);
    for (const id of this.#copies.keys()) if (!drives.some(({ driveId }) => driveId === id)) this.#copies.delete(id);
    for (const { path, driveId } of drives) {
      const copy = this.#copies.get(driveId) ?? { position: null, appendedCount: 0, writing: null };
      this.#copies.set(driveId, copy);
      copy.writing ??= this.#write(path, driveId, copy).finally(() => (copy.writing = null));
    }
  }

  async #write(path: string, driveId: string, copy: Copy): Promise<void> {
    const { history, keys, logger } = this.#parts;
    const file = `${path}/${fileName}`;
    try {
      while (copy.position !== history.position) {
        await mustBeInPlace({ path, driveId });
        const from = copy.appendedCount < appendedMax ? copy.position : null;
        const { records, position } = history.page(from ?? "", Number.POSITIVE_INFINITY);
        await (from === null ? writePrivate : append)(file, keys.sealText(file, encodeHistory(records)));
        copy.appendedCount = from === null ? 0 : copy.appendedCount + records.length;
        copy.position = position;
      }
    } catch (reason) {
      copy.position = null;
      logger.debug("a copy of the history was not written", { path, reason: CfsError.from(reason).message });
    }
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return waitAtMost(this.#parts.clock, waitMs, Promise.all([...this.#copies.values()].flatMap(({ writing }) => writing ?? [])));
  }
}

/** For the drives of a server that does not run. Its next start reads the record. */
export async function addToHistory(paths: readonly string[], keys: TextCipher, record: HistoryRecord): Promise<void> {
  for (const file of paths.slice(0, copiesMax).map((path) => `${path}/${fileName}`))
    // A crash may have cut the last line.
    await append(file, keys.sealText(file, `\n${encodeHistory([record])}`), constants.O_CREAT);
}

async function append(path: string, text: string, flags = 0): Promise<void> {
  await using file = await open(path, constants.O_WRONLY | constants.O_APPEND | constants.O_NOFOLLOW | flags, 0o600);
  await file.writeFile(text);
  await file.datasync();
}
