/**
 * What reads, writes, moves, verifies and frees the segments of a node. It is a parts
 * list, and private to the engine: other packages get a `WorkView`.
 */
import type { RebuildRequest } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Budget, InodeNumber, Random, SegmentId } from "@cfs/core";
import type { Capacity } from "@cfs/drives";
import { drawStamp, shardOf, shardOfSegment } from "@cfs/namespace";
import type { FragmentPlace, Segment } from "@cfs/namespace";
import { NativePacker } from "@cfs/storage";
import type { SegmentPacker } from "@cfs/storage";
import type { Tenure } from "./shards/tenures.ts";
import { Comparer } from "./upkeep/check/comparer.ts";
import { checkAtDrive } from "./upkeep/check/drive-verifier.ts";
import type { RemoteCheckParts } from "./upkeep/check/drive-verifier.ts";
import { ScrubLedger } from "./upkeep/check/scrub-ledger.ts";
import { Scrubber } from "./upkeep/check/scrubber.ts";
import type { ScrubberParts } from "./upkeep/check/scrubber.ts";
import { Goals } from "./io/placement/goals.ts";
import { Mover } from "./upkeep/classes/mover.ts";
import { FirstPass } from "./upkeep/derived/first-pass.ts";
import { Deduper } from "./features/dedupe/deduper.ts";
import type { DriveTable, DriveTableParts } from "./io/placement/drive-table.ts";
import { PackQueue } from "./upkeep/pack/pack-queue.ts";
import { Packer } from "./upkeep/pack/packer.ts";
import type { Rates } from "./io/rates.ts";
import { ReadPath } from "./io/read/read-path.ts";
import type { ReadPlannerParts } from "./io/read/read-planner.ts";
import { Compactor } from "./upkeep/reclaim/compactor.ts";
import { Defragmenter } from "./upkeep/reclaim/defragmenter.ts";
import type { DefragmenterOptions } from "./upkeep/reclaim/defragmenter.ts";
import { GarbageCollector } from "./upkeep/reclaim/garbage-collector.ts";
import { JournalWaste } from "./upkeep/reclaim/journal-waste.ts";
import { Reclaimer } from "./upkeep/reclaim/reclaimer.ts";
import type { ReclaimerParts } from "./upkeep/reclaim/reclaimer.ts";
import { HoledSegments } from "./upkeep/reclaim/holed-segments.ts";
import { ThinSegments } from "./upkeep/reclaim/thin-segments.ts";
import { ReferenceWalk } from "./upkeep/reclaim/reference-walk.ts";
import { SegmentProof } from "./upkeep/reclaim/segment-proof.ts";
import { Sweeper } from "./upkeep/reclaim/sweeper.ts";
import { Recompressor } from "./features/reduce/recompressor.ts";
import { Finder } from "./upkeep/repair/finder.ts";
import { Healer } from "./upkeep/repair/healer.ts";
import { RateLimit } from "./upkeep/repair/rate-limit.ts";
import { Repairer } from "./upkeep/repair/repairer.ts";
import type { NodeLog } from "./shards/node-log.ts";
import type { Shards } from "./shards/shards.ts";
import { VersionSweeper } from "./features/snapshots/version-sweeper.ts";
import type { OriginHooks } from "./io/origin-hooks.ts";
import type { Worker } from "./shards/workers/worker.ts";
import { PushedSegments } from "./io/write/pushed-segments.ts";
import { SegmentWriter } from "./io/write/segment-writer.ts";
import type { UnnamedSegments } from "./io/write/unnamed-segments.ts";
import { WriteAdmission } from "./io/write/write-admission.ts";

/** What the node gives. */
export interface SegmentWorkParts extends DriveTableParts, Pick<ScrubberParts, "onScrubDamage">, Pick<RemoteCheckParts, "verifyAt"> {
  readonly budget: Budget;
  readonly log: NodeLog;
  /** Of the roster in which the engine opens. */
  readonly shards: Shards;
  /** Default: a `NativePacker` with threads. */
  readonly packer?: SegmentPacker;
  /** How mounts get to the fragments of all nodes. */
  readonly directReads: Pick<ReadPlannerParts, "tickets" | "addressOf">;
  /** Has a node rebuild a fragment on one of its own drives. */
  readonly rebuildAt: (node: number, request: RebuildRequest) => Promise<FragmentPlace>;
  readonly random: Random;
  /** Default: `random`. Null makes segments without stamps: the simulator keeps its seeds so. */
  readonly stampRandom?: Random | null;
}

/** What the engine gives. The functions work only after all its parts are built. */
export interface UpkeepPorts extends Pick<ReclaimerParts, "heirOf" | "isHeld"> {
  /** The tenured ones. */
  readonly shards: Shards;
  /** For the work that needs other nodes. */
  readonly present: Shards;
  readonly table: Pick<DriveTable, "segments" | "others" | "records">;
  readonly rates: Pick<Rates, "inBackground">;
  readonly unnamed: UnnamedSegments;
  readonly availableBytes: () => number;
  readonly capacity: Capacity;
  readonly origin: () => OriginHooks | null;
  readonly canEvict: () => boolean;
  readonly healerCount: () => number;
  readonly workers: () => Readonly<
    Record<"sweeper" | "packer" | "reclaimer" | "repairer" | "compactor" | "defragmenter" | "mover", Worker>
  >;
}

export interface SegmentWorkOptions {
  readonly clusterId: string;
  /** What a rebuild may write in a second, for each node that takes data. Default: 200 MiB. */
  readonly rebuildBytesPerSecond?: number | undefined;
  /** All data is verified once in this time. 0: never by itself. Default: 14 days. */
  readonly scrubPeriodMs?: number | undefined;
  /** For tests, whose files are small and whose time is short. */
  readonly defragmenter?: DefragmenterOptions | undefined;
}

/** Figures, and ways to hurry the packer and the compactor. */
export interface WorkView {
  readonly unnamed: Pick<UnnamedSegments, "whilePlacing">;
  readonly writer: Pick<SegmentWriter, "rawBytesMax" | "write">;
  readonly packQueue: Pick<PackQueue, "bytes" | "length">;
  readonly packer: Pick<Packer, "segmentsPacked" | "hurry">;
  readonly compactor: Pick<Compactor, "segmentsCompacted" | "narrow" | "compact">;
  readonly admission: Pick<WriteAdmission, "delayedMs" | "refused" | "awaitSpace">;
  readonly collector: Pick<GarbageCollector, "isAwaited">;
  readonly reclaimer: Pick<Reclaimer, "segmentsDropped">;
  readonly repairer: Pick<Repairer, "repaired" | "repairedBytes" | "progress">;
  readonly healer: Pick<Healer, "census">;
  readonly scrubber: Pick<Scrubber, "figures" | "checkedBytes" | "damagedCount">;
  readonly comparer: Pick<Comparer, "differing">;
  readonly mover: Pick<Mover, "figures">;
  readonly deduper: Pick<Deduper, "bytesExamined" | "bytesShared" | "waitingBytes">;
}

export const rebuildBytesPerSecondDefault: number = 200 << 20;
/** Of that rate: what each serving node moves to other codes and classes. */
const moveShare = 1 / 4;

export class SegmentWork implements WorkView {
  readonly #parts: SegmentWorkParts & UpkeepPorts;
  readonly #rate: RateLimit;
  readonly unnamed: UnnamedSegments;
  readonly reads: ReadPath;
  readonly writer: SegmentWriter;
  readonly pushed: PushedSegments;
  readonly references: ReferenceWalk;
  readonly packQueue: PackQueue;
  readonly packer: Packer;
  readonly compactor: Compactor;
  readonly journal: JournalWaste;
  readonly collector: GarbageCollector;
  readonly admission: WriteAdmission;
  readonly defragmenter: Defragmenter;
  readonly firstPass: FirstPass;
  readonly sweeper: Sweeper;
  readonly versionSweeper: VersionSweeper;
  readonly reclaimer: Reclaimer;
  readonly proof: SegmentProof;
  readonly thin: ThinSegments;
  readonly #holed: HoledSegments;
  readonly finder: Finder;
  readonly repairer: Repairer;
  readonly healer: Healer;
  readonly scrubLedger: ScrubLedger;
  readonly scrubber: Scrubber;
  readonly comparer: Comparer;
  readonly deduper: Deduper;
  readonly recompressor: Recompressor;
  readonly goals: Goals;
  readonly mover: Mover;

  constructor(parts: SegmentWorkParts & UpkeepPorts, options: SegmentWorkOptions) {
    const { clusterId, scrubPeriodMs, rebuildBytesPerSecond = rebuildBytesPerSecondDefault } = options;
    const { pool } = parts.io;
    const { shards, rates, availableBytes, workers, onScrubDamage, clock, logger, packer = new NativePacker(pool, clusterId) } = parts;
    const { log, figures } = parts.log;
    const { segments: store, others } = parts.table;
    this.#parts = parts;
    this.#rate = new RateLimit(clock, () => (rebuildBytesPerSecond * store.nodeCount) / parts.healerCount());

    this.reads = new ReadPath({ ...parts, store, packer, pool, onLocated: (...found) => this.defragmenter.located(...found) });
    const isNodeAway = (): boolean => others.isAnyAway && parts.replicas.voters.length > 1;
    const unnamed = (this.unnamed = parts.unnamed);
    const goals = (this.goals = new Goals({ shards, store, clock }));
    const newStamp = (id: SegmentId): string | undefined => this.#newStamp(id);
    const writing = { store, goals, unnamed, newStamp, nextSegment: (ino: InodeNumber) => unnamed.nextNumber(shardOf(ino, shards.count)) };
    this.writer = new SegmentWriter({ ...writing, packer, pool, isNodeAway });
    const isSingle = (): boolean =>
      shards.map?.nodes.every(({ number, state }) => number === parts.replicas.self || state === "removed") === true;
    this.pushed = new PushedSegments({ ...parts, ...parts.directReads, ...writing, isSingle, inbox: parts.own.inbox });
    this.packQueue = new PackQueue(shards.count);
    this.references = new ReferenceWalk({ shards, availableBytes, clock });
    const { reads, writer, packQueue: queue, references: walk } = this;
    const logBytes = (): number => log.totalBytes;
    this.packer = new Packer({ queue, worker: () => workers().packer, writer, shards, logBytes, availableBytes, clock, logger });

    const moving = { shards, store, rate: this.#rate, rates, clock, logger };
    this.compactor = new Compactor({ ...moving, goals, reads, writer, walk, availableBytes, budget: parts.budget });
    const doneCount = (): number => this.repairer.repaired + this.compactor.narrow.reencoded;
    const finder = (this.finder = new Finder({ ...moving, doneCount, isBusy: () => this.repairer.isBusy }));
    this.repairer = new Repairer({ ...parts, ...moving, finder, worker: () => workers().repairer, rebuild: this.#rebuild.bind(this) });
    const { compactor, repairer } = this;
    const startRepairs = (): void => workers().repairer.start(0);
    const wake = (): void => workers().sweeper.resume(0);
    this.sweeper = new Sweeper({ ...parts, shards: parts.present, store, isNodeAway: () => others.isAnyAway, wake });
    this.healer = new Healer({ shards, finder, store, unnamed, repairer, startRepairs, compactor, clock, logger });
    this.firstPass = new FirstPass(parts);
    this.versionSweeper = new VersionSweeper(shards);
    this.reclaimer = new Reclaimer({
      ...parts,
      store,
      proof: (this.proof = new SegmentProof({ shards, store, walk, clock, logger })),
      onDropped: (id) => this.sweeper.dropped(id),
      onFailure: (error) => workers().reclaimer.noteFailure(error),
      isRemoved: (drive) => parts.table.records[drive]?.state === "removed",
    });

    store.checkAtDrive = checkAtDrive.bind(null, { ...parts, store });
    this.scrubLedger = new ScrubLedger({ shards, onAllScrubbed: () => this.sweeper.doubtMarks(), clock, logger });
    this.comparer = new Comparer({ ...parts, others }, scrubPeriodMs);
    const allShards = { segment: async (id: SegmentId) => shards.segment(id) };
    const { healer, comparer, scrubLedger: ledger } = this;
    const checking = { segments: store, allShards, ledger, comparer, repairer, onScrubDamage };
    this.scrubber = new Scrubber({ ...checking, budget: parts.budget, figures, healer, rates, clock, logger }, scrubPeriodMs);

    const isTroubled = (): boolean => healer.progress !== null;
    const rewriting = { shards, store, reads, writer, goals, compactor, isTroubled, clock };
    const journal = (this.journal = new JournalWaste({ ...parts, queue }));
    this.collector = new GarbageCollector({ ...parts, ...rewriting, walk, journal, writtenBytes: () => figures.bytesWritten });
    this.thin = new ThinSegments({ ...rewriting, collector: this.collector, writtenBytes: () => figures.bytesWritten });
    const holed = (this.#holed = new HoledSegments({ ...rewriting, collector: this.collector }));
    this.defragmenter = new Defragmenter({ ...rewriting, holed, worker: () => workers().defragmenter }, options.defragmenter);
    this.admission = new WriteAdmission({ ...parts, journal, queue, collector: this.collector });
    // Beside a dark shard, a shard may lack the newest settings.
    const bySettings = { ...rewriting, isTroubled: () => isTroubled() || !shards.team.isWhole };
    this.deduper = new Deduper({ ...bySettings, packer, figures, logger });
    this.recompressor = new Recompressor({ ...bySettings, packer, rates, walk, deduper: this.deduper, logger });
    this.mover = this.#newMover(rebuildBytesPerSecond * moveShare);
  }

  #newMover(bytesPerSecond: number): Mover {
    const { shards, table, workers, clock, logger } = this.#parts;
    const { goals, compactor, references, finder, healer, writer } = this;
    // A cheaper code can free the space that a re-encoding waits for.
    const isTroubled = (): boolean => (healer.progress !== null && !healer.isWaitingForSpace) || !shards.team.isWhole;
    const [hasOwnCodes, isStopped] = [() => healer.census.hasOwnCodes || writer.hasOwnCodes, () => workers().mover.isStopped];
    const [store, rate] = [table.segments, new RateLimit(clock, () => bytesPerSecond)];
    return new Mover({ shards, store, goals, compactor, references, finder, rate, isTroubled, hasOwnCodes, isStopped, clock, logger });
  }

  #newStamp(id: SegmentId): string | undefined {
    const { shards, random, stampRandom = random } = this.#parts;
    const superblock = shards.tenures.at(shardOfSegment(id))?.shard.state.superblock();
    if (stampRandom === null) return undefined;
    if (!superblock) throw new CfsError("AGAIN", `the shard of segment ${id} has another leader`);
    return drawStamp(stampRandom, superblock.rulesVersion);
  }

  async #rebuild(segment: Segment, fragment: number, to: number): Promise<FragmentPlace | null> {
    const { id, generation, k, fragmentBytes, places } = segment;
    const { records, segments } = this.#parts.table;
    const { term, node: leader } = this.#parts.shards.tenures.termOf(id);
    const sources = places.filter(({ drive }) => drive !== to && segments.isHere(drive));
    const drives = [to, ...sources.map(({ drive }) => drive)].flatMap((index) => records[index] ?? []);
    const node = records[to]?.node;
    if (node === undefined) return null;
    segments.onSpent?.(to, fragmentBytes);
    try {
      return await this.#parts.rebuildAt(node, { term, leader, segment: id, generation, k, fragmentBytes, places, fragment, to, drives });
    } catch (reason) {
      // This node may reach sources that the other one does not reach.
      if (CfsError.from(reason).code !== "IO" || this.#rate.isClosed) throw reason;
      return segments.repair(segment, fragment, to);
    }
  }

  /** These tenures have ended. The work on all others goes on. */
  lose(tenures: readonly Tenure[]): void {
    this.#parts.shards.dropEnded();
    for (const { number, shard } of tenures) {
      for (const part of [this.packQueue, this.references, this.repairer.damage]) part.drop(number);
      this.mover.drop(shard);
    }
  }

  async reclaim(): Promise<void> {
    if (await this.reclaimer.round()) this.#parts.workers().reclaimer.resume(0);
  }

  /** A re-encoding that fails may need the space of garbage. */
  async compact(): Promise<void> {
    try {
      await this.compactor.reencode();
    } finally {
      try {
        await this.thin.step();
      } finally {
        await this.collector.step();
        await this.#holed.step();
      }
    }
  }

  /** Nothing waits for the rate any more. Each part closes with its worker. */
  close(): void {
    this.#rate.close();
    this.mover.close();
    this.collector.close();
    this.thin.close();
    this.#holed.close();
  }
}
