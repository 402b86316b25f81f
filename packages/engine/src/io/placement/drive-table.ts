/**
 * Keeps the store of segments in step with the tables of nodes and drives: it has the drives of
 * this node that are in service, and those of all other nodes.
 *
 * In an epoch it is opened after all nodes lead their shards and have applied what was committed:
 * then no fragment of an earlier epoch can get a name any more, and the new term on the drives says
 * so. By shard it outlives the rosters, and begins no term.
 */
import { CfsError } from "@cfs/core";
import type { Budget, Clock, Logger } from "@cfs/core";
import { computeCapacity, OtherNodes, payloadPool } from "@cfs/drives";
import type { DriveRoom, FreeDrive, OwnDrives } from "@cfs/drives";
import type { DriveRecord, NodeRecord } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import type { Connection } from "@cfs/rpc";
import { LocalDrive, nativeCodec, SegmentStore } from "@cfs/storage";
import type { Io, TableDrive } from "@cfs/storage";
import { failureDomains, hostsInRacks } from "./failure-domains.ts";
import type { Replicas } from "../../shards/replicas.ts";

export interface DriveTableParts {
  readonly budget: Budget;
  readonly io: Io;
  readonly replicas: Replicas;
  /** What is on the drives, and their space. */
  readonly own: Pick<OwnDrives, "containers" | "space" | "inbox">;
  /** Opens a "Drives" stream to another node. */
  readonly connectDrives: (node: number, signal: AbortSignal) => Promise<Connection>;
  /** For how long another node has been down. */
  readonly downMs: (node: number) => number;
  /** The size of one copy of this node's state. Default: 0. */
  readonly stateCopyBytes?: () => number;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface DriveTableOptions {
  readonly clusterId: string;
  /**
   * After so long without an answer the data of another node is stored elsewhere. Default: 10
   * minutes.
   */
  readonly nodeGraceMs?: number | undefined;
  /** The epoch, or `termByShard`. */
  readonly term: number;
}

/** Some file systems change their size a little all the time: weights go in steps of 9 %. */
const weightStepsPerDoubling = 8;

/** An idle node asks about so many others in a second, but each one at least every 16 s. */
const askedPerSecond = 16;
const idleStrideMax = 16;
/** While no shard of the node has commands. */
const restStride = 4;
/** A larger cluster saves messages (docs/internals/cluster.md#large-clusters). */
export const smallClusterNodesMax = 32;

export class DriveTable {
  readonly #parts: DriveTableParts;
  readonly #term: number;

  /** By id. */
  readonly #own = new Map<string, LocalDrive>();
  readonly segments: SegmentStore;
  readonly others: OtherNodes;
  /** Ids of the drives that their nodes report as suspect. */
  suspects: ReadonlySet<string> = new Set();
  /** Of the tables whose drives the store has. A plan alone adds no drive. */
  plannedEpoch = 0;
  /** Is notified of a drive of this node that has come into service. */
  onOwnDrive: ((drive: LocalDrive) => void) | null = null;

  constructor(parts: DriveTableParts, { clusterId, term, nodeGraceMs }: DriveTableOptions) {
    const { io, clock, logger } = parts;
    this.#parts = parts;
    this.#term = term;

    this.segments = new SegmentStore({
      pool: io.pool,
      windowBytes: parts.budget.windowBytes,
      codec: nativeCodec,
      clock: parts.clock,
      logger,
      clusterId,
    });
    this.segments.onSpent = (drive, bytes) => {
      if (this.segments.rooms.spend(drive, bytes)) this.plan();
    };
    const { release } = payloadPool(io.pool);
    this.others = new OtherNodes(
      {
        connect: parts.connectDrives,
        downMs: parts.downMs,
        isInMaintenance: (node) => parts.replicas.inMaintenance.includes(node),
        segments: this.segments,
        pool: io.pool,
        release,
        crc32c,
        clock,
        logger,
        idleStride: () => this.idleStride,
        retryStride: (node) => (this.nodes.length > smallClusterNodesMax && parts.downMs(node) > 0 ? idleStrideMax : 1),
      },
      { node: parts.replicas.self, clusterId, term, ...(nodeGraceMs === undefined ? {} : { graceMs: nodeGraceMs }) },
    );
  }

  /** How many times less often an idle node asks the others. The status needs fresh answers. */
  get idleStride(): number {
    const { leader, self, driver } = this.#parts.replicas;
    const stride = Math.min(idleStrideMax, Math.ceil(this.nodes.length / askedPerSecond));
    return leader === self ? 1 : Math.max(stride, driver.isResting ? restStride : 1);
  }

  /** By number: the first is number 1. */
  get nodes(): readonly NodeRecord[] {
    return this.#parts.replicas.map?.nodes ?? [];
  }

  /** By index. The drives of a node that was removed are removed with it. */
  get records(): readonly DriveRecord[] {
    const { nodes } = this;
    return (this.#parts.replicas.map?.drives ?? []).map((one) =>
      nodes[one.node - 1]?.state === "removed" ? { ...one, state: "removed" } : one,
    );
  }

  #weightOf(index: number): number | undefined {
    const room = this.segments.rooms.measured.get(index);
    return room && 2 ** (Math.round(Math.log2(room.sizeBytes + room.reserveBytes) * weightStepsPerDoubling) / weightStepsPerDoubling);
  }

  /** The drives as if they had no data; null while the size of one is unknown. */
  get emptyDrives(): readonly (TableDrive & FreeDrive)[] | null {
    const { table, rooms } = this.segments;
    const drives = table.map((drive) => ({ ...drive, bytes: rooms.measured.get(drive.index)?.sizeBytes ?? -1 }));
    return drives.every(({ bytes }) => bytes >= 0) ? drives : null;
  }

  /** Only its reserve is free. */
  isFull(index: number): boolean {
    return this.segments.rooms.fullnessOf(index).isFull;
  }

  /**
   * Drives that leave or have failed take no data from this call on. New ones do when it resolves.
   */
  async follow(): Promise<void> {
    const { records } = this;
    const own = records.filter(({ node }) => node === this.#parts.replicas.self);
    const following = [this.others.follow(records), ...own.map((record) => this.#followOwn(record))];
    this.plannedEpoch = this.#parts.replicas.map?.mapEpoch ?? 0;
    this.plan();
    await Promise.all(following);
  }

  async #followOwn({ id, index, node, state }: DriveRecord): Promise<void> {
    const { own, logger } = this.#parts;
    const containers = state === "removed" ? null : own.containers.get(id);
    if ((this.#own.get(id)?.containers ?? null) === containers) return;
    this.#own.delete(id);
    this.segments.removeDrive(index);
    if (containers === null) return;
    try {
      const drive = await LocalDrive.open(containers, { index, node, term: this.#term });
      if (own.containers.get(id) !== containers || this.#own.has(id)) return;
      this.#own.set(id, drive);
      this.segments.addDrive(drive);
      this.onOwnDrive?.(drive);
    } catch (reason) {
      // The next measurement tries again.
      logger.warn("a drive of this node cannot store fragments", { drive: id, reason: CfsError.from(reason).message });
    }
  }

  /** Gives the store what placement has to know about each drive. */
  plan(): void {
    const { nodes } = this;
    const [domains, hosts] = [failureDomains(nodes), hostsInRacks(nodes)];
    const givenUp = new Set(this.others.list.filter(({ isGivenUp }) => isGivenUp).map(({ node }) => node));
    const { present = [], removed = [] } = Object.groupBy(this.records, ({ state }) => (state === "removed" ? "removed" : "present"));
    // A plan can come before `follow`, and the store writes to a drive that its table lacks.
    for (const { index } of removed) this.segments.removeDrive(index);
    const spreading = this.#parts.replicas.map?.spreading;
    this.segments.setTable(
      present.map(({ index, id, node, state, driveClass }) => ({
        index,
        node,
        host: hosts.get(node),
        domain: domains.get(node),
        weight: this.#weightOf(index),
        driveClass,
        safetyLimit: spreading?.safetyLimit ?? undefined,
        isLimitChosen: spreading?.isChosen || undefined,
        isAuto: this.#parts.replicas.map?.isAuto,
        ...this.segments.rooms.fullnessOf(index),
        isFull: this.isFull(index),
        isAvoided: this.isFull(index) || this.suspects.has(id) || nodes[node - 1]?.maintenanceUntilSec !== undefined,
        isLeaving: state === "draining" || nodes[node - 1]?.state === "draining",
        isExpected: !givenUp.has(node),
      })),
    );
  }

  /** Space on the drives of all nodes. The tables may have changed since the last time. */
  async measure(): Promise<readonly DriveRoom[]> {
    this.segments.probeSlow();
    await this.follow();
    const [own, remote] = await Promise.all([this.#parts.own.space.measure(), this.others.measure()]);
    const { self: node } = this.#parts.replicas;
    const measured = [...own.map(({ driveId, ...room }) => ({ drive: this.#own.get(driveId)?.index ?? -1, node, ...room })), ...remote];
    const byDrive = new Map(measured.map((room) => [room.drive, room]));
    const { table } = this.segments;
    const rooms = table.flatMap(({ index, host, domain, isLeaving, safetyLimit }) => {
      const room = byDrive.get(index);
      return room === undefined ? [] : [{ ...room, host, domain, isLeaving, safetyLimit, memberCount: table.length }];
    });
    const report = computeCapacity(rooms);
    const sizes = report.drives.map(
      ({ drive, totalBytes, freeBytes, reserveBytes }) =>
        [drive, { sizeBytes: totalBytes - reserveBytes, freeBytes: freeBytes - reserveBytes, reserveBytes }] as const,
    );
    const [fastest, slower] = this.segments.planner.targets.classes;
    const keepers = table.filter(({ driveClass }) => slower !== undefined && driveClass === fastest);
    // The shards are spread evenly, so the own state stands for those of other nodes.
    this.segments.rooms.stateBytes = new Map(keepers.map(({ index }) => [index, this.#parts.stateCopyBytes?.() ?? 0]));
    this.segments.rooms.note(new Map(sizes), { ...report, isAnyLost: rooms.length < table.length });
    this.plan();
    return rooms;
  }
}
