/**
 * Which clients may take their locks and open files again after a restart.
 *
 * Invariant: a client is on stable storage before it gets its first lock or share reservation. The
 * grace period does not happen if no client is recorded, and ends when all of them are back. It
 * lasts longer for a client that is still reclaiming, up to three times its usual length.
 */
import { Serial } from "@cfs/core";
import type { FileId } from "../shares/file-tree.ts";
import { decodeFileRecord } from "./file-record-format.ts";
import type { FileRecord } from "./file-record-format.ts";

export interface LockedFiles {
  readonly fileIds: readonly FileId[];
  /** The gateway does not hold all locks of its clients: it has just begun, or is about to end. */
  readonly isChangingHands: boolean;
}

/** Keeps others from locked files while no gateway holds their locks. */
export interface LockKeeper {
  /** To be called each second, and with `added` before each lock. That file is among the ids. */
  keep(locked: LockedFiles, added?: FileId): Promise<void>;
}

export interface LockRecords {
  /** It is higher than at any earlier start that gave a lock. */
  readonly startCount: number;
  /** The clients that had locks or open files when it stopped, and `file-record-format.ts`. */
  readonly clients: readonly string[];
  readonly keeper?: LockKeeper;
  save(clients: readonly string[]): Promise<void>;
}

const stretchMax = 3;

export class Grace {
  readonly awaited: Set<string>;
  /** From before the restart. */
  readonly files: readonly FileRecord[];
  readonly #records: LockRecords;
  readonly #current = new Map<string, Promise<void>>();
  readonly #saves = new Serial();
  /** Until when each client that has begun to reclaim may take its next step. */
  readonly #reclaiming = new Map<string, number>();
  readonly #stepSeconds: number;
  readonly #usualEndSec: number;
  #ageSec = 0;
  /** A save that waits for its turn. */
  #nextSave: Promise<void> | null = null;

  constructor(records: LockRecords, seconds: number) {
    this.#records = records;
    this.awaited = new Set(records.clients.filter((key) => decodeFileRecord(key) === null));
    this.files = records.clients.flatMap((key) => decodeFileRecord(key) ?? []);
    for (const key of records.clients) if (!this.awaited.has(key)) this.#current.set(key, Promise.resolve());
    this.#usualEndSec = seconds;
    this.#stepSeconds = Math.ceil(seconds / 2);
  }

  get keeper(): LockKeeper | undefined {
    return this.#records.keeper;
  }

  get usualSeconds(): number {
    return this.#usualEndSec;
  }

  get secondsLeft(): number {
    return this.awaited.size === 0 ? 0 : Math.max(1, this.#endSec - this.#ageSec);
  }

  get #endSec(): number {
    const wantedSec = [...this.#reclaiming.values()].reduce((one, other) => Math.max(one, other), this.#usualEndSec);
    return Math.min(wantedSec, stretchMax * this.#usualEndSec);
  }

  /** Whether the client may reclaim now. If so, the period waits for its next step. */
  admitReclaim(client: string): boolean {
    if (!this.awaited.has(client)) return false;
    this.#reclaiming.set(client, this.#ageSec + 1 + this.#stepSeconds);
    return true;
  }

  has(key: string): boolean {
    return this.#current.has(key);
  }

  /** Resolves when the client is recorded, and every removal before it. */
  async remember(client: string): Promise<void> {
    if (!this.#current.has(client)) this.#current.set(client, this.#save());
    try {
      await this.#current.get(client);
      await this.#saves.ended();
    } catch (reason) {
      this.#current.delete(client);
      throw reason;
    }
  }

  /** Removes the record of every client that has nothing to reclaim. */
  async keepOnly(hasState: (client: string) => boolean): Promise<void> {
    const idle = [...this.#current.keys()].filter((client) => !hasState(client));
    for (const client of idle) this.#current.delete(client);
    if (idle.length > 0) await this.#save();
  }

  /** The client will reclaim nothing more. */
  async complete(client: string): Promise<void> {
    this.#reclaiming.delete(client);
    if (this.awaited.delete(client)) await this.#save();
  }

  async tick(): Promise<void> {
    if (this.awaited.size === 0 || ++this.#ageSec < this.#endSec) return;
    this.#reclaiming.clear();
    this.awaited.clear();
    await this.#save();
  }

  #save(): Promise<void> {
    return (this.#nextSave ??= this.#saves.run(async () => {
      // The changes of this turn share one write.
      await Promise.resolve();
      this.#nextSave = null;
      await this.#records.save([...new Set([...this.awaited, ...this.#current.keys()])]);
    }));
  }
}
