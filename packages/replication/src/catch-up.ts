/**
 * What a replica does for members that are behind its log: it keeps the entries that they lack, and
 * sends them while it leads. Who lacks more gets a whole copy (decision 0109).
 *
 * The leader names the **needed index** in its heartbeats: no member needs the entries up to it.
 * Each voter keeps those behind it, so the next leader has them too. A wrong one costs only a copy.
 */
import { CfsError } from "@cfs/core";
import { entryBytes, isVoter } from "raft-ts";
import type { CompactedEntries, Entry, LogStorage, ProgressStatus, SnapshotSource } from "raft-ts";
import { BacklogReader } from "./backlog/backlog-reader.ts";
import type { Backlog } from "./backlog/backlog.ts";
import type { GroupEntries } from "./group-entries.ts";
import type { GroupReplica, ReplicaParts } from "./group-replica.ts";
import type { PeerItem } from "./peers.ts";
import { bytesUpTo } from "./skipped-entries.ts";
import { SnapshotStream } from "./snapshot-stream.ts";
import type { StateMachine } from "./state-machine.ts";

/** Bytes that a node has sent to members that were behind its logs. */
export interface CatchUpCounts {
  backlogBytes: number;
  copyBytes: number;
  readonly bytesByReplica: Map<number, number>;
}

/** A member counts as catching up for so long after it has last asked for something. */
const servedTicks = 100;

export class CatchUp<Result> {
  readonly #parts: ReplicaParts<Result>;
  readonly #replica: GroupReplica<Result>;
  readonly #entries: GroupEntries;
  readonly #machine: StateMachine<Result>;
  readonly #backlog: Backlog;
  readonly #readers: Map<number, BacklogReader> = new Map();
  readonly #servedTicks: Map<number, number> = new Map();
  /** Infinity under a leader that names none. */
  #neededIndex = 0;
  /** Stands for the match of a member that has not answered this leader yet. */
  #inheritedIndex = 0;
  /** This follower gets its entries from a backlog. */
  isFed = false;

  constructor(parts: ReplicaParts<Result>, replica: GroupReplica<Result>, entries: GroupEntries, machine: StateMachine<Result>) {
    this.#parts = parts;
    this.#replica = replica;
    this.#entries = entries;
    this.#machine = machine;
    this.#backlog = parts.driver.log.backlogs.of(replica.group);
    this.#backlog.bytesMax = () => this.#bytesMax();
    if (entries.lastIndex === 0) this.#backlog.release(Infinity);
  }

  get sources(): Pick<LogStorage, "snapshot" | "compacted"> {
    const snapshot = (): SnapshotSource | null => this.#openSnapshot();
    return this.#isOn ? { snapshot, compacted: (...wanted) => this.#compacted(...wanted) } : { snapshot };
  }

  get #isOn(): boolean {
    return this.#parts.driver.log.backlogs.bytesMax > 0;
  }

  /** Backlog and log have all entries behind this one. */
  get #reachIndex(): number {
    const { index } = this.#entries.snapshot;
    return this.#backlog.lastIndex < index ? index : Math.min(index, this.#backlog.prevIndex);
  }

  /** A copy is cheaper than a longer backlog. But who is catching up must never begin again. */
  #bytesMax(): number {
    const { raft, isClosed } = this.#replica;
    const isServed = ({ node, state, match }: ProgressStatus): boolean =>
      state === "snapshot" || (match < this.#entries.snapshot.index && this.#servedTicks.has(node));
    if (isClosed || raft.status().progress.some(isServed)) return Infinity;
    return Math.max(this.#parts.options.backlogBytesMin, this.#machine.sizeBytes ?? 0);
  }

  /** The committed entries up to `index` leave the log. Those in `skipped` never get there. */
  keep(index: number, skipped: readonly Entry[] = []): void {
    const [log, { raft, self }] = [this.#entries, this.#replica];
    this.#findNeeded();
    const prevIndex = Math.max(this.#neededIndex, this.#backlog.lastIndex, log.snapshot.index);
    if (!this.#isOn || index <= prevIndex) return;
    if (!isVoter(raft.configurationAt(index), self)) return this.#backlog.release(Infinity);
    const lastHeld = Math.min(index, log.lastIndex);
    const held = prevIndex < lastHeld ? log.entries(prevIndex + 1, lastHeld + 1, Infinity) : [];
    const entries = held.concat(skipped.filter((entry) => entry.index > prevIndex && entry.index <= index));
    // Skipped entries have the term in which the log ends.
    this.#backlog.add({ prevIndex, prevTerm: log.term(Math.min(prevIndex, log.lastIndex)) as number, entries });
  }

  lead(): void {
    this.isFed = false;
    this.#inheritedIndex = this.#neededIndex === Infinity ? this.#reachIndex : Math.max(this.#reachIndex, this.#neededIndex);
    this.#neededIndex = this.#inheritedIndex;
  }

  tick(): void {
    this.#findNeeded();
    for (const [node, ticks] of this.#servedTicks) {
      if (ticks > 1) this.#servedTicks.set(node, ticks - 1);
      else this.#servedTicks.delete(node);
    }
  }

  #findNeeded(): void {
    const { raft, role, appliedIndex } = this.#replica;
    if (role !== "leader" || !raft.isLeader || this.#neededIndex === appliedIndex) return;
    const reachIndex = this.#reachIndex;
    const needs = raft.status().progress.map((member) => this.#needOf(member));
    this.#neededIndex = Math.min(appliedIndex, ...needs.filter((index) => index >= reachIndex));
    this.#backlog.release(this.#neededIndex);
  }

  #needOf({ snapshotIndex, match }: ProgressStatus): number {
    return snapshotIndex ?? (match > 0 ? match : this.#inheritedIndex);
  }

  /** Gets each item that leaves, and fills in `held` (peers.ts). */
  outgoing(item: PeerItem): PeerItem {
    if (item.type !== "raft") return item;
    const { message } = item;
    if (message.type === "heartbeat") return this.#neededIndex === Infinity ? item : { ...item, held: this.#neededIndex + 1 };
    if (message.type === "snapshot") this.#count("copyBytes", message.to, message.data.length);
    if (message.type !== "append" || message.prevIndex >= this.#entries.snapshot.index || !this.#servedTicks.has(message.to)) return item;
    this.#count("backlogBytes", message.to, bytesUpTo(message.entries, Infinity));
    return { ...item, held: 1 };
  }

  incoming({ message, held }: Extract<PeerItem, { readonly type: "raft" }>): void {
    if (message.term < this.#replica.term) return;
    if (message.type === "append") this.isFed = held > 0;
    else if (message.type === "heartbeat") {
      this.#neededIndex = held === 0 ? Infinity : held - 1;
      this.#backlog.release(this.#neededIndex);
    } else if (message.type === "appendReply" && !message.rejected && message.index >= this.#entries.snapshot.index)
      this.#readers.get(message.from)?.close();
  }

  #count(kind: "backlogBytes" | "copyBytes", replica: number, sizeBytes: number): void {
    const { sent } = this.#parts;
    sent[kind] += sizeBytes;
    sent.bytesByReplica.set(replica, (sent.bytesByReplica.get(replica) ?? 0) + sizeBytes);
    this.#servedTicks.set(replica, servedTicks);
  }

  /** Estimates what a member has yet to get. */
  lackingBytes(member: ProgressStatus): number {
    const [index, { lastIndex, snapshot, sizeBytes }] = [this.#needOf(member), this.#entries];
    const logBytes = index >= lastIndex ? 0 : sizeBytes * Math.min(1, (lastIndex - index) / (lastIndex - snapshot.index));
    const copyBytes = member.state === "snapshot" ? Math.max(0, (this.#machine.sizeBytes ?? 0) - member.snapshotOffset) : 0;
    return Math.round(copyBytes + this.#backlog.bytesAfter(index) + logBytes);
  }

  #compacted(node: number, prevIndex: number, bytesMax: number): CompactedEntries | "later" | null {
    if (prevIndex < this.#reachIndex || prevIndex >= this.#backlog.lastIndex) return null;
    this.#servedTicks.set(node, servedTicks);
    const run = this.#backlog.peek(prevIndex) ?? (this.#readers.get(node) ?? this.#openReader(node)).runAfter(prevIndex);
    if (run === undefined) return "later";
    const begin = prevIndex - run.prevIndex;
    let [end, sizeBytes] = [begin + 1, entryBytes(run.entries[begin] as Entry)];
    while (end < run.entries.length && (sizeBytes += entryBytes(run.entries[end] as Entry)) <= bytesMax) end++;
    return { prevTerm: run.entries[begin - 1]?.term ?? run.prevTerm, entries: run.entries.slice(begin, end) };
  }

  #openReader(node: number): BacklogReader {
    const { driver, readers: queue, options, fail } = this.#parts;
    const reader = new BacklogReader(
      {
        backlog: this.#backlog,
        queue,
        clock: driver.clock,
        onReady: () => this.#resume(),
        onClosed: () => this.#readers.delete(node),
        onFailed: (reason) => fail(CfsError.from(reason)),
      },
      this.#replica.group === options.wakefulGroup,
    );
    this.#readers.set(node, reader);
    return reader;
  }

  #resume(): void {
    if (this.#replica.isClosed) return;
    this.#replica.raft.resumeSnapshots();
    this.#parts.wake(this.#replica);
  }

  #openSnapshot(): SnapshotSource | null {
    const { group, raft, appliedIndex, isClosed, isActivating } = this.#replica;
    if (isClosed || isActivating) return null;
    const reader = this.#machine.openSnapshot();
    const { index } = reader;
    const term = this.#entries.term(index);
    if (index !== appliedIndex || term === null) {
      reader.close();
      return null;
    }
    return new SnapshotStream(
      { index, term, configuration: raft.configurationAt(index) },
      { reader, budget: this.#parts.snapshotBudget },
      {
        ready: () => this.#resume(),
        failed: (reason) => this.#parts.driver.logger.warn("a snapshot cannot be read", { group, reason: reason.message }),
      },
    );
  }

  /** When the replica closes, or leads no more. */
  closeReaders(): void {
    for (const reader of this.#readers.values()) reader.close();
  }
}
