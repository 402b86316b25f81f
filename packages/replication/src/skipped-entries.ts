/**
 * A follower that gets committed entries together with their batch stores only the batch
 * (decision 0078). Its log then begins behind them, as after a snapshot.
 *
 * Invariant: the state is ahead of the log only inside a `Skip` that the store had before. A skip
 * has only commands of the term in which the log ends, so a start can complete it.
 */
import type { Clock } from "@cfs/core";
import { decodeConfiguration, entryKinds } from "raft-ts";
import type { Configuration, Entry, Ready } from "raft-ts";
import type { GroupEntries } from "./group-entries.ts";
import type { GroupUpdate } from "./group-log.ts";
import type { Skip, StateMachine } from "./state-machine.ts";

/** The leader may need this follower, so a slow or full store must not hold back its answer. */
const storeWaitMs = 200;

/**
 * The last entry that may be applied before the log has it; 0 when the update needs the usual way.
 */
export function skippableIndex(log: GroupEntries, ready: Ready, { entries, payloads }: GroupUpdate): number {
  const { term } = log.hardState;
  const isPlain = ready.softState === null && ready.snapshot === null && ready.snapshotChunks.length === 0 && payloads.length === 0;
  if (!isPlain || entries[0]?.index !== log.lastIndex + 1 || log.term(log.lastIndex) !== term) return 0;
  return entries.every((entry) => entry.kind === entryKinds.command && entry.term === term) ? (ready.committed.at(-1)?.index ?? 0) : 0;
}

export function bytesUpTo(entries: readonly Entry[], lastIndex: number): number {
  return entries.reduce((sum, { index, data }) => (index <= lastIndex ? sum + data.length : sum), 0);
}

/** Resolves with the index of the durable state, or with 0 when the store is late. */
export async function promptCheckpoint(machine: Pick<StateMachine<unknown>, "checkpoint">, clock: Clock): Promise<number> {
  const late = Promise.withResolvers<number>();
  const cancel = clock.after(storeWaitMs, () => late.resolve(0));
  return Promise.race([machine.checkpoint(), late.promise]).finally(cancel);
}

/** The update without the entries that the state has durably. */
export function skipping(update: GroupUpdate, log: GroupEntries, index: number): GroupUpdate {
  if (index <= log.lastIndex) return update;
  const meta = { index, term: log.term(log.lastIndex) as number, configuration: lastConfiguration(log) };
  return { ...update, snapshot: { how: "installed", meta }, entries: update.entries.filter((entry) => entry.index > index) };
}

/** A crash has come between the write of the state and that of the log. */
export function isUnfinished(skip: Skip | null, log: GroupEntries, appliedIndex: number): boolean {
  if (skip === null || log.term(log.lastIndex) !== skip.term) return false;
  return skip.afterIndex <= log.lastIndex && log.lastIndex < appliedIndex && appliedIndex <= skip.index;
}

function lastConfiguration(log: GroupEntries): Configuration {
  for (let entry = log.at(log.lastIndex); entry !== null; entry = log.at(entry.index - 1))
    if (entry.kind === entryKinds.configuration) return decodeConfiguration(entry.data);
  return log.configuration;
}
