/** Made-up answers for what the simulator lacks: the service Maintenance, and reports of mounts. */
import { maintenanceService } from "@cfs/api";
import type { ReportReply, ReportRequest, TrafficRequest } from "@cfs/api";
import { CfsError, latencyBounds, noLoad } from "@cfs/core";
import type { Clock, HostFigures } from "@cfs/core";
import type { OpenEngine } from "@cfs/testkit/scale";

const GiB = 2 ** 30;
const kinds = ["s3", "nfs", "smb", "nbd"] as const;

function hostOf(number: number): HostFigures {
  const share = ((37 * number) % 100) / 100;
  return { coreCount: 64, cpuShare: share, memoryBytes: 256 * GiB, memoryUsedBytes: (40 + (number % 150)) * GiB, load: 64 * share };
}

/** Replies are encoded once, because that is the work of another machine. */
export class StandInNodes {
  readonly #engine: OpenEngine;
  readonly #replies = new Map<string, Uint8Array>();

  constructor(engine: OpenEngine) {
    this.#engine = engine;
  }

  #once(key: string, make: () => Uint8Array): Uint8Array {
    const bytes = this.#replies.get(key) ?? make();
    this.#replies.set(key, bytes);
    return bytes;
  }

  report(node: number, connectionsMax: number): ReportReply {
    const { reply } = maintenanceService.report;
    const make = (): Uint8Array => {
      const own = this.#engine.table.records.filter((record) => record.node === node);
      const drives = own.map(({ id }, at) => ({ driveId: id, node, path: `/srv/cfs/drive-${at + 1}`, state: "DRIVE_ONLINE" }));
      const connections = Array.from({ length: connectionsMax }, (_, at) => ({
        peer: `client:${at}`,
        service: "Session",
        transport: "tcp",
      }));
      const copies = { stateCopies: 3, stateCopiesWanted: 3 };
      return reply.encode({ drives, connections, ...copies, hostName: `store-${node}`, host: hostOf(node) } as unknown as ReportReply);
    };
    return reply.decode(this.#once(`report ${node} ${connectionsMax}`, make));
  }

  /** Each node was busy in each step of the last 15 minutes. */
  #traffic({ afterMs }: TrafficRequest): unknown {
    const { reply } = maintenanceService.traffic;
    const lastMs = Date.now() - (Date.now() % 2_000);
    const make = (): Uint8Array => {
      const counts = latencyBounds.map((_, at) => (at < 8 ? 100 : 0));
      const times = Array.from({ length: 450 }, (_, at) => lastMs - 2_000 * (449 - at)).filter((timeMs) => timeMs > afterMs);
      const steps = times.map((timeMs) => {
        const operations = Math.round(2_000 + 900 * Math.sin(timeMs / 50_000));
        const latencies = { readSeconds: 0.4, commitSeconds: 1.5, readCounts: counts, commitCounts: counts };
        return { timeMs, operations, readBytes: 60_000 * operations, writtenBytes: 20_000 * operations, ...latencies };
      });
      return reply.encode({ steps, rangeMs: 0 });
    };
    return reply.decode(this.#once(`traffic ${afterMs} ${lastMs}`, make));
  }

  answer(node: number, method: object, request: unknown): unknown {
    if (method === maintenanceService.report) return this.report(node, (request as ReportRequest).connectionsMax);
    if (method === maintenanceService.traffic) return this.#traffic(request as TrafficRequest);
    if (method === maintenanceService.history) return { events: [], samples: [], position: "", isLast: true };
    throw new CfsError("NOT_IMPLEMENTED", "a simulated node does not answer this call");
  }
}

/** All mounts are busy. One in 25 is a gateway, and one in 4 has a cache. */
export function standInForMounts({ sessions }: OpenEngine, clock: Clock): void {
  for (const [at, { load }] of sessions.watched.entries()) {
    const kind = at % 25 === 0 ? kinds[at % kinds.length] : undefined;
    load.front = {
      host: hostOf(at),
      gateway: kind === undefined ? null : { kind, address: `gateway-${at}:9000`, serves: [`vm-${at}`], servedCount: 1 },
      get atMs() {
        return clock.monotonicMs() - 1_000;
      },
    };
    const sizes = { sizeBytes: 100 * GiB, usedBytes: 60 * GiB, pinnedBytes: 0, hitBytes: at * GiB, missBytes: 50 * GiB };
    if (at % 4 === 0) load.cache = { ...sizes, evictionCount: at, damagedCount: 0, hasTrouble: false };
    const total = { operations: at, readBytes: 50_000 * at, writtenBytes: 9_000 * at };
    load.ask = (onReport) => onReport({ ...noLoad, elapsedMs: 1_000, total, users: [{ uid: 1_000 + at, ino: 0, ...total }] });
  }
}
