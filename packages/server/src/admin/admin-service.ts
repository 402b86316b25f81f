/**
 * The admin service of the coordinator: what `cfs admin`, `cfs fsck` and stock gRPC clients
 * call. Each handler hands on to the part that does the work.
 *
 * Control calls answer from memory and never wait for the data path. At most one scrub and one fsck
 * run at a time.
 */
import type { FsckProgress, NodeJoinReply, NodeJoinRequest, ScrubProgress, SpaceTrend } from "@cfs/api";
import { indexCalls } from "@cfs/catalog";
import type { Catalog } from "@cfs/catalog";
import type { NodeBook, NodeReports, ServingCalls, SpreadingKeeper } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import type { ClientId, Clock, Logger } from "@cfs/core";
import { memberNamed } from "@cfs/drives";
import { fsck, Screening, scrub } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { decodeCommand } from "@cfs/namespace";
import type { OriginHost } from "@cfs/origin";
import { originHandlers } from "@cfs/origin";
import { tierHandlers } from "@cfs/tier";
import type { TierHost } from "@cfs/tier";
import { feedCalls } from "../feed/feed-calls.ts";
import type { Webhooks } from "../feed/webhooks.ts";
import type { Policies } from "../policies/policies.ts";
import type { FleetCalls } from "../fleet/fleet-calls.ts";
import type { LongLists } from "../lists/long-lists.ts";
import { cacheCalls } from "./cache-calls.ts";
import { clientNamed, mustBeAway } from "./client-named.ts";
import { discardCalls } from "./discard-calls.ts";
import type { SharedRoots } from "./discard-calls.ts";
import { encryptionCalls } from "./encryption-calls.ts";
import type { EncryptionParts } from "./encryption-calls.ts";
import { fileInfo } from "./file-info.ts";
import type { FileInfoParts } from "./file-info.ts";
import { keyCalls } from "./key-calls.ts";
import type { KeyCallsParts } from "./key-calls.ts";
import { policyCalls } from "./policy-calls.ts";
import { withSharedPolls } from "./polled-calls.ts";
import { quotaCalls } from "./quota-calls.ts";
import type { QuotaPorts } from "./quota-calls.ts";
import { rateCalls } from "./rate-calls.ts";
import { reduceCalls } from "./reduce-calls.ts";
import type { ReducePorts } from "./reduce-calls.ts";
import { restoreSettings } from "./restored-settings.ts";
import type { RestoredSettingsPorts } from "./restored-settings.ts";
import { retentionCalls } from "./retention-calls.ts";
import type { RetentionPorts } from "./retention-calls.ts";
import type { ScrubRuns } from "./scrub-runs.ts";
import { snapshotCalls } from "./snapshot-calls.ts";
import type { SnapshotPorts } from "./snapshot-calls.ts";
import { tenantCalls } from "./tenant-calls.ts";
import type { TenantCallsParts } from "./tenant-calls.ts";
import { trashCalls } from "./trash-calls.ts";
import type { Waits } from "./waits.ts";
import { withQueues } from "./worker-health.ts";

export interface AdminParts
  extends FileInfoParts, Pick<TenantCallsParts, "random" | "trust">, Pick<EncryptionParts, "nodeCalls" | "upkeep"> {
  readonly engine: FileInfoParts["engine"] &
    TenantCallsParts["engine"] &
    QuotaPorts &
    ReducePorts &
    SnapshotPorts &
    RetentionPorts &
    RestoredSettingsPorts &
    Ports<"feed" | "workers" | "overview" | "inspection" | "allShards" | "budget" | "scrubLedger" | "comparer" | "checker" | "paths">;
  readonly replicas: FileInfoParts["replicas"] & KeyCallsParts["replicas"] & EncryptionParts["replicas"];
  readonly reports: FileInfoParts["reports"] & EncryptionParts["reports"] & Pick<NodeReports, "workWaits">;
  readonly policies: Policies;
  readonly lists: LongLists;
  readonly scrubs: ScrubRuns;
  readonly waits: Waits;
  readonly spreading: SpreadingKeeper;
  readonly insight: { readonly calls: Pick<ServingCalls, "health" | "space" | "top"> & FleetCalls; trend(): SpaceTrend };
  readonly tier: TierHost;
  readonly origins: OriginHost;
  readonly catalog: Catalog;
  readonly book: NodeBook;
  readonly pairs: SharedRoots;
  readonly webhooks: Webhooks;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** service.ts adds the calls whose names begin so. */
type OtherTopic =
  | "browse"
  | "bucket"
  | "disk"
  | "maintenance"
  | "notice"
  | "preview"
  | "restore"
  | "site"
  | "time"
  | "transfer"
  | "upgrade"
  | "volume";

export function adminHandlers(parts: AdminParts): Omit<ServingCalls, `${OtherTopic}${string}`> {
  return withSharedPolls(exactHandlers(parts), parts);
}

function checkCalls(parts: AdminParts): Pick<ServingCalls, "scrub" | "scrubShow" | "scrubStop" | "fsck" | "fsckStop"> {
  const checks = new Exclusive("a check of the file system");
  return {
    ...parts.scrubs.calls((request, { signal }): AsyncIterable<ScrubProgress> => {
      const drive = request.driveId === "" ? null : memberNamed(parts.drives.members, request.driveId).index;
      return scrub(parts, request, drive, signal);
    }),
    fsck: (request, { signal }): AsyncIterable<FsckProgress> => checks.run(() => fsck(parts, request, signal)),
    fsckStop: async () => ({ isStopped: await new Screening(parts).end() }),
  };
}

function exactHandlers(parts: AdminParts): ReturnType<typeof adminHandlers> {
  const { engine, drives, nodes, status, policies } = parts;
  return {
    ...tierHandlers(parts.tier),
    ...originHandlers(parts.origins, tierHandlers(parts.tier).warmup),
    ...parts.insight.calls,
    ...indexCalls(parts.catalog),
    ...encryptionCalls(parts),
    ...trashCalls(engine, policies),
    ...quotaCalls(engine, policies, parts.lists),
    ...reduceCalls(engine, policies, parts.clock),
    ...tenantCalls(parts),
    ...keyCalls(parts),
    ...retentionCalls(engine, policies),
    ...cacheCalls(engine, policies),
    ...discardCalls(engine, policies, parts.pairs),
    ...feedCalls(engine, parts.webhooks),
    ...snapshotCalls(engine, policies, parts.tier),
    snapshotRestoreSettings: ({ name }) => policies.inTurn(() => restoreSettings(parts, name)),
    ...policyCalls(policies, parts.lists),
    ...rateCalls(parts),
    status: async () => {
      const [report, waits] = await Promise.all([status.report(), parts.waits.report()]);
      return { ...report, waits, trend: parts.insight.trend() };
    },
    driveList: () => status.askNodes().then(() => ({ drives: drives.members })),
    driveAdd: async ({ node, path, device }) => ({
      drive: await parts.spreading.whileAdding(() => drives.add(node, path, device ?? undefined)),
    }),
    safetySet: ({ name }) => parts.spreading.choose(name).then(() => ({})),
    driveRemove: async ({ driveId, force, wholeId }) => ({ drive: await drives.remove(driveId, force, wholeId) }),
    driveSet: async (request) => ({ drives: await drives.setClass(request.drives, request.driveClass) }),
    driveReplace: async ({ oldDriveId, newPath, wholeId, device }) => ({
      drive: await drives.replace(oldDriveId, newPath, wholeId, device ?? undefined),
    }),
    ...checkCalls(parts),
    fileInfo: (request) => fileInfo(parts, request),
    clientList: async () => {
      const [waits] = await Promise.all([parts.waits.report(), status.askNodes()]);
      return { clients: status.clients, waits, waitClients: [] };
    },
    clientEvict: async ({ client: named, onlyIfAway = false }) => {
      const client = clientNamed(status.clients, named);
      if (onlyIfAway) mustBeAway(client);
      await engine.sessions.evict(client.clientId as ClientId, "this client was evicted: cfs admin client evict");
      return { client };
    },
    nodeJoin: (request) => nodeJoin(parts, request),
    nodeDrain: ({ number, others, undo, leavesOne }) =>
      nodes[undo ? "undrain" : leavesOne === true ? "shrink" : "drain"](number, ...others).then(() => ({})),
    nodeRemove: ({ number, others, force }) => nodes.remove(number, force, others).then(() => ({})),
    rebalance: async () => {
      // The data would move again when the server is back.
      const away = engine.segments.table.find(({ index, isLeaving }) => !isLeaving && engine.segments.isAway(index));
      if (away !== undefined)
        throw new CfsError("AGAIN", `server ${away.node} does not answer`, { details: { next: "start it or remove it first" } });
      const { moveBytes, reencodeBytes } = await parts.spreading.rebalance();
      return { remainingBytes: moveBytes + reencodeBytes };
    },
    workerList: async () => withQueues(await engine.workers.everywhere(), parts.reports.workWaits),
    workerStart: async ({ name }) => ({ nodes: await engine.workers.startEverywhere(name) }),
    trustChange: async ({ command: bytes }) => {
      const command = decodeCommand(bytes);
      if (command.type !== "changeTrust") throw new CfsError("INVALID", `a node may not send the command ${command.type}`);
      const { errno } = await engine.shards.first.run(command);
      return { errno };
    },
  };
}

async function nodeJoin(
  { engine, book, upkeep }: AdminParts,
  { nodeId: id, hasDriveKey, ...card }: NodeJoinRequest,
): Promise<NodeJoinReply> {
  const isNew = card.driveIds.length === 0 && !engine.table.nodes.some((node) => node.id === id);
  if (isNew && hasDriveKey !== true && upkeep.encryption.drives.length > 0) {
    const next = "join with --drive-key-file or --drive-key-command, and with a new token if you have used one";
    throw new CfsError("NO_KEY", "the cluster encrypts its drives, and this server would store its data plain", { details: { next } });
  }
  const { number } = await book.enter({ id, ...card });
  const { clusterId = "", shardCount: shards = 0 } = engine.shards.first.state.superblock() ?? {};
  return { clusterId, number, shards };
}

/** One at a time: a second one would only slow the first. */
class Exclusive {
  readonly #what: string;
  #isRunning = false;

  constructor(what: string) {
    this.#what = what;
  }

  async *run<T>(make: () => AsyncGenerator<T, void, void>): AsyncGenerator<T, void, void> {
    if (this.#isRunning) throw new CfsError("BUSY", `${this.#what} already runs; wait for it, or stop it with Ctrl-C where it was started`);
    this.#isRunning = true;
    try {
      yield* make();
    } finally {
      this.#isRunning = false;
    }
  }
}
