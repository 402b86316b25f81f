/**
 * What every node keeps so that people can see what is going on: the history, and the traffic of
 * the last minutes. It outlives the epochs, and answers without a majority.
 */
import { maintenanceService } from "@cfs/api";
import type { AdminService, BusyTimesReply, MaintenanceService, MountTrafficReply, Reason, ServerBusyTimes } from "@cfs/api";
import type { EpochChange } from "@cfs/cluster";
import { BusyMeter, CfsError, LatencyFigures, Periodic, waitAtMost, wallMs } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { NodeCalls } from "@cfs/drives";
import type { BlockMeter, NodeCallsParts } from "@cfs/drives";
import type { Port, Replicas } from "@cfs/engine";
import type { Handlers, UnaryMethod } from "@cfs/rpc";
import { noMajority } from "../admin/own-health.ts";
import { LastHosts } from "../fleet/last-hosts.ts";
import type { LoopWatch } from "./loop-watch.ts";
import type { Action } from "../trust/audited-calls.ts";
import { actionEvent } from "./action-events.ts";
import { Chronicle } from "./chronicle.ts";
import type { ChronicleParts, Happening } from "./chronicle.ts";
import { blockEvent, epochEvents, SlowCommits } from "./stall-events.ts";
import { shortRangeMs, Traffic } from "./traffic.ts";
import type { TrafficSums } from "./traffic-sums.ts";

export interface NodeInsightParts extends NodeCallsParts, Pick<ChronicleParts, "drives" | "keys" | "coordinator" | "time"> {
  readonly replicas: Pick<Replicas, "self" | "voters" | "map">;
  readonly isUp: (node: number) => boolean;
  readonly lostMajority: () => string | null;
  readonly figures: Port<"figures">;
  readonly loopWatch: Pick<LoopWatch, "onBlocked">;
  /** Null while this node does not serve. */
  readonly sessions: () => Port<"sessions"> | null;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export type InsightMaintenance = Pick<Handlers<MaintenanceService>, "history" | "traffic" | "mountTraffic" | "ownBusyTimes">;

const commitsLookMs = 2_000;
const keepersMax = 5;
const callTimeoutMs = 5_000;
/** A server that hangs must not stretch the time between two readings of the others. */
const busyTimeoutMs = 1_000;

export class NodeInsight {
  readonly #parts: NodeInsightParts;
  readonly #calls: NodeCalls;
  readonly #traffic: Traffic;
  readonly #commitLooks: Periodic;
  readonly #busy = new BusyMeter();
  readonly chronicle: Chronicle;
  readonly hosts: LastHosts;
  /** Mounts that read fragments of this node by themselves. */
  readonly #direct = { read: new LatencyFigures(), bytes: 0 };

  constructor(parts: NodeInsightParts) {
    const { replicas, isUp } = parts;
    const { self } = replicas;
    this.#calls = new NodeCalls(parts);
    this.#parts = parts;
    this.hosts = new LastHosts(parts.clock);
    this.chronicle = new Chronicle({
      ...parts,
      self,
      nowMs: () => wallMs(parts.clock),
      keepers: () => this.#keepers.filter((node) => node !== self && isUp(node)),
      call: (node, request) => this.#call(node, maintenanceService.history, request),
      nodes: () => replicas.map?.nodes ?? [],
      isFirstKeeper: () => this.#keepers.find(isUp) === self,
      lostMajority: () => this.#lostMajority(),
    });
    this.#traffic = new Traffic({
      clock: parts.clock,
      nowMs: () => wallMs(parts.clock),
      sums: () => this.#sums(),
      others: () => this.#nodes.filter((node) => node !== self).map((number) => ({ number, isUp: isUp(number) })),
      fetch: async (node, afterMs, rangeMs) => {
        const reply = await this.#call(node, maintenanceService.traffic, { afterMs, rangeMs });
        if ((reply.rangeMs || shortRangeMs) === rangeMs) return reply.steps;
        throw new CfsError("NOT_SUPPORTED", `server ${node} keeps only the traffic of 15 minutes`);
      },
    });
    parts.loopWatch.onBlocked = (block) => this.#record(blockEvent(self, block));
    const commits = new SlowCommits(self, parts.figures.commit);
    const often = { intervalMs: commitsLookMs, failure: "looking for slow commits failed" };
    this.#commitLooks = new Periodic(parts, often, () => this.#record(commits.look()));
    this.#commitLooks.start();
  }

  #record(event: Happening | null): void {
    if (event !== null) this.chronicle.record(event);
  }

  onEpoch(change: EpochChange): void {
    for (const event of epochEvents(change)) this.chronicle.record(event);
  }

  async #call<Request, Reply>(node: number, method: UnaryMethod<Request, Reply>, request: Request): Promise<Reply> {
    return await this.#calls.call(node, method, request, callTimeoutMs);
  }

  get #nodes(): number[] {
    return (this.#parts.replicas.map?.nodes ?? []).filter(({ state }) => state !== "removed").map(({ number }) => number);
  }

  get #keepers(): number[] {
    return [...new Set([...this.#parts.replicas.voters, ...this.#nodes])].slice(0, keepersMax);
  }

  #lostMajority(): Reason | null {
    const { lostMajority, replicas } = this.#parts;
    const lost = lostMajority();
    if (lost === null) return null;
    return {
      ...noMajority(lost),
      subject: String(replicas.self),
      text: `server ${replicas.self} cannot serve: ${lost}`,
    };
  }

  #sums(): TrafficSums {
    const { operations, bytesRead, bytesWritten, read, commit } = this.#parts.figures;
    const direct = this.#direct;
    return {
      operations: [...operations.values()].reduce((sum, count) => sum + count, direct.read.count),
      readBytes: bytesRead + direct.bytes,
      writtenBytes: bytesWritten,
      readSeconds: read.sumSeconds + direct.read.sumSeconds,
      commitSeconds: commit.sumSeconds,
      readCounts: read.counts.map((count, at) => count + (direct.read.counts[at] ?? 0)),
      commitCounts: [...commit.counts],
    };
  }

  get blockMeter(): BlockMeter {
    const [{ clock }, direct] = [this.#parts, this.#direct];
    return {
      nowMs: () => clock.monotonicMs(),
      onRead(bytes, beganMs) {
        direct.bytes += bytes;
        direct.read.observeMs(clock.monotonicMs() - beganMs);
      },
    };
  }

  onAction(action: Action): void {
    const event = actionEvent(action, this.#parts.replicas.self);
    if (event !== null) this.chronicle.record(event);
  }

  get ownCalls(): Pick<Handlers<AdminService>, "events" | "figures" | "busyTimes"> {
    return {
      events: (request, { signal }) => this.chronicle.events(request, signal),
      figures: ({ sinceMs, rangeMs }) => this.#traffic.figures(sinceMs, rangeMs),
      busyTimes: () => this.#busyTimes(),
    };
  }

  async #ownBusyTimes(): Promise<ServerBusyTimes> {
    const { clock, drives, replicas } = this.#parts;
    await waitAtMost(clock, busyTimeoutMs / 2, this.#busy.follow(drives().map(({ path }) => path)));
    return { node: replicas.self, parts: await this.#busy.read(process.pid), atMs: clock.monotonicMs() };
  }

  async #busyTimes(): Promise<BusyTimesReply> {
    const { replicas, isUp } = this.#parts;
    const others = this.#nodes.filter((node) => node !== replicas.self);
    const ask = (node: number): Promise<ServerBusyTimes | null> =>
      this.#calls.call(node, maintenanceService.ownBusyTimes, {}, busyTimeoutMs).catch(() => null);
    const servers = (await Promise.all([this.#ownBusyTimes(), ...others.filter(isUp).map(ask)])).filter((one) => one !== null);
    const answered = new Set(servers.map(({ node }) => node));
    return { servers, missing: others.filter((node) => !answered.has(node)) };
  }

  /** Only of mounts that cannot report their load themselves. */
  async mountTraffic(node: number = this.#parts.replicas.self): Promise<MountTrafficReply> {
    if (node !== this.#parts.replicas.self) return await this.#call(node, maintenanceService.mountTraffic, {});
    const old = (this.#parts.sessions()?.watched ?? []).filter(({ load }) => !load.isDetailed);
    return {
      mounts: old.map(({ clientId, load: { operations, readBytes, writtenBytes } }) => ({ clientId, operations, readBytes, writtenBytes })),
    };
  }

  get maintenance(): InsightMaintenance {
    return {
      history: (request) => this.chronicle.exchange(request),
      traffic: async ({ afterMs, rangeMs }) => ({ steps: this.#traffic.stepsAfter(afterMs, rangeMs), rangeMs }),
      mountTraffic: () => this.mountTraffic(),
      ownBusyTimes: () => this.#ownBusyTimes(),
    };
  }

  async close(): Promise<void> {
    this.#traffic.close();
    this.#parts.loopWatch.onBlocked = () => undefined;
    await Promise.all([this.#commitLooks.close(), this.#calls.close(), this.chronicle.close()]);
  }
}
