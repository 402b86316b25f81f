/**
 * The status of a node, gathered from every part when somebody asks. Nothing here waits for the data path: figures are read from memory, but
 * the sizes of the journal and state directories, which are measured at most every few seconds and waited for a moment only.
 */
import type { Clock } from "@cfs/core";
import type { Client, JsonObject, StatusReply } from "@cfs/rpc";
import type { Drive, Io, MirroredKv } from "@cfs/storage";
import type { Engine } from "../engine/engine.ts";
import type { DriveSet } from "../maintenance/drive-set.ts";
import { waitAtMost } from "../wait-at-most.ts";
import type { NodeDetails } from "./details.ts";
import { directoryBytes } from "./directory-size.ts";
import { judgeHealth } from "./health.ts";
import type { Health, HealthFacts } from "./health.ts";
import type { Replicas } from "../engine/replicas.ts";
import { explainSpace } from "./space.ts";
import type { MeasuredSpace } from "./space.ts";

export interface NodeStatusParts {
  readonly engine: Engine;
  readonly driveSet: DriveSet;
  readonly store: Pick<MirroredKv, "directories">;
  readonly open: readonly Drive[];
  readonly io: Io;
  readonly clock: Clock;
  readonly replicas: Pick<Replicas, "map" | "self">;
  readonly isUp: (node: number) => boolean;
  /** Why the node cannot go on; null while it can. */
  readonly fatal: () => string | null;
}

export interface NodeStatusOptions {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly version: string;
  /** When the process began, on `clock`. */
  readonly startedMs: number;
}

const measureEveryMs = 5_000;
/** Nobody who asks waits longer for figures of drives that may hang: the last ones do. */
const measureWaitMs = 1_000;
const stateCopiesWanted = 3;

export class NodeStatus {
  readonly #parts: NodeStatusParts;
  readonly #options: NodeStatusOptions;
  #measured: MeasuredSpace = { journalBytes: 0, stateBytes: 0 };
  #measuredMs = Number.NEGATIVE_INFINITY;
  #measuring: Promise<void> | null = null;

  constructor(parts: NodeStatusParts, options: NodeStatusOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  get uptimeMs(): number {
    return Math.floor(this.#parts.clock.monotonicMs() - this.#options.startedMs);
  }

  async report(): Promise<StatusReply> {
    await this.#measure();
    const { engine, driveSet } = this.#parts;
    const { report } = engine.capacity;
    const usage = engine.shards.usage();
    const health = this.health();
    const usedBytes = usage.segmentLiveBytes + usage.journalLiveBytes + usage.reservedBytes;
    return {
      clusterId: this.#options.clusterId,
      nodeId: this.#options.nodeId,
      version: this.#options.version,
      uptimeMs: this.uptimeMs,
      capacityBytes: usage.segmentLiveBytes + usage.journalLiveBytes + report.freeBytes,
      usedBytes,
      availableBytes: engine.capacity.availableBytes,
      atRiskBytes: usage.journalLiveBytes,
      connections: engine.sessions.sessions.filter(({ isConnected }) => isConnected).length,
      drives: driveSet.list(),
      warnings: health.warnings,
      details: { ...this.details(health) } as unknown as JsonObject,
    };
  }

  health(): Health {
    const { engine, driveSet, store, io, open } = this.#parts;
    const { report } = engine.capacity;
    const { queued, homeless, problems } = engine.repairer.progress;
    const driveOf = (index: number): Drive | null => driveSet.members.find((member) => member.index === index)?.drive ?? null;
    // Drives on one file system have one ballast between them.
    const withBallast = new Set(report.drives.filter((room) => (driveOf(room.drive)?.ballast.bytes ?? 0) > 0).map(({ device }) => device));
    return judgeHealth({
      drives: driveSet.members,
      servers: this.#others(),
      layout: engine.segments.layout,
      repairQueued: queued,
      reencodeWaiting: engine.compactor.narrow.waiting,
      unplacedFragments: homeless,
      repairProblems: problems.map(
        ({ segment, fragment, reason }) =>
          `fragment ${fragment} of segment ${segment} could not be repaired: ${reason}; cfs admin scrub names the files`,
      ),
      damage: engine.shards.list.flatMap(({ state }) => [...state.damage]),
      stateCopies: store.directories.length,
      stateCopiesWanted: Math.min(stateCopiesWanted, open.length),
      availableBytes: engine.capacity.availableBytes,
      rooms: report.drives.map((room) => {
        const drive = driveOf(room.drive);
        return { ...room, path: drive?.path ?? "", hasBallast: drive === null || withBallast.has(room.device) };
      }),
      rawTotalBytes: report.rawTotalBytes,
      rawFreeBytes: report.rawFreeBytes,
      ioDescription: io.description,
      ioKind: io.kind,
      silentMs: driveSet.silentMs,
      fatal: this.#parts.fatal(),
    });
  }

  #others(): HealthFacts["servers"] {
    const { replicas, isUp } = this.#parts;
    const others = (replicas.map?.nodes ?? []).filter(({ number, state }) => number !== replicas.self && state !== "removed");
    return others.map(({ number, address }) => ({ number, address, isUp: isUp(number) }));
  }

  details(health: Health): NodeDetails {
    const { engine, driveSet, io } = this.#parts;
    const { shards, packer, packQueue, reclaimer, compactor, segments } = engine;
    const usage = shards.usage();
    const { queued, homeless, repaired, repairedBytes, problems } = engine.repairer.progress;
    const memory = process.memoryUsage();
    return {
      health: { level: health.level, notes: health.notes },
      space: explainSpace(usage, engine.capacity.report, this.#measured),
      layout: segments.layout,
      journal: this.#journal(),
      packing: { waitingBytes: packQueue.bytes, waitingWrites: packQueue.length, segmentsPacked: packer.segmentsPacked },
      segments: {
        count: usage.segments,
        dead: reclaimer.deadSegments,
        dropped: reclaimer.segmentsDropped,
        compacted: compactor.segmentsCompacted,
      },
      repair: {
        queued,
        unplaced: homeless,
        repaired,
        repairedBytes,
        problems: problems.slice(0, 100).map(({ segment, fragment, reason }) => `fragment ${fragment} of segment ${segment}: ${reason}`),
        moves: driveSet.moves,
      },
      reencode: { waiting: compactor.narrow.waiting, done: compactor.narrow.reencoded, bytes: compactor.bytesReencoded },
      reads: { bytes: segments.counts.bytesRead, degraded: segments.counts.degradedReads, checksumErrors: segments.counts.checksumErrors },
      sessions: this.clients,
      inodes: usage.inodes,
      shards: shards.list.length,
      io: { kind: io.kind, description: io.description, silentMs: driveSet.silentMs },
      memory: { residentBytes: memory.rss, heapBytes: memory.heapUsed, poolBytes: io.pool.memory.byteLength },
    };
  }

  /** The mounts that have a session. */
  get clients(): readonly Client[] {
    const { engine, clock } = this.#parts;
    return engine.sessions.sessions.map(({ sinceMs, ...session }) => ({
      ...session,
      connectedMs: Math.floor(clock.monotonicMs() - sinceMs),
    }));
  }

  #journal(): NodeDetails["journal"] {
    const { log, shards } = this.#parts.engine;
    const files = log.files();
    let bytes = 0;
    for (const { sizeBytes, driveIds } of files) bytes += sizeBytes * driveIds.length;
    const { pendingBytes } = log.statistics.journal;
    return {
      appliedIndex: shards.list.reduce((sum, shard) => sum + shard.appliedIndex, 0),
      pendingBytes,
      files: files.length,
      bytes,
      copies: files.at(-1)?.driveIds.length ?? 0,
    };
  }

  async #measure(): Promise<void> {
    const now = this.#parts.clock.monotonicMs();
    if (now - this.#measuredMs < measureEveryMs) return;
    this.#measuring ??= this.#measureNow().finally(() => {
      this.#measuring = null;
    });
    await waitAtMost(this.#parts.clock, measureWaitMs, this.#measuring);
  }

  async #measureNow(): Promise<void> {
    let journalBytes = 0;
    let stateBytes = 0;
    const { open, engine } = this.#parts;
    for (const { path, driveId } of [...open]) {
      journalBytes += (await directoryBytes(`${path}/journal`)) - engine.log.spareBytes(driveId);
      stateBytes += await directoryBytes(`${path}/state`);
    }
    await engine.capacity.refresh();
    this.#measured = { journalBytes, stateBytes };
    this.#measuredMs = this.#parts.clock.monotonicMs();
  }
}
