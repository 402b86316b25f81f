/**
 * Collects changes and commits them, one commit at a time: after a short delay, when much has been
 * written, and when somebody waits. While requests of programs queue up, a commit that nobody waits
 * for would slow them down. It then begins only when it is full, or after a second.
 *
 * Invariant: writers wait while the next commit is full. So the parity is never more than two
 * commits behind. After a commit has failed no other one runs, and the next start rolls it back.
 */
import { CfsError, Serial } from "@cfs/core";
import type { Body } from "../catalog/body.ts";
import type { Drive } from "../drives/drive.ts";
import { refusal } from "../refusal.ts";
import type { Store } from "../store.ts";
import { Commit, mayRemove } from "./commit.ts";
import { type Move, needsRepack, readRepack } from "./repack.ts";

const delayMs = 200;
const busyDelayMs = 1000;
/** One program can cause two at a time, because it does not wait for the release of a file. */
const busyRequestsMin = 3;
/** The pool counts as busy for this long after it has seen such a queue. */
const busyMs = 50;
const deadMax = 8192;
/** A batch of stripes is deleted from and then repacked, and each commit may wait for its turn. */
const commitsPerBatch = 4;

/** The changes of one commit. Blocks and metadata have a maximum each. */
interface Load {
  blockBytes: number;
  metadataBytes: number;
  sinceMs: number;
}

const noLoad = (): Load => ({ blockBytes: 0, metadataBytes: 0, sinceMs: Number.POSITIVE_INFINITY });

export class Commits {
  readonly #store: Store;
  readonly #isForced: boolean;
  readonly #serial = new Serial();
  readonly #written = new Set<Body>();
  readonly #reencoded = new Set<number>();
  #next: Promise<void> | null = null;
  #begun = Promise.withResolvers<void>();
  #cancelTimer: (() => void) | null = null;
  #waiting = noLoad();
  #running = noLoad();
  #busyUntilMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;
  #hasRepacked = false;
  failure: CfsError | null = null;
  /** The longest time that a change has waited for its parity. */
  lagMsMax = 0;
  /** Set when a drive that is online has missed something. The healer resets it. */
  needsHealing = true;
  /** Of programs, since the start. */
  requestCount = 0;

  constructor(store: Store, isForced: boolean) {
    this.#store = store;
    this.#isForced = isForced;
  }

  get lag(): { readonly bytes: number; readonly ms: number } {
    const sinceMs = Math.min(this.#waiting.sinceMs, this.#running.sinceMs);
    const bytes = [this.#waiting, this.#running].reduce((sum, load) => sum + load.blockBytes + load.metadataBytes, 0);
    return { bytes, ms: Math.max(0, this.#store.clock.monotonicMs() - sinceMs) };
  }

  get isFull(): boolean {
    return this.#fill >= 1;
  }

  get #fill(): number {
    return Math.max(this.#waiting.blockBytes, this.#waiting.metadataBytes) / this.#store.space.commitBytes;
  }

  /** Changes would destroy parity that is of use again when the missing drives return. */
  get isReadOnly(): boolean {
    const { drives } = this.#store;
    return this.failure !== null || (!this.#isForced && drives.needReturn);
  }

  /** It only adds redundancy, unless it would make the parity of a missing drive stale. */
  get mayReencode(): boolean {
    return !this.isReadOnly || (this.failure === null && this.#store.drives.parity.every(({ isOnline }) => isOnline));
  }

  get isDeleting(): boolean {
    return this.#dead(1).length > 0;
  }

  /** Whether further commits may free space. */
  get isFreeing(): boolean {
    return this.isDeleting || this.#toRepack !== undefined;
  }

  /**
   * Enough commits to finish the deletes so far and their repacks. Zero if `drive` gains nothing
   * from them.
   */
  commitsToFree(drive: Drive | null): number {
    const { catalog, drives, space } = this.#store;
    const dead = this.#dead(Number.POSITIVE_INFINITY);
    if (drive !== null && !dead.some(({ column }) => column === drive.record.index) && !needsRepack(this.#store, drive)) return 0;
    const looseCount = drives.data.reduce((sum, { record }) => sum + catalog.stripes.column(record.index).loose.size, 0);
    const count = dead.reduce((sum, { stripes }) => sum + 1 + stripes.count, looseCount);
    return commitsPerBatch * Math.ceil(count / space.commitBlocks);
  }

  /** Repacks and deletes take turns. A missing level must not get stale without need. */
  get #toRepack(): Drive | undefined {
    const { catalog, drives } = this.#store;
    if (this.isReadOnly || drives.needReturn || drives.parity.some(({ isOnline }) => !isOnline)) return undefined;
    if (this.#hasRepacked && this.isDeleting) return undefined;
    const looseCount = ({ record }: Drive): number => catalog.stripes.column(record.index).loose.size;
    return drives.data.filter((drive) => needsRepack(this.#store, drive)).sort((one, other) => looseCount(other) - looseCount(one))[0];
  }

  mustBeWritable(): void {
    if (!this.isReadOnly) return;
    const next = "connect or replace the drives; to give up their files: cfs pool mount --force";
    throw this.failure ?? refusal("READ_ONLY", "more drives are missing than the parity covers", next);
  }

  /** For changes of the tree. Those of a crashed process must come first. */
  mustAcceptChanges(): void {
    this.mustBeWritable();
    if (this.#store.redo.obstacle !== null) throw this.#store.redo.obstacle;
  }

  /** `count` requests of programs were waiting at the same time. */
  sawRequests(count: number): void {
    this.requestCount += count;
    if (count >= busyRequestsMin) this.#busyUntilMs = this.#store.clock.monotonicMs() + busyMs;
  }

  /** `bytes` is what a change of metadata costs the next commit. */
  changed(bytes: number, body: Body | null = null): void {
    this.#waiting.metadataBytes += bytes;
    this.#noteChange(bytes, body);
  }

  /** The same for a change of blocks. */
  changedBlocks(bytes: number, body: Body | null = null): void {
    this.#waiting.blockBytes += bytes;
    this.#noteChange(bytes, body);
  }

  #noteChange(bytes: number, body: Body | null): void {
    if (body !== null) this.#written.add(body);
    if (this.#cancelTimer === null) {
      this.#waiting.sinceMs = this.#store.clock.monotonicMs();
      this.#cancelTimer = this.#store.clock.after(delayMs, () => this.#whenDue());
    }
    if (bytes > 0 && this.#next === null && this.#fill >= 0.5 && !this.#mayWait) this.start();
  }

  get #mayWait(): boolean {
    const nowMs = this.#store.clock.monotonicMs();
    return nowMs < this.#busyUntilMs && nowMs - this.#waiting.sinceMs < busyDelayMs && !this.isFull;
  }

  #whenDue(): void {
    if (this.#mayWait) this.#cancelTimer = this.#store.clock.after(busyMs, () => this.#whenDue());
    else this.start();
  }

  isPending(body: Body): boolean {
    return this.#written.has(body) || body.frozen !== null || body.isNew || body.sizeBytes !== body.storedBytes;
  }

  reencode(index: number): void {
    this.#reencoded.add(index);
    this.changedBlocks(this.#store.config.blockBytes);
  }

  /** No inode has this body any more. */
  discard(body: Body): void {
    const { catalog, buffers } = this.#store;
    for (const { bytes } of body.dirty?.values() ?? []) buffers.give(bytes);
    body.dirty = null;
    body.ino = 0;
    this.#written.delete(body);
    catalog.damaged.delete(body);
    catalog.dead.add(body);
    this.changed(0);
  }

  async whenNotFull(): Promise<void> {
    while (this.isFull && this.failure === null) {
      this.start();
      await this.#begun.promise;
    }
    if (this.failure !== null) throw this.failure;
  }

  /**
   * Resolves when all changes so far are on the data drives, in the parity and in the content
   * files.
   */
  commit(): Promise<void> {
    return (this.#next ??= this.#serial.run(() => this.#run()));
  }

  /** Resolves when all changes so far would outlive this process. */
  async whenKept(): Promise<void> {
    await this.#store.redo.flush();
    if (this.#store.redo.hasGap) await this.commit();
  }

  /** A commit for a caller that does not wait. `failure` and the log have the result. */
  start(): void {
    if (this.#next === null && !this.#isClosed) this.commit().catch(() => undefined);
  }

  /** Runs between two commits. The work must not wait for one. */
  exclusive<T>(work: () => T | Promise<T>): Promise<T> {
    return this.#serial.run(work);
  }

  /** From now on only `commit` starts one. */
  stop(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
  }

  async #run(): Promise<void> {
    try {
      await this.#store.drives.checkLabels();
      const loose = this.#toRepack;
      const moves = loose === undefined ? [] : await readRepack(this.#store, loose);
      this.#hasRepacked = moves.length > 0;
      this.#next = null;
      if (this.failure !== null) throw this.failure;
      const onSaved = this.#store.redo.freeze();
      const commit = this.#freeze(moves);
      await commit?.run();
      onSaved();
      if (commit?.hasFailures === true) this.needsHealing = true;
      this.lagMsMax = Math.max(this.lagMsMax, this.lag.ms);
      this.#running = noLoad();
      if ((commit !== null && this.#isBehindWithDeletes) || this.#toRepack !== undefined) this.start();
    } catch (reason) {
      if (this.failure === null)
        this.#store.logger.error("the pool accepts no more changes", { reason: (reason as Error).stack ?? String(reason) });
      this.failure ??= refusal("IO", CfsError.from(reason).text, "check the drives, then unmount and mount the pool");
      this.#begun.resolve();
      throw this.failure;
    }
  }

  /** If a timer runs, its commit goes on with them. Otherwise each unlink would start a commit. */
  get #isBehindWithDeletes(): boolean {
    const dead = this.#dead(deadMax);
    const isMuch = dead.length === deadMax || dead.some(({ stripes }) => stripes.count > 4);
    return isMuch || (dead.length > 0 && this.#cancelTimer === null);
  }

  #freeze(moves: readonly Move[]): Commit | null {
    const { content, drives } = this.#store;
    const reencoded = !this.mayReencode ? [] : [...this.#reencoded];
    // A repack and the deletes share their spare slots.
    const dead = moves.length > 0 ? [] : this.#dead(deadMax);
    const work = { written: [...this.#written], reencoded, dead, moves, isForced: this.#isForced };
    this.#written.clear();
    this.#reencoded.clear();
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#running = this.#waiting;
    this.#waiting = noLoad();
    this.#begun.resolve();
    this.#begun = Promise.withResolvers();
    const hasWork =
      work.written.length + reencoded.length + dead.length + moves.length > 0 || drives.data.some(({ names }) => names.resultCount > 0);
    return hasWork || content.hasChanges ? new Commit(this.#store, work) : null;
  }

  #dead(countMax: number): Body[] {
    const found: Body[] = [];
    if (this.isReadOnly) return found;
    for (const body of this.#store.catalog.dead) {
      if ((body.stripes.count > 0 || mayRemove(this.#store.drives.of(body))) && found.push(body) === countMax) break;
    }
    return found;
  }
}
