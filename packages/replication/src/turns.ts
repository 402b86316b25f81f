/**
 * The turns of the multi-group driver: collect from every group that has something to do, one write
 * for all, one batch to each peer, apply.
 *
 * Turns overlap: the next one does not wait for the write of the last one. What a group has under
 * way ends in its order, and Raft decides whether a group may have more than one thing under way.
 * What takes long (staging and activating snapshots) runs aside and joins a later turn, so that it
 * holds up nobody else.
 */
import { tracing } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { EntryTraces } from "./entry-traces.ts";
import type { GroupLog, GroupUpdate } from "./group-log.ts";
import type { GroupReplica, Work } from "./group-replica.ts";
import type { Outbox } from "./outbox.ts";
import type { PeerId } from "./peers.ts";
import type { Standings } from "./standings.ts";

export interface TurnParts<Result> {
  readonly log: GroupLog;
  readonly clock: Clock;
  readonly outbox: Outbox;
  readonly standings: Pick<Standings, "keepMark" | "needsMark">;
  readonly traces: Pick<EntryTraces, "writing">;
  /** Runs a turn soon, once. */
  readonly schedule: (run: () => void) => void;
  /** As `schedule`, but before any other event. */
  readonly scheduleNow: (run: () => void) => void;
  readonly turnBytesMax: number;
  readonly onWritten: (groupCount: number, durationMs: number) => void;
  readonly onCollected: (replica: GroupReplica<Result>) => void;
  /** The log heard of a snapshot: old files may go. */
  readonly onSnapshotStored: () => void;
  /** No group has work for a turn. */
  readonly onIdle: () => void;
  readonly fail: (reason: unknown) => void;
}

const loneEntriesMin = 4;

export class Turns<Result> {
  readonly #parts: TurnParts<Result>;
  readonly #dirty: Set<GroupReplica<Result>> = new Set();
  /** Staged, to be written in the next turn. */
  #staged: Work<Result>[] = [];
  readonly #aside: Set<Promise<void>> = new Set();
  #isScheduled = false;
  #loneCount = 0;
  #isStopped = false;
  /** Ends a write that waits for room on the drive. */
  readonly #patience: AbortController = new AbortController();
  readonly writes: { begunCount: number; endedCount: number } = { begunCount: 0, endedCount: 0 };

  constructor(parts: TurnParts<Result>) {
    this.#parts = parts;
  }

  /** The group has something to do. */
  add(replica: GroupReplica<Result>): void {
    if (this.#mustWait(replica)) return;
    this.#dirty.add(replica);
    this.schedule();
  }

  /** True: it is looked at again when what it has under way is done. */
  #mustWait(replica: GroupReplica<Result>): boolean {
    if (replica.underWay.length === 0 || replica.raft.hasReady) return false;
    replica.isWoken = true;
    return true;
  }

  schedule(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    (this.isLone ? this.#parts.scheduleNow : this.#parts.schedule)(this.#scheduled);
  }

  readonly #scheduled = (): void => {
    this.#isScheduled = false;
    this.#run();
  };

  /**
   * Entries come one by one, as from a program that syncs each write. A wait would gather nothing.
   */
  get isLone(): boolean {
    return this.#loneCount >= loneEntriesMin;
  }

  /** To be called before the replica gets a proposal. */
  noteProposal({ waiters }: GroupReplica<Result>): void {
    const isAlone = waiters.isEmpty && this.writes.begunCount === this.writes.endedCount;
    this.#loneCount = isAlone ? this.#loneCount + 1 : 0;
  }

  /** Entries of other leaders come from many sockets, and should share their writes. */
  noteAppend(): void {
    this.#loneCount = 0;
  }

  /** The promise is owned here: close() waits for it, and its failure is told. */
  runAside(work: Promise<void>): void {
    const owned = work
      .catch((reason: unknown) => this.#parts.fail(reason))
      .finally(() => {
        this.#aside.delete(owned);
      });
    this.#aside.add(owned);
  }

  /** Writes for a group that has no part in turns. */
  writeAside(update: GroupUpdate): Promise<void> {
    return this.#store([update]);
  }

  #store(updates: readonly GroupUpdate[]): Promise<void> {
    return this.#parts.log.append(updates, { signal: this.#patience.signal });
  }

  /** Answers a peer that wants payloads. */
  async sendPayloads(
    replica: GroupReplica<Result>,
    to: PeerId,
    wanted: readonly { readonly index: number; readonly term: number }[],
  ): Promise<void> {
    for await (const payload of replica.desk.find(wanted)) {
      this.#parts.outbox.put(to, { type: "payloads", group: replica.group, payloads: [payload] });
      this.schedule();
    }
  }

  /** No turn begins any more. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Stops, and waits for what runs. */
  async close(): Promise<void> {
    this.stop();
    this.#patience.abort();
    while (this.#aside.size > 0) await Promise.all(this.#aside);
    this.#dirty.clear();
    this.#staged = [];
  }

  #run(): void {
    try {
      while (!this.#isStopped && (this.#dirty.size > 0 || this.#staged.length > 0)) {
        const works = this.#collect();
        this.#parts.outbox.flush();
        if (works.length === 0) break;
        this.#write(works);
      }
      if (!this.#isStopped) this.#parts.onIdle();
    } catch (reason) {
      this.#parts.fail(reason);
    }
  }

  #collect(): Work<Result>[] {
    const works = this.#staged;
    this.#staged = [];
    let sizeBytes = 0;
    for (const replica of this.#dirty) {
      if (sizeBytes >= this.#parts.turnBytesMax) break;
      this.#dirty.delete(replica);
      if (replica.isClosed || this.#mustWait(replica)) continue;
      const work = replica.collect();
      this.#parts.onCollected(replica);
      if (work === null) continue;
      replica.underWay.push(work);
      for (const { data } of work.update.entries) sizeBytes += data.length;
      for (const { bytes } of work.update.payloads) sizeBytes += bytes.length;
      const staging = replica.stage(work);
      if (staging === null) works.push(work);
      else this.runAside(this.#writeAfter(staging, work));
    }
    return works;
  }

  async #writeAfter(staging: Promise<void>, work: Work<Result>): Promise<void> {
    await staging;
    if (work.replica.isClosed) return;
    this.#staged.push(work);
    this.schedule();
  }

  #write(works: readonly Work<Result>[]): void {
    const updates = works.filter(({ mustWrite, replica }) => mustWrite && !replica.isClosed).map(({ update }) => update);
    if (updates.length > 0) this.runAside(this.#append(updates, works));
    else this.#complete(works);
  }

  async #append(updates: readonly GroupUpdate[], works: readonly Work<Result>[]): Promise<void> {
    const beginMs = this.#parts.clock.monotonicMs();
    this.writes.begunCount++;
    await (tracing.tracer === null ? this.#store(updates) : this.#parts.traces.writing(updates, this.#store.bind(this, updates)));
    this.writes.endedCount++;
    this.#parts.onWritten(updates.length, this.#parts.clock.monotonicMs() - beginMs);
    const { standings } = this.#parts;
    if (works.some(({ replica, update }) => standings.needsMark(replica.self, update.entries))) await standings.keepMark?.();
    // Also when it was stopped meanwhile: who waits for what is durable now hears of it. After a
    // failure nobody does.
    this.#complete(works);
    this.#run();
  }

  /** What these groups have under way ends as far as it is durable. */
  #complete(works: readonly Work<Result>[]): void {
    for (const work of works) work.isDurable = true;
    const done: Work<Result>[] = [];
    for (const { replica } of works) for (const work of replica.takeDurable()) done.push(work);
    let isSnapshotStored = false;
    for (const work of done) {
      work.replica.send(work);
      isSnapshotStored ||= work.update.snapshot !== null;
    }
    this.#parts.outbox.flush();
    for (const work of done) {
      if (work.replica.isClosed) continue;
      if (work.ready !== null && work.ready.snapshot !== null) this.runAside(this.#activate(work));
      else this.#finish(work);
    }
    if (isSnapshotStored) this.#parts.onSnapshotStored();
  }

  async #activate(work: Work<Result>): Promise<void> {
    const meta = work.ready?.snapshot ?? null;
    if (meta !== null) await work.replica.activate(meta);
    if (!work.replica.isClosed && !this.#isStopped) this.#finish(work);
  }

  #finish(work: Work<Result>): void {
    const { replica } = work;
    replica.finish(work);
    const { isWoken } = replica;
    replica.isWoken = false;
    if (replica.raft.hasReady || isWoken) this.add(replica);
  }
}
