/**
 * Applies the commands of a store, and makes them durable in two ways.
 *
 * A checkpoint stores the written bytes as a pack, and then the changed records. Every command gets
 * into one. If somebody waits for a few small commands, they also go to the intent log at once.
 * A tree in memory needs neither for a sync, because nothing makes it outlive the process.
 *
 * Invariant: no command is applied while a checkpoint stores its pack, so the records of a
 * checkpoint name only durable bytes. The log goes on meanwhile.
 */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, Fifo, Serial } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { RemoteListener } from "@cfs/vfs";
import { frameBytesMax } from "./intent-log.ts";
import type { IntentLog } from "./intent-log.ts";
import { bytesOf } from "./log-format.ts";
import type { LogEntry } from "./log-format.ts";
import { packBytes } from "./packs.ts";
import type { StoredNamespace } from "./stored-namespace.ts";

export interface CommitterParts {
  readonly namespace: StoredNamespace;
  readonly logger: Logger;
  /** False if file data counts as durable only in its content store. */
  readonly mayLogData: boolean;
  /** The metadata or the content is in memory, so the tree ends with the process. */
  readonly isInMemory: boolean;
  readonly freeBytes: () => number;
  /** The metadata cannot be written. Nothing becomes durable any more. */
  readonly onFailure: (reason: unknown) => void;
}

export interface Submitted extends LogEntry {
  readonly release: (() => void) | null;
}

type Listener = Pick<RemoteListener, "onProgress" | "onRejected">;

/** Other calls wait while a checkpoint encodes its records. */
const commandsPerCheckpoint = 1024;
const retryMs = 1000;

/** Commands in order, with the size of their payloads. */
class Commands extends Fifo<Submitted> {
  payloadBytes = 0;

  add(command: Submitted): void {
    this.push(command);
    this.payloadBytes += bytesOf(command.payload);
  }

  takeUpTo(seq: number, each?: (command: Submitted) => void): void {
    for (let next = this.first; next !== undefined && next.seq <= seq; next = this.first) {
      this.shift();
      this.payloadBytes -= bytesOf(next.payload);
      each?.(next);
    }
  }
}

export class Committer {
  isStopped = false;
  readonly #parts: CommitterParts;
  readonly #listener: Listener;
  readonly #unapplied = new Fifo<Submitted>();
  readonly #undurable = new Commands();
  /** These are in no durable checkpoint. */
  readonly #unsaved = new Commands();
  readonly #requests = new Fifo<{ readonly afterSeq: number; readonly run: () => void }>();
  readonly #turns = new Serial();
  #log: IntentLog | null;
  #lastSeq = 0;
  #wantedSeq = 0;
  #durableSeq = 0;
  /** At the last checkpoint. */
  #freeBytes: number;
  #isPaused = false;
  #isLogging = false;
  #isSaving = false;

  constructor(parts: CommitterParts, listener: Listener) {
    this.#parts = parts;
    this.#listener = listener;
    this.#log = parts.namespace.log;
    this.#freeBytes = parts.freeBytes();
  }

  submit(command: Submitted): void {
    this.#lastSeq = command.seq;
    this.#unapplied.push(command);
    this.#undurable.add(command);
    this.#unsaved.add(command);
    this.#saveIfDue();
  }

  get isApplied(): boolean {
    return this.#unapplied.length === 0;
  }

  /** Runs a request when the namespace has all commands so far, but never within this call. */
  whenApplied(run: () => void): void {
    this.#requests.push({ afterSeq: this.#lastSeq, run });
    queueMicrotask(() => this.#apply());
  }

  /** Somebody waits for all commands so far. */
  hurry(): void {
    this.#wantedSeq = this.#lastSeq;
    this.#serveWaiters();
  }

  #serveWaiters(): void {
    if (this.#isLogging || this.#durableSeq >= this.#wantedSeq) return;
    this.#isLogging = true;
    if (this.#parts.isInMemory) queueMicrotask(() => this.#reportApplied());
    // Calls that have arrived together share the write.
    else setImmediate(() => this.#writeFrame());
  }

  /** Above the size of a pack the clients wait for the checkpoint, which limits their buffers. */
  #reportApplied(): void {
    this.#isLogging = false;
    this.#apply();
    if (this.isApplied && this.#unsaved.payloadBytes < packBytes) this.#progress(this.#lastSeq);
    else if (!this.isStopped) this.#save();
  }

  #writeFrame(): void {
    this.#isLogging = false;
    if (this.isStopped || this.#durableSeq >= this.#wantedSeq) return;
    const seq = this.#lastSeq;
    const isSmall = this.#undurable.payloadBytes <= (this.#parts.mayLogData ? frameBytesMax : 0);
    const writing = isSmall ? this.#log?.append(this.#undurable, seq) : null;
    if (!writing) return this.#save();
    this.#isLogging = true;
    const end = (durableSeq: number): void => {
      this.#isLogging = false;
      this.#progress(durableSeq);
    };
    writing.then(
      () => end(seq),
      (reason: unknown) => {
        this.#parts.logger.error("the intent log has failed; syncs are slower until a restart", { reason: CfsError.from(reason).message });
        this.#log = null;
        end(0);
      },
    );
    // The disk works meanwhile.
    setImmediate(() => this.#apply());
  }

  #progress(seq: number): void {
    if (this.isStopped) return;
    this.#durableSeq = Math.max(this.#durableSeq, seq);
    this.#undurable.takeUpTo(seq);
    const loggedBytes = this.#unsaved.payloadBytes - this.#undurable.payloadBytes;
    this.#listener.onProgress({ durableSeq: this.#durableSeq, availableBytes: Math.max(0, this.#freeBytes - loggedBytes) });
    this.#serveWaiters();
    this.#saveIfDue();
  }

  #apply(): void {
    const { namespace } = this.#parts;
    if (this.isStopped) return;
    try {
      while (!this.isApplied && !this.#isPaused && !namespace.packs.isFull) {
        const entry = this.#unapplied.shift() as Submitted;
        const { seq, command } = entry;
        const { errno } = namespace.apply(entry);
        if (errno !== 0)
          this.#listener.onRejected({ seq, errno, message: "the store rejected a change", ino: "ino" in command ? command.ino : 0 });
      }
    } catch (reason) {
      // Half of a command must never be committed.
      return this.#fail(reason);
    }
    while ((this.#requests.first?.afterSeq ?? Infinity) <= namespace.appliedSeq) this.#requests.shift()?.run();
  }

  #saveIfDue(): void {
    if (this.#unsaved.payloadBytes >= packBytes || this.#unsaved.length >= commandsPerCheckpoint || this.#log?.isHalfFull) this.#save();
  }

  #save(): void {
    if (this.#isSaving) return;
    this.#isSaving = true;
    this.checkpoint(() => undefined).then(
      () => {
        this.#isSaving = false;
        this.#serveWaiters();
        this.#saveIfDue();
      },
      (reason: unknown) => this.#fail(reason),
    );
  }

  /** Makes a checkpoint, which includes what the work changes. No command disturbs the work. */
  checkpoint<T>(work: () => T | Promise<T>): Promise<T> {
    return this.#turns.run(async () => {
      this.#apply();
      if (this.isStopped) throw new CfsError("AGAIN", "the store has stopped");
      this.#isPaused = true;
      await this.#orFail(this.#storePack());
      try {
        return await work();
      } finally {
        await this.#orFail(this.#commit());
      }
    });
  }

  /** While the content store is away, this waits and tries again. */
  async #storePack(): Promise<void> {
    const { namespace, logger } = this.#parts;
    for (let attempt = 0; ; attempt++) {
      try {
        return await namespace.packs.store();
      } catch (reason) {
        if (attempt % 30 === 0)
          logger.error("the content store takes no data; clients wait until it does", { reason: CfsError.from(reason).message });
        await namespace.packs.discardFailed();
        await delay(retryMs, undefined, { ref: false });
      }
    }
  }

  async #commit(): Promise<void> {
    const { namespace, freeBytes } = this.#parts;
    const seq = namespace.appliedSeq;
    const committing = namespace.commit();
    this.#isPaused = false;
    this.#apply();
    await committing;
    this.#log?.release(seq);
    this.#unsaved.takeUpTo(seq, ({ release }) => release?.());
    this.#freeBytes = freeBytes();
    this.#progress(seq);
  }

  #orFail(work: Promise<void>): Promise<void> {
    return work.catch((reason: unknown) => {
      this.#fail(reason);
      throw reason;
    });
  }

  #fail(reason: unknown): void {
    if (!this.isStopped) this.#parts.onFailure(reason);
    this.isStopped = true;
  }

  /** Afterwards the store does not need its log, unless it has failed. */
  async close(): Promise<void> {
    while (!this.isStopped && this.#unsaved.length > 0) await this.checkpoint(() => undefined);
    if (!this.isStopped) await this.checkpoint(() => this.#parts.namespace.endLog());
    await this.#turns.run(() => (this.isStopped = true));
  }
}
