/**
 * Fetches the small files of a directory ahead: their names, and their data while the store has
 * free space. Each would otherwise cost its reader two round trips.
 */
import { inParallel, namedBlockBytes } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { StoredFile } from "@cfs/vfs";
import type { BlockStore } from "./block-store.ts";
import { DirectoryRounds } from "./directory-rounds.ts";
import type { FileBlock, FileBlocks } from "./file-blocks.ts";
import type { Fills } from "./fills.ts";

export interface SmallFilesParts {
  readonly store: BlockStore;
  readonly blocks: FileBlocks;
  readonly fills: Fills;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Of one round. More would delay the reads for which programs wait. */
const fetchesMax = 4;

function isSmall({ sizeBytes }: StoredFile): boolean {
  return sizeBytes > 0 && sizeBytes <= namedBlockBytes;
}

export class SmallFiles {
  readonly #parts: SmallFilesParts;
  readonly #names: DirectoryRounds;
  readonly #data: DirectoryRounds;
  #isClosed = false;

  constructor(parts: SmallFilesParts) {
    this.#parts = parts;
    this.#names = new DirectoryRounds(parts, {
      firstMissCount: 2,
      filesPerMiss: 512,
      runningMax: 8,
      work: (...page) => this.#name(...page),
    });
    this.#data = new DirectoryRounds(parts, { firstMissCount: 8, filesPerMiss: 16, runningMax: 2, work: (...page) => this.#fill(...page) });
  }

  lacksName(file: StoredFile): void {
    if (isSmall(file)) this.#names.noteMiss(file);
  }

  lacksData(file: StoredFile): void {
    if (isSmall(file) && this.#hasRoom) this.#data.noteMiss(file);
  }

  close(): void {
    this.#isClosed = true;
    this.#names.close();
    this.#data.close();
  }

  get #hasRoom(): boolean {
    const { store, fills } = this.#parts;
    return !this.#isClosed && !fills.isBehind && store.figures.freeBytes >= fetchesMax * namedBlockBytes;
  }

  async #name(files: readonly StoredFile[], countMax: number): Promise<number> {
    const { blocks } = this.#parts;
    const unknown = files.filter((file) => isSmall(file) && blocks.known(file, 0) === null).slice(0, countMax);
    await Promise.all(unknown.map((file) => blocks.find(file, 0)));
    return unknown.length;
  }

  async #fill(files: readonly StoredFile[], countMax: number): Promise<number> {
    const { store, blocks } = this.#parts;
    if (!this.#hasRoom) return Infinity;
    const named = (await Promise.all(files.filter(isSmall).map((file) => blocks.find(file, 0)))).filter((block) => block !== null);
    const isThere = await store.has(named);
    const missing = named.filter((_, at) => isThere[at] !== true).slice(0, countMax);
    let isFull = false;
    await inParallel(missing, fetchesMax, async (block) => {
      if (!isFull && !(await this.#fillOne(block))) isFull = true;
    });
    return isFull ? Infinity : missing.length;
  }

  /** False if the store takes no more. */
  async #fillOne(block: FileBlock): Promise<boolean> {
    const { store, fills } = this.#parts;
    if (!this.#hasRoom) return false;
    // A reader may have come first since the page was checked.
    if (fills.running(block) !== undefined || (await store.has([block]))[0] === true) return true;
    return (await fills.of(block, { reason: "ahead" }).ended) !== "full";
  }
}
