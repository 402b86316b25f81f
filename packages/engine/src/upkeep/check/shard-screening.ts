/**
 * The screening of one shard, on its leader: the pass over the frozen records, and then the header
 * of each fragment. It stores its progress through the log, so any later leader goes on from there.
 */
import { CfsError, inParallel, isDefect, wallMs } from "@cfs/core";
import type { Clock, InodeNumber, SegmentId } from "@cfs/core";
import * as namespace from "@cfs/namespace";
import type { ChangeScreening, DamagedSegment, KvReader, Peers, ScreeningProgress, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { SegmentStore } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import type { Views } from "../../shards/views/views.ts";
import { faultOfHeader } from "./header-fault.ts";

export interface ShardScreeningParts {
  readonly shards: Pick<Shards, "count" | "firstReplica">;
  readonly views: Pick<Views, "inode">;
  readonly segments: SegmentStore;
  readonly clock: Clock;
  /** Between two steps. */
  readonly rest: () => Promise<void>;
  readonly isClosed: () => boolean;
}

export interface ScreeningOptions {
  /** A kill loses so much work at most. */
  readonly saveMs: number;
  readonly recordsPerStep: number;
  readonly segmentsPerStep: number;
}

export function changeScreening(shard: Shard, change: ChangeScreening["change"]): Promise<unknown> {
  return shard.commit({ type: "changeScreening", change }, `shard ${shard.id - 1} rejected a step of the check`);
}

export class ShardScreening {
  readonly shard: Shard;
  readonly id: number;
  /** Ahead of what the shard has stored. */
  readonly progress: ScreeningProgress;
  readonly #parts: ShardScreeningParts;
  readonly #options: ScreeningOptions;

  constructor(parts: ShardScreeningParts, options: ScreeningOptions, begun: Pick<ShardScreening, "shard" | "id" | "progress">) {
    this.#parts = parts;
    this.#options = options;
    this.shard = begun.shard;
    this.id = begun.id;
    this.progress = structuredClone(begun.progress);
  }

  get #isWanted(): boolean {
    return this.shard.isLed && !this.#parts.isClosed() && this.shard.state.frozen.head?.id === this.id;
  }

  get #isFrozen(): boolean {
    return this.#isWanted && this.shard.state.frozen.isFrozenFor(this.id);
  }

  #mustBeFrozen(): void {
    if (!this.#isFrozen) throw new CfsError("INTERRUPTED", "the check has ended");
  }

  async #save(isFrozen: boolean): Promise<void> {
    await changeScreening(this.shard, { kind: "note", id: this.id, isFrozen, progress: namespace.progressCodec.encode(this.progress) });
  }

  /** The second look then reads all records. */
  giveUp(): Promise<void> {
    this.progress.pass = null;
    return this.#save(false);
  }

  /** To the end of the pass, which thaws the shard. */
  async readRecords(): Promise<void> {
    try {
      await this.#pass();
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      // Records that cannot be read fail in the second look too, where somebody hears of it.
      if (this.#isFrozen && CfsError.from(reason).code !== "CORRUPT") throw reason;
      this.progress.pass = null;
    }
    if (this.#isFrozen) await this.#save(false);
  }

  async #pass(): Promise<void> {
    const [{ clock, rest }, { saveMs, recordsPerStep }, { progress }] = [this.#parts, this.#options, this];
    if (progress.pass === null) return;
    const kv = namespace.watched(this.shard.state.frozen.view(this.id), (count) => {
      this.#mustBeFrozen();
      progress.recordsDone += count;
    });
    const list = new namespace.FindingList({ ...namespace.checkDefaults, recordsPerStep, problemsMax: 1 });
    const pass = new namespace.ShardPass({ kv, peers: await this.#peers(kv) }, list, progress.pass);
    let savedMs = clock.monotonicMs();
    progress.pass = await pass.run(async (reached) => {
      if (clock.monotonicMs() - savedMs >= saveMs) {
        progress.pass = reached();
        await this.#save(true);
        savedMs = clock.monotonicMs();
      }
      await rest();
      this.#mustBeFrozen();
    });
  }

  /** Other shards answer as they are now. That does, because circles and snapshots never change. */
  async #peers(kv: KvReader): Promise<Peers> {
    const { shards, views } = this.#parts;
    const snapshotCuts = (await namespace.listSnapshots(shards.firstReplica.state)).map(({ cut }) => cut);
    const own = namespace.peersIn([kv], snapshotCuts);
    const isOwn = (ino: InodeNumber): boolean => namespace.shardOf(ino, shards.count) === this.shard.id - 1;
    const isDeleted = (reason: unknown): true | Promise<never> => CfsError.from(reason).code === "STALE_HANDLE" || Promise.reject(reason);
    return {
      snapshotCuts,
      parentOf: async (ino) => (isOwn(ino) ? own.parentOf(ino) : ((await views.inode(namespace.live, ino))?.parent ?? 0)),
      hasInodeAt: (cut, ino) => (isOwn(ino) ? own.hasInodeAt(cut, ino) : views.inode(cut, ino).then(Boolean, isDeleted)),
    };
  }

  /** Until the next save, so that frozen shards never wait for long. */
  async readHeaders(): Promise<void> {
    const [{ clock, rest }, { progress }] = [this.#parts, this];
    const begunMs = clock.monotonicMs();
    do {
      if (await this.#readPage()) await rest();
      else progress.endedMs = Math.max(1, wallMs(clock));
      if (!this.#isWanted) return;
    } while (progress.endedMs === 0 && clock.monotonicMs() - begunMs < this.#options.saveMs);
    await this.#save(false);
  }

  /** False after the last one. */
  async #readPage(): Promise<boolean> {
    const [{ segments }, { segmentsPerStep }, { progress, shard }] = [this.#parts, this.#options, this];
    const page = (await namespace.listSegmentsToCheck(shard.state, progress.segment, segmentsPerStep)).filter(
      ({ id }) => id < progress.segmentEnd,
    );
    const source = { segments, allShards: { segment: async (id: SegmentId) => shard.state.segment(id) } };
    const wrong = new Map<Segment | DamagedSegment, (number | null)[]>(page.map((segment) => [segment, []]));
    const { diskCount, flashCount } = segments.drivesOfNode;
    await inParallel(wrong, Math.max(16, 2 * (diskCount + flashCount)), async ([segment, drives]) => {
      if ("damage" in segment) return void drives.push(null);
      for (const [fragment, { drive }] of segment.places.entries())
        if (this.#isWanted && (await faultOfHeader(source, segment, fragment)) !== null) drives.push(drive);
    });
    for (const [{ id }, drives] of wrong) for (const drive of drives) namespace.suspectFragment(progress, id, drive);
    progress.segment = page.at(-1)?.id ?? progress.segment;
    progress.segmentsDone += page.length;
    return page.length === segmentsPerStep;
  }
}
