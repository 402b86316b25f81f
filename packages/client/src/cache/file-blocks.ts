/**
 * Which blocks a file consists of. The servers are asked once for each window of 64 blocks.
 *
 * Invariant: a name counts only if the file has kept its content, and the session its connection,
 * from the question until the answer. After a new welcome the servers may have been restored, and
 * then numbers of inodes and cuts mean other things.
 */
import { blockNamesMax, ChurnMap, namedBlockBytes, RecentMap } from "@cfs/core";
import type { BlockName, BlockNames, Clock, InodeNumber } from "@cfs/core";
import type { StoredFile } from "@cfs/vfs";
import type { Block } from "./block-store.ts";
import { NameTable } from "./name-table.ts";

export interface NamingRemote {
  readonly welcomeCount: number;
  /** False while a server is too old for it. */
  readonly namesBlocks: boolean;
  fetchBlockNames(cut: number, ino: InodeNumber, firstBlock: number, count: number): Promise<BlockNames>;
}

export interface FileBlock extends Block {
  readonly file: StoredFile;
  readonly index: number;
  readonly welcomeCount: number;
}

/** A window with data in the log is being written. A question for each read would slow it down. */
const restMs = 2_000;

export function blockCountOf({ sizeBytes }: Pick<StoredFile, "sizeBytes">): number {
  return Math.ceil(sizeBytes / namedBlockBytes);
}

export class FileBlocks {
  /** Null until a server has said it. */
  isSecret: boolean | null = null;
  readonly #remote: NamingRemote;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #bytesMax: number;
  readonly #asked = new ChurnMap<string, Promise<BlockNames["names"]>>();
  readonly #restsUntilMs = new RecentMap<string, number>(1_024);
  #table: NameTable;
  #welcomeCount: number;

  constructor(remote: NamingRemote, clock: Pick<Clock, "monotonicMs">, bytesMax: number) {
    this.#remote = remote;
    this.#clock = clock;
    this.#bytesMax = bytesMax;
    this.#table = new NameTable(bytesMax);
    this.#welcomeCount = remote.welcomeCount;
  }

  /** What the file has at this place is still what the name stands for, and has always been. */
  isCurrent({ file, welcomeCount }: Pick<FileBlock, "file" | "welcomeCount">): boolean {
    return welcomeCount === this.#remote.welcomeCount && file.isCurrent();
  }

  /** Without a question. */
  known(file: StoredFile, index: number): FileBlock | null {
    if (this.#welcomeCount !== this.#remote.welcomeCount) {
      this.#welcomeCount = this.#remote.welcomeCount;
      this.#table = new NameTable(this.#bytesMax);
    }
    return this.#blockOf(file, index, this.#table.get(file, index), this.#welcomeCount);
  }

  /** Null if the block has no name now. It does not reject. */
  async find(file: StoredFile, index: number): Promise<FileBlock | null> {
    const known = this.known(file, index);
    if (known !== null) return known;
    const first = index - (index % blockNamesMax);
    const window = `${file.cut}/${file.ino}/${first}`;
    if (this.#clock.monotonicMs() < (this.#restsUntilMs.get(window) ?? 0)) return null;
    const welcomeCount = this.#welcomeCount;
    const key = `${window}/${file.version}/${welcomeCount}`;
    const asking = this.#asked.get(key) ?? this.#ask(file, first, window).finally(() => this.#asked.delete(key));
    this.#asked.set(key, asking);
    return this.#blockOf(file, index, (await asking)[index - first] ?? null, welcomeCount);
  }

  async #ask(file: StoredFile, first: number, window: string): Promise<BlockNames["names"]> {
    const welcomeCount = this.#welcomeCount;
    const count = Math.min(blockNamesMax, blockCountOf(file) - first);
    // The read itself meets the reason again, and reports it.
    const answer = await this.#remote.fetchBlockNames(file.cut, file.ino, first, count).catch(() => null);
    if (answer === null || answer.names.includes(null)) this.#restsUntilMs.set(window, this.#clock.monotonicMs() + restMs);
    if (answer === null || !this.isCurrent({ file, welcomeCount })) return [];
    for (const [at, name] of answer.names.entries()) {
      if (name === null) continue;
      // Servers get their keys one after the other. The first one decides for all.
      this.isSecret ||= answer.isSecret;
      this.#table.set(file, first + at, name);
    }
    return answer.names;
  }

  #blockOf(file: StoredFile, index: number, name: BlockName | null, welcomeCount: number): FileBlock | null {
    const sizeBytes = Math.min(namedBlockBytes, file.sizeBytes - index * namedBlockBytes);
    return name === null ? null : { name, sizeBytes, isSecret: this.isSecret === true, file, index, welcomeCount };
  }
}
