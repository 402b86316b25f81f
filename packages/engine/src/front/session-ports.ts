/** What the sessions of a node ask of the other parts of its engine. */
import { CfsError } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { homeShardOf, isLockByClient } from "@cfs/namespace";
import type { SetXattr } from "@cfs/namespace";
import { SnapshotFolders } from "../features/snapshots/snapshot-folders.ts";
import { ReadPlanner } from "../io/read/read-planner.ts";
import { SessionSpace } from "../io/tier-hooks.ts";
import type { OpenEngine } from "../ports.ts";
import type { SegmentWork, SegmentWorkParts } from "../segment-work.ts";
import { InodeLoans } from "../shards/inode-loans.ts";
import type { Shards } from "../shards/shards.ts";
import { pathEntriesMax } from "../shards/views/path-search.ts";
import type { Worker } from "../shards/workers/worker.ts";
import type { Front, SessionPorts } from "./front.ts";

export interface SessionPortsParts extends Pick<SegmentWorkParts, "directReads"> {
  readonly engine: OpenEngine;
  readonly work: SegmentWork;
  readonly tenured: Shards;
  readonly packer: Pick<Worker, "isStopped">;
  /** A program has given a file a date or a legal hold. */
  readonly onLock?: (command: SetXattr, clientId: ClientId) => void;
}

type Questions =
  | "endSession"
  | "borrowCounts"
  | "findPath"
  | "findSnapshots"
  | "findStep"
  | "holdView"
  | "lookAtOrigin"
  | "watch"
  | "trash"
  | "quotas";

/** A mount that ends waits for its requests, so they are short. */
const watchWaitMs = 1_000;

/** Reads and writes need only the tenure of their shard. */
export function sessionPorts(parts: SessionPortsParts, front: Pick<Front, "insist">): SessionPorts {
  const { engine, work, tenured: shards, packer, directReads, onLock } = parts;
  const { packQueue, defragmenter, admission } = work;
  return {
    ...questionsOf(parts, front),
    planner: new ReadPlanner({ shards, store: engine.segments, ...directReads, onLocated: (...found) => defragmenter.located(...found) }),
    reader: { read: (ino, offsetBytes, lengthBytes, cut) => (engine.tier ?? engine.reads).read(ino, offsetBytes, lengthBytes, cut) },
    writer: work.writer,
    mountSegments: work.pushed,
    space: new SessionSpace(engine.capacity, { tier: () => engine.tier, cost: engine.cost, admission }),
    figures: engine.figures,
    tenants: () => shards.firstReplica.state.trust().tenants,
    pace: (connection) => engine.rates.pace(connection),
    onCacheUse: (ino) => engine.keep.cacheFiles.used(ino),
    onApplied: (command, entryIndex, clientId) => {
      if (command.type === "setXattr" && isLockByClient(command)) onLock?.(command, clientId);
      // A proposal can settle after its shard has moved.
      if (!shards.has(homeShardOf(command, shards.count))) return;
      // The queue would grow without a limit. The packer finds these writes when it starts again.
      if (!packer.isStopped) packQueue.addApplied(shards, command, entryIndex);
      defragmenter.applied(command);
      if (command.type === "write" && command.source.kind === "payload") work.journal.written(command.lengthBytes);
    },
  };
}

/** These need other nodes, so they wait between two rosters. */
function questionsOf({ engine, work }: SessionPortsParts, front: Pick<Front, "insist">): Pick<SessionPorts, Questions> {
  const { shards, paths, snapshots, feed, trash, quotas } = engine;
  const loans = new InodeLoans(shards);
  const folders = new SnapshotFolders(engine);
  const atCoordinator = <Result>(ask: () => Promise<Result>): Promise<Result> =>
    front.insist(({ isCoordinator }) =>
      isCoordinator ? ask() : Promise.reject(new CfsError("INVALID", "only the coordinator answers this")),
    );
  return {
    endSession: (clientId) => front.insist((team) => work.reclaimer.endSession(clientId).then(() => team.mustLast())),
    borrowCounts: (shard) => front.insist(() => loans.borrow(shard)),
    findPath: (ino) => front.insist(() => paths.ofInode(ino, { entries: pathEntriesMax })),
    findSnapshots: (directory, tenant) =>
      atCoordinator(() => (tenant === undefined ? folders.of(directory) : folders.ofTenant(directory, tenant, shards.first.state))),
    findStep: (cut, directory) => front.insist(() => folders.stepAt(cut, directory)),
    holdView: (cut) => front.insist(async () => snapshots.holds.answered(cut)),
    lookAtOrigin: (...asked) =>
      front.insist(() => engine.origin?.look(...asked) ?? Promise.reject(new CfsError("IO", "this server reads no buckets"))),
    watch: (query) => atCoordinator(() => feed.watch(query, { waitMs: watchWaitMs })),
    trash: {
      answer: (query) => atCoordinator(() => trash.answer(query)),
      mayRestore: (id, ids) => front.insist(() => trash.mayRestore(id, ids)),
    },
    quotas: {
      get bars() {
        return quotas.bars;
      },
      get news() {
        return quotas.news;
      },
      credit: (clientId, wishes) => front.insist(() => quotas.credit(clientId, wishes)),
      report: (accounts) => front.insist(() => quotas.report(accounts)),
      usageOf: (tree) => front.insist(() => quotas.usageOf(tree)),
      tooFullFor: (accounts, bytes) => front.insist(() => quotas.tooFullFor(accounts, bytes)),
    },
  };
}
