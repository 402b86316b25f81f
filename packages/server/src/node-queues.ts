/**
 * The queues of a node that no worker serves, as the watches see them (core: work-watch.ts). Each
 * names its oldest work by something that changes with its progress.
 */
import type { Catalog } from "@cfs/catalog";
import { housekeeping } from "@cfs/core";
import type { WaitingWork, WatchPlan } from "@cfs/core";
import type { Replicas, Shards } from "@cfs/engine";
import { transactionText } from "@cfs/namespace";
import type { FileGroupLog } from "@cfs/replication";

export interface NodeQueuesParts {
  readonly log: Pick<FileGroupLog, "isFull" | "statistics">;
  readonly replicas: Pick<Replicas, "driver" | "groups" | "machine">;
  /** Null while this node does not serve. */
  readonly shards: () => Pick<Shards, "list" | "team"> | null;
  readonly refusedWrites: () => readonly WaitingWork[];
  readonly catalog: Pick<Catalog, "waiting">;
  readonly sites: { readonly waiting: readonly WaitingWork[] };
}

function* journalWork({ isFull, statistics }: NodeQueuesParts["log"]): Generator<WaitingWork> {
  const { lastIndex, durableIndex } = statistics.journal;
  if (lastIndex > durableIndex) yield { id: `write ${durableIndex}`, cause: "its drives do not complete a write" };
  if (isFull) yield { id: `file ${statistics.reclaimedFiles}`, cause: "the journal is full, and none of its files becomes free" };
}

function* unapplied({ driver }: NodeQueuesParts["replicas"]): Generator<WaitingWork> {
  for (const group of driver.awakeGroups) {
    const { commit, appliedIndex } = driver.status(group);
    if (commit > appliedIndex) yield { id: `${group} ${appliedIndex}`, cause: `shard ${group - 1} is behind its log` };
  }
}

function* checkpoints(replicas: NodeQueuesParts["replicas"]): Generator<WaitingWork> {
  for (const group of replicas.groups) for (const id of replicas.machine(group).checkpoints) yield { id };
}

/** Beside a dark shard they wait by design. */
function* openTransactions(shards: ReturnType<NodeQueuesParts["shards"]>): Generator<WaitingWork> {
  for (const shard of shards?.team.isWhole === true ? shards.list : []) {
    const { prepared = [], decisions = [] } = shard.isLed ? shard.state.transactions() : {};
    for (const { id } of [...prepared, ...decisions])
      yield { id: `${shard.id} ${transactionText(id)}`, cause: `a transaction in shard ${shard.id - 1} does not end` };
  }
}

export function nodeQueues({ log, replicas, shards, refusedWrites, catalog, sites }: NodeQueuesParts): WatchPlan[] {
  return [
    { name: "journal", task: "stores changes, and frees its old files", queue: () => journalWork(log) },
    { name: "writes", task: "stores large writes on the drives", queue: refusedWrites },
    { name: "applier", task: "applies committed changes to the state", queue: () => unapplied(replicas) },
    { name: "checkpoints", task: "makes the state durable", queue: () => checkpoints(replicas) },
    { name: "transactions", task: "ends changes that span shards", queue: () => openTransactions(shards()) },
    { name: "index", task: "keeps the index of all files current", queue: () => catalog.waiting },
    { name: "sites", task: "replicates directories to other sites", queue: () => sites.waiting },
    // Its parts come and go, and a metric must not.
    { name: "housekeeping", task: housekeeping },
  ];
}
