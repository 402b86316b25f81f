/**
 * Counts the file data that only snapshots hold, and gives up what none of them shows.
 *
 * One pass reads the versions of content in a shard, and only after these may have changed. Passes
 * take a twentieth of the time at most, unless somebody asks. The figures are bytes of files,
 * before compression and parity. Segments that clones share have a count of their own.
 */
import { CfsError, pause, Serial, slicesOf, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { changeItemsMax, extentsNotIn, keyAfter, listVersionedKeys, ownerOfKey, parseRegionKey, regionOf } from "@cfs/namespace";
import type { Extent, KvKey, KvState, Region, Snapshot, VersionId } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import type { Pages } from "../../shards/walk/pages.ts";
import { Rest, Walk } from "../../shards/walk/walk.ts";
import { basisOf, isCurrentIn, saveCount, savedCount } from "./held-count.ts";
import type { Count } from "./held-count.ts";
import { several, SharedChunks } from "./shared-chunks.ts";
import { SnapshotTenants } from "./snapshot-tenants.ts";
import { changeSnapshotsIn } from "./snapshots.ts";
import type { Snapshots } from "./snapshots.ts";
import { Trimmer } from "./trimmer.ts";
import type { Views } from "../../shards/views/views.ts";

export interface HeldSpaceParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly snapshots: Pick<Snapshots, "list">;
  readonly clock: Clock;
}

export interface Held {
  /** What the deletion of all snapshots would free. */
  readonly totalBytes: number;
  /** By cut: what the deletion of that snapshot alone would free. */
  readonly ownBytes: readonly (readonly [cut: number, bytes: number])[];
  /** False: some shards have changed since they were counted. */
  readonly isCurrent: boolean;
}

/** What a version has that the next one lacks, and that both of its neighbours lack. */
interface Measured extends VersionId {
  readonly lostBytes: number;
  readonly ownBytes: number;
  /** Its extents in shared segments, which those two leave out. */
  readonly shared: readonly Extent[];
  /** `lostBytes` as a quota counts them: with those in shared segments. */
  readonly quotaBytes: number;
}

type CountedPages = Pages<KvKey, { readonly shard: Shard; readonly unshown: readonly VersionId[] }>;

interface HeldCalls {
  heldBySnapshots(waitMs: number): Promise<Held>;
  heldByTenant(root: InodeNumber): number;
}

const keysPerPage = 64;
const chunksPerTurn = 512;
const restTimes = 19;
/** A shorter pass costs less than an entry in the log. */
const savedKeysMin = 64;

const bytesOf = (extents: readonly Extent[]): number => extents.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);

/** The versions of a region, of inline data or of an attribute that hold bytes. */
function measure(state: KvState, key: KvKey): Measured[] {
  const all = state.versions.marksOf(key).map(({ cut }) => ({ cut, version: state.versions.get({ cut, key }) }));
  const held = all.flatMap(({ cut, version }) => (typeof version === "string" ? [] : [{ cut, version }]));
  if (!key.startsWith("E"))
    return held.map(({ cut, version: { length } }) => ({ cut, key, lostBytes: length, ownBytes: length, shared: [], quotaBytes: length }));
  const none: Region = { extents: [] };
  const regions = [...held.map(({ version }) => regionOf(version)), state.region(ownerOfKey(key), parseRegionKey(key).index) ?? none];
  const isShared = ({ source }: Extent): boolean => source.kind === "chunk" && state.segment(source.segment)?.isShared === true;
  return held.map(({ cut }, at) => {
    const { plain = [], shared = [] } = Object.groupBy((regions[at] ?? none).extents, (extent) => (isShared(extent) ? "shared" : "plain"));
    const lost = extentsNotIn(plain, regions[at + 1] ?? none);
    const quotaBytes = bytesOf(lost) + bytesOf(extentsNotIn(shared, regions[at + 1] ?? none));
    return { cut, key, lostBytes: bytesOf(lost), ownBytes: bytesOf(extentsNotIn(lost, regions[at - 1] ?? none)), shared, quotaBytes };
  });
}

export class HeldSpace {
  readonly #parts: HeldSpaceParts;
  readonly #callsOf: CallsOf<HeldCalls>;
  #counts = new Map<Shard, Count>();
  readonly #turns = new Serial();
  /** The pass that has not begun yet. */
  #next: Promise<void> | null = null;
  readonly #rest: Rest;
  readonly #tenants: SnapshotTenants;
  readonly walk: Walk = new Walk();

  constructor(parts: HeldSpaceParts) {
    this.#parts = parts;
    parts.shards.onRoster(() => (this.#counts = parts.shards.carry(this.#counts)));
    this.#rest = new Rest(parts.clock, restTimes);
    this.#tenants = new SnapshotTenants(parts.views);
    this.#callsOf = parts.shards.offer<HeldCalls>({
      heldBySnapshots: (waitMs) => this.#own(waitMs),
      heldByTenant: (root) =>
        [...this.#counts].reduce(
          (sum, [{ state }, { bytesByTenant }]) => sum + (state.versions.newest > 0 ? (bytesByTenant.get(root) ?? 0) : 0),
          0,
        ),
    });
  }

  /** On the coordinator. Waits for so long for a new count, and takes the last one otherwise. */
  async everywhere(waitMs: number): Promise<Held> {
    const { team, first } = this.#parts.shards;
    const nodes = first.state.versions.newest === 0 ? [] : team.nodes;
    const all = await Promise.all(nodes.map((node) => this.#callsOf(node).heldBySnapshots(waitMs)));
    return sumOfHeld(all);
  }

  /**
   * What the snapshots of a tenant have and its files have lost, at the last count. The sum of
   * their `ownBytes` would lack all that two of them share. It needs rules version 10.
   */
  async ofTenant(root: InodeNumber): Promise<number> {
    const all = await this.#callsOf.everywhere((calls) => calls.heldByTenant(root));
    return all.reduce((sum, bytes) => sum + bytes, 0);
  }

  async #own(waitMs: number): Promise<Held> {
    let isCounted = false;
    // The worker reports what keeps a pass from ending.
    const counting = (): Promise<unknown> => this.#pass().then(() => (isCounted = true), CfsError.from);
    if (waitMs > 0) await waitAtMost(this.#parts.clock, waitMs, counting());
    const isCurrent = isCounted || this.#findStale().length === 0;
    const counts = [...this.#counts].filter(([{ state }]) => state.versions.newest > 0);
    return { ...sumOfHeld(counts.map(([, { totalBytes, ownBytes }]) => ({ totalBytes, ownBytes: [...ownBytes], isCurrent }))), isCurrent };
  }

  /** In the shards of this node, at the last count. */
  get totalBytes(): number {
    return [...this.#counts].reduce((sum, [{ state }, { totalBytes }]) => sum + (state.versions.newest > 0 ? totalBytes : 0), 0);
  }

  /** The shards that need a pass. It takes over the counts of earlier leaders first. */
  #findStale(): Shard[] {
    const shards = this.#parts.shards.list.filter(({ state }) => state.versions.newest > 0);
    for (const shard of shards) {
      const saved = this.#counts.has(shard) ? null : savedCount(shard);
      if (saved !== null) this.#counts.set(shard, saved);
    }
    return shards.filter((shard) => !isCurrentIn(shard, this.#counts.get(shard)));
  }

  /** A step of the worker. */
  async passIfDue(): Promise<void> {
    if (this.#rest.isOver && this.#findStale().length > 0) await this.#pass();
  }

  #pass(): Promise<void> {
    return (this.#next ??= this.#turns.run(async () => {
      this.#next = null;
      if (this.#findStale().length === 0) return;
      await this.walk.run({
        pages: this.#rest.after(this.#countAll(this.#findStale())),
        step: async ({ shard, unshown }) => {
          for (const versions of slicesOf(unshown, changeItemsMax)) await changeSnapshotsIn(shard, { kind: "trim", versions });
        },
      });
    }));
  }

  async *#countAll(shards: readonly Shard[]): CountedPages {
    const list = await this.#parts.snapshots.list();
    const trimmer = new Trimmer(this.#parts.views, list);
    const named = new Map(list.map((snapshot) => [snapshot.cut, snapshot]));
    for (const shard of shards) if (!this.walk.isClosed) yield* this.#count(shard, trimmer, named);
  }

  async *#count(shard: Shard, trimmer: Trimmer, named: ReadonlyMap<number, Snapshot>): CountedPages {
    const { state } = shard;
    // A cut gets its name without an entry in this shard, and only then can it be trimmed.
    const basis = state.versions.cuts.kept.every((cut) => named.has(cut)) ? basisOf(shard) : [];
    const count: Count = { basis, totalBytes: 0, ownBytes: new Map(), bytesByTenant: new Map() };
    const chunks = new SharedChunks();
    let keyCount = 0;
    const list = (last: KvKey | null): Promise<KvKey[]> => listVersionedKeys(state, last === null ? "E" : keyAfter(last), "G", keysPerPage);
    for await (const { items } of pagesOf(keysPerPage, list)) {
      shard.mustLead();
      keyCount += items.length;
      const unshown: VersionId[] = [];
      for (const key of items) {
        const measured = measure(state, key);
        for (const one of measured) {
          if (state.versions.cutsOf(one).length === 0) continue;
          const readers = await trimmer.readersOf(state, one);
          if (readers.length > 0) add(count, chunks, one, readers);
          else unshown.push(one);
          const tenant = readers.length === 0 ? 0 : await this.#tenants.holderOf(state, one, named);
          if (tenant !== 0) count.bytesByTenant.set(tenant, (count.bytesByTenant.get(tenant) ?? 0) + one.quotaBytes);
        }
        if (measured.length > keysPerPage) await pause(this.#parts.clock, 0);
      }
      yield { items, shard, unshown };
    }
    if (state.trees.number > 0) yield* this.#countXattrs(shard, count, named);
    await this.#addShared(count, chunks, state);
    if (this.walk.isClosed || !shard.isLed) return;
    this.#counts.set(shard, count);
    if (keyCount >= savedKeysMin) await saveCount(shard, count);
  }

  /** Old values of attributes are no file data, so only the quota of a tenant counts them. */
  async *#countXattrs(shard: Shard, { bytesByTenant }: Count, named: ReadonlyMap<number, Snapshot>): CountedPages {
    const { state } = shard;
    const list = (last: KvKey | null): Promise<KvKey[]> => listVersionedKeys(state, last === null ? "X" : keyAfter(last), "Y", keysPerPage);
    for await (const { items } of pagesOf(keysPerPage, list)) {
      shard.mustLead();
      for (const key of items) {
        for (const one of measure(state, key)) {
          const tenant = await this.#tenants.holderOf(state, one, named);
          if (tenant !== 0) bytesByTenant.set(tenant, (bytesByTenant.get(tenant) ?? 0) + one.quotaBytes);
        }
      }
      yield { items, shard, unshown: [] };
    }
  }

  async #addShared(count: Count, chunks: SharedChunks, state: KvState): Promise<void> {
    let doneCount = 0;
    for (const { totalBytes, ownBytes } of chunks.freed(({ segment, chunkIndex }) => state.segment(segment)?.chunks[chunkIndex])) {
      count.totalBytes += totalBytes;
      for (const [cut, bytes] of ownBytes) count.ownBytes.set(cut, (count.ownBytes.get(cut) ?? 0) + bytes);
      if (++doneCount % chunksPerTurn === 0) await pause(this.#parts.clock, 0);
      if (this.walk.isClosed) return;
    }
  }

  close(): Promise<void> {
    this.walk.close();
    return this.#turns.ended();
  }
}

function add(count: Count, chunks: SharedChunks, { lostBytes, ownBytes, shared }: Measured, [cut = 0, ...others]: readonly number[]): void {
  for (const { source, lengthBytes } of shared)
    if (source.kind === "chunk") chunks.add(source, lengthBytes, others.length === 0 ? cut : several);
  count.totalBytes += lostBytes;
  if (others.length === 0) count.ownBytes.set(cut, (count.ownBytes.get(cut) ?? 0) + ownBytes);
}

function sumOfHeld(all: readonly Held[]): Held {
  const own = new Map<number, number>();
  for (const [cut, bytes] of all.flatMap(({ ownBytes }) => ownBytes)) own.set(cut, (own.get(cut) ?? 0) + bytes);
  const totalBytes = all.reduce((sum, held) => sum + held.totalBytes, 0);
  return { totalBytes, ownBytes: [...own], isCurrent: all.every(({ isCurrent }) => isCurrent) };
}
