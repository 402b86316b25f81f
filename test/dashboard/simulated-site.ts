/**
 * The real admin calls and the real dashboard on the coordinator of a simulated cluster.
 *
 * The simulation stands still, so nothing can be changed. The admin calls run on the machine's
 * clock. A call to another node takes a millisecond, and reaches its engine or a stand-in.
 */
import { mock } from "node:test";
import { assert, CfsError, ownVersion, pause, silentLogger, systemClock, smallBudget, systemRandom } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { UnaryClient } from "@cfs/rpc";
import { DiskRegistry, NodeCalls } from "@cfs/testkit/scale";
import {
  DashboardSite,
  HttpServer,
  linkHandlers,
  NodeInsight,
  openService,
  ownCalls,
  readPageFiles,
  RestoreHost,
  ScrubRuns,
  SignIns,
  Waits,
  withPagedReplies,
} from "@cfs/server/testing";
import type { OpenEngine, SimCluster } from "@cfs/testkit/scale";
import { standInForMounts, StandInNodes } from "./stand-ins.ts";

export interface SimulatedSite extends AsyncDisposable {
  /** It signs a browser in. */
  readonly url: string;
  /** Calls of the coordinator to other nodes, by name. */
  readonly callCounts: ReadonlyMap<string, number>;
}

const logger = silentLogger;
const nothing = (): void => undefined;

/** It goes on from `startMs`. Closing the parts would wait for the simulation, so it stops. */
function clockFrom(startMs: number, signal: AbortSignal): Clock {
  const machine = systemClock();
  const offsetMs = startMs - machine.monotonicMs();
  return {
    monotonicMs: () => machine.monotonicMs() + offsetMs,
    wallTime: () => machine.wallTime(),
    after: (delayMs, run) => machine.after(delayMs, () => (signal.aborted ? undefined : run())),
  };
}

function connectNodes({ servers }: SimCluster, engine: OpenEngine, clock: Clock): Map<string, number> {
  const counts = new Map<string, number>();
  const standIns = new StandInNodes(engine);
  const travel = async (node: number, name: string): Promise<void> => {
    counts.set(name, (counts.get(name) ?? 0) + 1);
    await pause(clock, 1);
    if (servers.list[node - 1]?.process.isUp !== true) throw new CfsError("UNREACHABLE", `server ${node} is down`);
  };
  for (const { service } of servers.list) {
    if (service === null) continue;
    const { paths, shards, sharing } = service.engine;
    void new Waits({ paths, shards, sharing, clock, logger });
  }
  engine.shards.team.callNode = async (node, name, args) => {
    await travel(node, name);
    return structuredClone(await servers.list[node - 1]?.service?.engine.shards.team.answer(name, args));
  };
  NodeCalls.prototype.call = async (node, method, request) => {
    await travel(node, (request as { mustMeasure?: boolean }).mustMeasure === true ? "measure" : method.path.replace(/.*\//, ""));
    method.request.encode(request);
    return standIns.answer(node, method, request) as never;
  };
  return counts;
}

/** What a simulated server does not have. */
function absentParts(engine: OpenEngine): object {
  const now = new StandInNodes(engine).report(engine.shards.team.self, 0);
  const registry = new DiskRegistry({ self: engine.shards.team.self, open: [], clock: systemClock(), logger });
  return {
    upkeep: { disks: { registry }, ownReport: { now, answer: async () => now }, driveSet: { silentMs: null } },
    catalog: { attach: () => nothing, ready: async () => null, state: { state: "off" } },
    notices: { reasons: [], calls: { noticeList: async () => ({ targets: [] }) } },
    sites: { attach: () => nothing, follow: async () => undefined, list: [], reasons: [], pid: 0 },
    io: { kind: "simulated", description: "", pool: { memory: new ArrayBuffer(0) } },
    drives: { clusterId: "c0".repeat(16), nodeId: "1".repeat(32), list: [] },
    blockThreads: { description: "" },
    own: { space: { folders: [] } },
    keys: { isOn: false },
    tier: { lead: null, settings: null },
    origins: { origins: [], node: { settings: [] } },
    webhooks: { list: [] },
    loopWatch: {},
    budget: smallBudget,
    stateMemory: { cacheUsedBytes: 0 },
    trust: () => null,
    fatal: () => null,
    lostMajority: () => null,
    isOld: () => false,
    findings: () => [],
    links: { rulesVersionOf: () => engine.shards.map?.rulesVersion, releaseOf: ownVersion, holdsUpgrade: () => false },
  };
}

async function adminCallsOn({ servers }: SimCluster, engine: OpenEngine, clock: Clock): Promise<object> {
  const { serving, replicas, time } = servers.list[engine.shards.team.self - 1] ?? {};
  assert(!!serving && !!replicas, "the coordinator runs");
  const isUp = (node: number): boolean => servers.list[node - 1]?.process.isUp === true;
  const view = { replicas, isUp, shares: () => serving.shares, releaseOf: ownVersion, clock, logger, random: systemRandom() };
  const parts = { ...absentParts(engine), ...view, time, shards: engine.shards, keeper: serving.coordinator.overview };
  const insight = new NodeInsight({ ...parts, figures: engine.figures, drives: () => [{ path: "/dev/null", driveId: "" }] } as never);
  for (let at = 0; at < 1_000; at++) insight.chronicle.record({ kind: `kind-${at % 50}`, level: "note", text: `event number ${at}` });
  const restores = new RestoreHost(parts as never, () => ({ host: "127.0.0.1", port: 0 }));
  const { admin } = await openService({ ...parts, insight, restores, scrubs: new ScrubRuns(clock), engine } as never, { startedMs: 0 });
  await admin?.status.askNodes();
  return withPagedReplies({ ...admin?.calls, ...insight.ownCalls, ...ownCalls({ ...view, onShutdown: nothing }) } as never);
}

export async function serveSimulatedSite(cluster: SimCluster): Promise<SimulatedSite> {
  const { engine } = cluster.servers;
  assert(engine !== undefined, "a server coordinates");
  await using stack = new AsyncDisposableStack();
  const { signal } = stack.adopt(new AbortController(), (stop) => stop.abort());
  // The timers of a Clock hold no process.
  stack.use(setInterval(nothing, 60_000));
  stack.adopt(Object.getOwnPropertyDescriptors(NodeCalls.prototype), (real) => void Object.defineProperties(NodeCalls.prototype, real));
  // The page asks for links to other servers, and their made-up addresses must not be dialled.
  const dialling = mock.method(UnaryClient, "open", () => Promise.reject(new CfsError("UNREACHABLE", "a simulated node has no port")));
  stack.defer(() => dialling.mock.restore());
  const clock = clockFrom(cluster.wires.clocks.get(engine.shards.team.self)?.monotonicMs() ?? 0, signal);
  const callCounts = connectNodes(cluster, engine, clock);
  standInForMounts(engine, clock);
  const calls = await adminCallsOn(cluster, engine, clock);
  const parts = { clock, logger, trust: null, signIns: new SignIns(clock) };
  const site = new DashboardSite({
    ...parts,
    calls: calls as never,
    courier: { move: () => Promise.reject(new CfsError("NOT_SUPPORTED", "a simulated server has no files")) },
    files: readPageFiles(),
    nodeId: "1".repeat(32),
    address: () => "server:1",
  });
  const server = await HttpServer.listen({ logger, site } as never, { host: "127.0.0.1", port: 0 });
  stack.defer(() => server.close());
  const context = { signal, peer: "", isForwarded: false, identity: null };
  const { url } = await linkHandlers(parts, { http: server.address, advertise: [] }).link({ visitor: null }, context);
  const held = stack.move();
  return { url, callCounts, [Symbol.asyncDispose]: () => held.disposeAsync() };
}
