/** The calls that dashboards repeat, and that need answers of all servers (shared-round.ts). */
import type { SpaceTrend, Wait } from "@cfs/api";
import type { NodeReports, ServingCalls } from "@cfs/cluster";
import type { Clock } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import { encryptionOf } from "./encryption-calls.ts";
import type { EncryptionParts } from "./encryption-calls.ts";
import type { NodeStatus } from "./node-status.ts";
import { isSharedPoll, SharedRound } from "./shared-round.ts";
import type { Waits } from "./waits.ts";
import { withQueues } from "./worker-health.ts";

export interface PolledParts extends Pick<EncryptionParts, "drives"> {
  readonly reports: NodeReports;
  readonly engine: Ports<"shards" | "table" | "sessions" | "workers">;
  readonly status: NodeStatus;
  readonly waits: Waits;
  readonly insight: { trend(): SpaceTrend };
  readonly clock: Clock;
}

type Polled = Pick<ServingCalls, "status" | "clientList" | "workerList" | "encryptionStatus">;

export function withSharedPolls<Calls extends Polled>(calls: Calls, parts: PolledParts): Calls {
  const { engine, status, clock } = parts;
  const waitRounds = new SharedRound(clock, () => parts.waits.report());
  const workerRounds = new SharedRound(clock, async () => withQueues(await engine.workers.everywhere(), parts.reports.workWaits));
  const recentWaits = async (): Promise<readonly Wait[]> => (await waitRounds.recent()) ?? [];
  const polled: Polled = {
    status: async (request, context) => {
      if (!isSharedPoll(engine, request.isPoll)) return calls.status(request, context);
      const [report, waits] = await Promise.all([status.report(true), recentWaits()]);
      // NodeList and ClientList have these lists. As a Struct they would take most of the time.
      const { nodes: _nodes, connections: _connections, ...details } = report.details;
      const sessions = engine.sessions.sessions.map(({ isConnected }) => ({ isConnected }));
      return { ...report, details: { ...details, sessions }, waits, trend: parts.insight.trend() };
    },
    clientList: async (request, context) => {
      if (!isSharedPoll(engine, request.isPoll)) return calls.clientList(request, context);
      return { waits: await recentWaits(), clients: status.clients, waitClients: [] };
    },
    workerList: async (request, context) => {
      if (!isSharedPoll(engine, request.isPoll)) return calls.workerList(request, context);
      const { workers: all, silentNodes } = (await workerRounds.recent()) ?? { workers: [], silentNodes: engine.shards.team.present };
      const workers = all.filter(({ state, waitingCount, items }) => state !== "WORKER_IDLE" || Boolean(items) || waitingCount > 0);
      return { workers, servers: [], silentNodes, omittedCount: all.length - workers.length };
    },
    encryptionStatus: async (request, context) => {
      if (!isSharedPoll(engine, request.isPoll)) return calls.encryptionStatus(request, context);
      const drives = encryptionOf(parts);
      return { isEncrypted: drives.every(({ state }) => state === "encrypted"), drives };
    },
  };
  return { ...calls, ...polled };
}
