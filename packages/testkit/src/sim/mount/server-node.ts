/**
 * The simulated server of mounts: from the connections of clients to log and state everything is
 * what ships, joined as Engine joins it; without packer, compactor and drives for segments.
 *
 * Each start is a new life over the same disk and store. It listens when its shard has applied what
 * the log has, as a real server does.
 */
import { assert, CfsError, SteadyClock } from "@cfs/core";
import type { ClientId, Logger } from "@cfs/core";
import { checkState, listSessions } from "@cfs/namespace";
import type { KvState } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { crc32c } from "@cfs/native";
import {
  Capacity,
  endTruncations,
  OperationFigures,
  payloadPool,
  ReadPath,
  Reclaimer,
  ReferenceWalk,
  Replicas,
  SegmentProof,
  SegmentWriter,
  Shards,
} from "@cfs/server/engine";
import { SessionServer, Sharing } from "@cfs/session/server";
import { FileGroupLog, NativePacker, nativeCodec, SegmentStore } from "@cfs/storage";
import type { Io } from "@cfs/storage";

import { SimClock } from "../engine/sim-clock.ts";
import { SimDisk } from "../engine/sim-disk.ts";
import { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import type { MountPlan } from "./mount-plan.ts";
import type { MountRules } from "./mount-rules.ts";
import type { SimWires } from "./sim-connection.ts";
import { SimStore } from "./sim-store.ts";

const clusterId = "c0".repeat(16);
const driveId = "d".repeat(32);
const driveBytes = 2 ** 40;
const caches = { inodes: 50, dirents: 100, regions: 50, segments: 10, xattrs: 10, others: 100 };

export interface ServerNodeParts {
  readonly sim: Simulation;
  readonly wires: SimWires;
  readonly random: SimRandom;
  readonly plan: MountPlan;
  readonly rules: MountRules;
  /** The server is up; the number of the last command of each session that it has. */
  readonly onStarted: (seqs: ReadonlyMap<ClientId, number>) => void;
  /** A session has ended with this command as its last one. */
  readonly onSessionClosed: (clientId: ClientId, seq: number) => void;
  /** What each life shares out, before anybody uses it. */
  readonly observe: (sharing: Sharing) => void;
  readonly logger: (who: number) => Logger;
}

interface Serving {
  readonly shards: readonly Shard[];
  readonly sharing: Sharing;
  readonly sessions: SessionServer;
}

export class ServerNode {
  readonly process: SimProcess;
  readonly disk: SimDisk;
  serving: Serving | null = null;
  readonly #parts: ServerNodeParts;
  readonly #store: SimStore;

  constructor(parts: ServerNodeParts) {
    const { sim, random } = parts;
    this.#parts = parts;
    this.process = new SimProcess(1, sim.queue, random.fork("pauses"));
    this.disk = new SimDisk({ queue: sim.queue, random: random.fork("disk") }, { poolBytes: 16 << 20 });
    this.#store = new SimStore(random.fork("store"));
  }

  start(): void {
    this.process.start();
    this.#awaitDisk();
  }

  crash(kind: "kill" | "power"): void {
    this.process.crash();
    this.serving = null;
    this.#parts.wires.died(this.process);
    this.#store.crash();
    if (kind === "power") this.disk.losePower();
  }

  /** What the process before began is over first, as when a kernel ends a process. */
  #awaitDisk(): void {
    this.process.after(5_000, () => {
      if (!this.disk.isIdle) return this.#awaitDisk();
      this.#boot().catch((reason: unknown) => this.#parts.sim.fail(reason));
    });
  }

  async #boot(): Promise<void> {
    const { sim, random, plan, rules, wires } = this.#parts;
    const { process } = this;
    const own = random.fork(`life ${process.life}`);
    const logger = this.#parts.logger(process.id);
    const machineClock = new SimClock(process, sim.queue);
    const clock = new SteadyClock(machineClock);
    const io = this.disk.mount(process);
    await io.makeDirectory("/drive");
    await io.syncDirectory("/");
    const log = await FileGroupLog.open(
      { io, crc32c, clock, random: own, logger },
      {
        drives: [{ driveId, path: "/drive" }],
        clusterId,
        nodeId: "1".padStart(32, "0"),
        fileBytes: plan.logFileBytes,
        chunkBytes: 64 << 10,
        cacheBytes: 1 << 20,
        reclaimBytes: 4 * plan.logFileBytes,
      },
    );
    const replicas = await Replicas.open(
      {
        log,
        kv: this.#store.open(process),
        clock: machineClock,
        random: own,
        logger,
        schedule: (run) => process.after(0, run),
        ...(rules.driver === null ? {} : { rules: rules.driver }),
      },
      { shardCount: plan.placement.shardCount, caches, compactBytes: plan.compactBytes },
      (reason) => sim.fail(reason.cause ?? reason),
    );
    const shards = await Shards.open({ replicas, clock: machineClock, random: own, logger }, plan.placement);
    for (const [number, shard] of shards.list.entries()) {
      rules.shard(shard);
      await this.#format(shard, number, clock);
      await endTruncations({ shard, clock, logger });
    }
    this.serving = await this.#serve(shards, io, clock, own, logger);
    const { sessions } = this.serving;
    const seqs = await this.seqs();
    this.#parts.onStarted(seqs);
    sessions.expectReturn([...seqs.keys()]);
    sim.note(process.id, "serves", seqs.size);
    wires.listen(process, (connection) => sessions.accept(connection));
  }

  async #format(shard: Shard, number: number, clock: SteadyClock): Promise<void> {
    if (shard.state.superblock() !== null) return;
    const drives = [{ index: 0, id: driveId, node: 1, state: "ok" as const }];
    const { shardCount } = this.#parts.plan.placement;
    await shard.commit(
      { type: "format", clusterId, shard: number, shardCount, drives, uid: 0, gid: 0, time: clock.wallTime() },
      "formatting failed",
    );
  }

  async #serve(shards: Shards, io: Io, clock: SteadyClock, random: SimRandom, logger: Logger): Promise<Serving> {
    const { pool } = io;
    const { list } = shards;
    const store = new SegmentStore({ pool, codec: nativeCodec, logger, clusterId });
    const packer = new NativePacker(pool, clusterId);
    const figures = new OperationFigures();
    const capacity = await Capacity.open({
      measure: () => Promise.resolve([{ drive: 0, node: 1, device: 0, totalBytes: driveBytes, freeBytes: driveBytes, preparedBytes: 0 }]),
      promisedBytes: () => list.reduce((sum, { state }) => sum + state.usage().reservedBytes, 0),
      clock,
      logger,
    });
    const reader = new ReadPath({ shards, store, packer, pool });
    const writer = new SegmentWriter({
      packer,
      store,
      pool,
      unnamed: new Set(),
      isNodeAway: () => false,
      nextSegment: () => {
        throw new CfsError("NOT_SUPPORTED", "simulated writes are too small for segments");
      },
    });
    const availableBytes = (): number => capacity.availableBytes;
    const sharing = new Sharing();
    this.#parts.rules.sharing(sharing);
    this.#parts.observe(sharing);
    const walk = new ReferenceWalk({ shards, availableBytes, clock, logger });
    const reclaimer = new Reclaimer({
      shards,
      heirOf: (ino, clientId) => sharing.heirOf(ino, clientId),
      store,
      proof: new SegmentProof({ shards, store, walk, clock, logger }),
      clock,
      logger,
      onDropped: () => undefined,
      compact: () => Promise.resolve(),
    });
    reclaimer.start();
    const sessions = new SessionServer({
      random,
      shards: shards.logs,
      sharing,
      reader,
      writer,
      space: capacity,
      pool: payloadPool(pool),
      clock,
      logger,
      figures,
      onApplied: () => undefined,
      endSession: (clientId) => {
        this.#parts.onSessionClosed(clientId, lastSeqOf(list, clientId));
        return reclaimer.endSession(clientId);
      },
    });
    return { shards: list, sharing, sessions };
  }

  /** The last command of each session that the state has. */
  async seqs(): Promise<ReadonlyMap<ClientId, number>> {
    assert(this.serving !== null, "the server is up");
    const { shards } = this.serving;
    const found = await Promise.all(shards.map(({ state }) => listSessions(state, null, 1_000)));
    return new Map(found.flat().map(({ clientId }) => [clientId, lastSeqOf(shards, clientId)]));
  }

  /** Recounts the whole state. */
  async check(): Promise<void> {
    assert(this.serving !== null, "the server is up");
    const { shards } = this.serving;
    while (shards.some(({ state }) => hasTransactions(state))) await new Promise<void>((resolve) => this.process.after(100_000, resolve));
    const snapshots = await Promise.all(shards.map((shard) => shard.snapshot()));
    const problems = await checkState(snapshots);
    for (const snapshot of snapshots) await snapshot.close();
    const [first] = problems;
    if (first !== undefined)
      throw new SafetyViolation("sound state", `${problems.length} problems: ${first.what} ${first.id}: ${first.message}`);
  }
}

/** The last command of the client that any shard has. */
function lastSeqOf(shards: readonly Shard[], clientId: ClientId): number {
  return Math.max(...shards.map(({ state }) => state.session(clientId)?.seq ?? 0));
}

function hasTransactions(state: KvState): boolean {
  const { prepared, decisions } = state.transactions();
  return prepared.length + decisions.length > 0;
}
