/**
 * What this node reports about its drives to the coordinator, which may be this one.
 *
 * The figures come from memory. The sizes of journal and state are measured at most every few
 * seconds, and nobody waits long for them, because a drive may hang.
 */
import { hostname } from "node:os";
import type { ReportReply, ReportRequest } from "@cfs/api";
import type { Clock } from "@cfs/core";
import { HostMeter, waitAtMost } from "@cfs/core";
import type { FileGroupLog } from "@cfs/replication";
import type { RelayReport, TransportChoice } from "@cfs/rpc";
import type { Drive, MirroredKv } from "@cfs/storage";
import type { DiskRegistry } from "../disks/disk-registry.ts";
import { directoryBytes } from "../space/directory-size.ts";
import type { MeasuredSpace } from "../space/space.ts";
import { takesData } from "./drive-record.ts";
import type { DriveSet } from "./drive-set.ts";
import type { OwnEncryption } from "./own-encryption.ts";

export interface OwnReportParts {
  readonly driveSet: DriveSet;
  readonly self: number;
  readonly disks: DiskRegistry;
  readonly encryption: OwnEncryption;
  readonly open: readonly Drive[];
  readonly log: Pick<FileGroupLog, "spareBytes">;
  readonly store: Pick<MirroredKv, "directories">;
  readonly isAuthorityLocked: () => boolean;
  readonly lockedKeys: { readonly list: ReportReply["lockedKeys"] };
  readonly choice: TransportChoice;
  readonly relayed: () => readonly RelayReport[];
  readonly blockThreads: { readonly slowIo: string };
  readonly loopWatch: { readonly overloadMs: number };
  readonly memoryUse: () => ReportReply["memory"];
  readonly clock: Clock;
}

const measureEveryMs = 5_000;
const measureWaitMs = 800;
/** Shorter waits are the ordinary course of work. */
const reportedWaitMs = 10_000;
const copyAgeMsMax = 600_000;

export class OwnReport {
  readonly #parts: OwnReportParts;
  readonly #hostName: string = hostname();
  readonly #host: HostMeter;
  #measured: MeasuredSpace = { journalBytes: 0, stateBytes: 0 };
  #measuredMs = Number.NEGATIVE_INFINITY;
  #copy = { bytes: 0, dueMs: Number.NEGATIVE_INFINITY };
  #measuring: Promise<void> | null = null;

  constructor(parts: OwnReportParts) {
    this.#parts = parts;
    this.#host = new HostMeter(parts.clock);
  }

  get now(): ReportReply {
    const { driveSet, store } = this.#parts;
    const drives = driveSet.list();
    return {
      drives,
      releasedIds: driveSet.releasedIds,
      stateCopies: store.directories.length,
      stateCopiesWanted: Math.min(driveSet.copies.plan.copyCount, drives.filter(takesData).length),
      journalCopies: driveSet.copies.journalCopies,
      silentMs: Math.round(driveSet.silentMs ?? 0),
      isAuthorityLocked: this.#parts.isAuthorityLocked(),
      lockedKeys: this.#parts.lockedKeys.list,
      connections: [],
      connectionCount: this.#parts.choice.accepted.size,
      relayed: this.#parts.relayed(),
      slowIo: this.#parts.blockThreads.slowIo,
      overloadMs: this.#parts.loopWatch.overloadMs,
      encryption: this.#parts.encryption.drives,
      hostName: this.#hostName,
      host: this.#host.now,
      memory: this.#parts.memoryUse(),
      waits: this.#parts.clock.watches?.waits.filter(({ waitedMs }) => waitedMs >= reportedWaitMs) ?? [],
      ...this.#measured,
    };
  }

  /** The size of one copy of the state, as it was some minutes ago. Never waits for a drive. */
  stateCopyBytes(): number {
    const { store, clock } = this.#parts;
    const [directory] = store.directories;
    if (directory !== undefined && clock.monotonicMs() >= this.#copy.dueMs) {
      this.#copy.dueMs = Number.POSITIVE_INFINITY;
      const note = (bytes: number): void => {
        this.#copy = { bytes: bytes || this.#copy.bytes, dueMs: clock.monotonicMs() + copyAgeMsMax };
      };
      directoryBytes(directory).then(note, () => note(0));
    }
    return this.#copy.bytes;
  }

  async answer(request: ReportRequest): Promise<ReportReply> {
    const { driveSet, self, disks, clock, choice } = this.#parts;
    disks.merge(request.otherDisks.filter(({ node }) => node !== self));
    if (request.diskNodes.length > 0) disks.keepOnly(request.diskNodes);
    await driveSet.follow(request);
    if (request.mustMeasure && clock.monotonicMs() - this.#measuredMs >= measureEveryMs) {
      this.#measuring ??= this.#measure().finally(() => {
        this.#measuring = null;
      });
      await waitAtMost(clock, measureWaitMs, this.#measuring);
    }
    const own = disks.of(self);
    const reply = own === undefined || own.version === (request.disksVersion ?? own.version) ? this.now : { ...this.now, disks: own };
    if (request.connectionsMax === 0) return reply;
    const connections = choice.reports.toSorted((one, other) => Number(other.transport === "tcp") - Number(one.transport === "tcp"));
    return { ...reply, connections: connections.slice(0, request.connectionsMax) };
  }

  async #measure(): Promise<void> {
    const { open, log, clock } = this.#parts;
    let [journalBytes, stateBytes, outsideBytes] = [0, 0, 0];
    for (const { path, driveId, device } of [...open]) {
      const journal = Math.max(0, (await directoryBytes(`${path}/journal`)) - log.spareBytes(driveId));
      const state = await directoryBytes(`${path}/state`);
      journalBytes += journal;
      stateBytes += state;
      if (device !== null) outsideBytes += journal + state;
    }
    this.#measured = { journalBytes, stateBytes, outsideBytes };
    this.#measuredMs = clock.monotonicMs();
  }
}
