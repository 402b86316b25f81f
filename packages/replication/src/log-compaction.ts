/** Makes the state of one group durable and lets the log before it go, aside from the turns. */
import { CfsError } from "@cfs/core";
import type { Raft, SnapshotMeta } from "raft-ts";
import type { DriverRules } from "./driver-rules.ts";
import type { GroupEntries } from "./group-entries.ts";
import type { GroupId, GroupLog } from "./group-log.ts";
import type { MultiRaftOptions } from "./shard-options.ts";
import type { StateMachine } from "./state-machine.ts";

export interface LogCompactionParts {
  readonly replica: { readonly group: GroupId; readonly raft: Raft; readonly appliedIndex: number; readonly isClosed: boolean };
  readonly entries: GroupEntries;
  readonly machine: Pick<StateMachine<unknown>, "checkpoint">;
  readonly log: GroupLog;
  readonly rules: DriverRules;
  readonly options: MultiRaftOptions;
  /** The entries up to this one are about to go. */
  readonly onLeaving: (index: number) => void;
  readonly wake: () => void;
  readonly fail: (reason: CfsError) => void;
}

export class LogCompaction {
  readonly #parts: LogCompactionParts;
  /** Waits for the next write of the group. */
  #next: SnapshotMeta | null = null;
  /** Not looked at again before the log has grown to this. */
  #dueBytes: number;
  #dueEntries: number;
  /** Payloads written since the last compaction began. */
  payloadBytes = 0;
  running: Promise<void> | null = null;

  constructor(parts: LogCompactionParts) {
    this.#parts = parts;
    this.#dueBytes = parts.options.compactBytes;
    this.#dueEntries = parts.options.compactEntries;
  }

  get isDue(): boolean {
    const { lastIndex, firstIndex, sizeBytes } = this.#parts.entries;
    const isLarge = sizeBytes > this.#dueBytes || lastIndex - firstIndex >= this.#dueEntries;
    return isLarge || this.payloadBytes >= this.#parts.options.compactPayloadBytes;
  }

  start(): void {
    this.running ??= this.#run()
      .catch((reason: unknown) => this.#parts.fail(CfsError.from(reason)))
      .finally(() => {
        this.running = null;
      });
  }

  /** Where the log may begin now, once. */
  take(): SnapshotMeta | null {
    const next = this.#next;
    this.#next = null;
    return next;
  }

  async #run(): Promise<void> {
    const { replica, entries, machine, rules, options } = this.#parts;
    this.payloadBytes = 0;
    const durableIndex = await machine.checkpoint();
    if (replica.isClosed) return;
    const { compactBytes, compactEntries, compactFactorMax } = options;
    const count = entries.lastIndex - entries.snapshot.index;
    const isFar = entries.sizeBytes > compactFactorMax * compactBytes || count > compactFactorMax * compactEntries;
    const allowed = isFar ? durableIndex : Math.min(durableIndex, replica.raft.compactableIndex());
    const index = rules.compactIndex(allowed, replica.appliedIndex);
    const isMoving = index > entries.snapshot.index && index <= entries.lastIndex;
    if (isMoving) await this.#letGo({ index, term: entries.term(index) as number, configuration: replica.raft.configurationAt(index) });
    this.#dueBytes = isMoving ? compactBytes : entries.sizeBytes + compactBytes / 4;
    this.#dueEntries = isMoving ? compactEntries : count + compactEntries / 4;
  }

  /** With the next write; while writes wait for room, before them: room may come of it. */
  async #letGo(meta: SnapshotMeta): Promise<void> {
    const { replica, log, rules, wake, onLeaving } = this.#parts;
    onLeaving(meta.index);
    const isAhead = log.room === "none" && rules.storesSnapshot("compacted") && (await log.compact(replica.group, meta));
    if (isAhead) return;
    this.#next = meta;
    wake();
  }
}
