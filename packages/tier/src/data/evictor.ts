/**
 * Decides which segments of this node's shards leave the drives, and in tiered mode which ones are
 * old enough for the bucket.
 *
 * Invariant: a segment loses its fragments only if the store has confirmed its blob, still has that
 * blob now, and still belongs to this cluster.
 */
import { assert, inParallel, pause } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { isCacheOnly, skipDamaged, tierListRange } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { snapshotAgeOf } from "../bucket/catalog.ts";
import { WalkedChoice } from "../earlier/walked-choice.ts";
import type { Policies } from "../earlier/walked-choice.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import type { Choice } from "./choice.ts";
import { absentCopies, forgetCopies, isBroken } from "./copies.ts";
import { segmentsIn } from "./inventory.ts";
import { ListedChoice } from "./listed-choice.ts";
import type { AgedSegment } from "./segment-ages.ts";
import { extentBytesOf, SnapshotData } from "./snapshot-data.ts";
import type { OldSegment } from "./snapshot-data.ts";
import type { Uploader } from "./uploader.ts";

/** Reads that are under way may use the old places for so long. */
const freeDelayMs = 2_000;
const batchBytesMax = 4 * 2 ** 30;
const uploadBatchBytesMax = 256 << 20;
const usesMax = 100_000;
/** What a reader of an old snapshot has fetched stays for so long, or for the snapshots' age. */
const fetchedStayMs = 3_600_000;
const [oldSegmentsPerRound, brokenPerRound] = [512, 2_048];

export class Evictor {
  readonly #tier: TierContext;
  readonly #uploader: Uploader;
  readonly #damaged = new Set<SegmentId>();
  readonly #usedMs = new Map<SegmentId, number>();
  readonly #listed: ListedChoice;
  #walked: WalkedChoice | null = null;
  #isEvicting = false;
  /** The search for broken segments, and the unreadable bytes that have caused it. */
  #broken: { readonly sizeBytes: number; readonly pages: AsyncIterator<Segment[], void> | null } = { sizeBytes: 0, pages: null };
  /** The last look found nothing that could ever be evicted. */
  isExhausted = false;
  readonly snapshots: SnapshotData;

  constructor(tier: TierContext, uploader: Uploader) {
    this.#tier = tier;
    this.#uploader = uploader;
    this.#listed = new ListedChoice({ tier, uploader, usedMs: this.#usedMs });
    this.snapshots = new SnapshotData(tier);
  }

  follow(policies: Policies): void {
    (this.#walked ??= new WalkedChoice(this.#tier, this.#usedMs, policies)).follow(policies);
  }

  /** Those policies lack the shards that have come. */
  beginRoster(): void {
    this.#walked = null;
    if (this.#broken.pages !== null) this.#broken = { sizeBytes: 0, pages: null };
  }

  /** Null while the policies are not known. A dark shard can have one for any file. */
  get #choice(): Choice | null {
    if (!this.#tier.isListed) return this.#walked;
    this.#walked = null;
    return this.#tier.engine.shards.team.isWhole ? this.#listed : null;
  }

  async isForced(id: SegmentId): Promise<boolean> {
    return this.#choice?.isForced(id) ?? false;
  }

  /** The drives could not answer a read of the segment, and the bucket could. */
  noteDamage(id: SegmentId): void {
    if (this.#damaged.size < usesMax) this.#damaged.add(id);
  }

  noteUse(id: SegmentId): void {
    this.#usedMs.delete(id);
    this.#usedMs.set(id, this.#tier.nowMs);
    if (this.#usedMs.size > usesMax) this.#usedMs.delete(this.#usedMs.keys().next().value as SegmentId);
  }

  async round(): Promise<void> {
    const tier = this.#tier;
    const choice = tier.isActive ? this.#choice : null;
    if (choice === null) return;
    this.#isEvicting = tier.fullness > (this.#isEvicting ? fullness.evictionEnds : fullness.evictionBegins);
    if (this.#isEvicting) await this.#evict(await this.#choose(choice), choice);
    else [choice.ranked.length, this.isExhausted] = [0, false];
    await choice.withForced(async (ids) => void (await this.#evict(ids, choice)));
    await this.#evictOldSnapshots(choice);
    if (tier.settings.options.mode === "tiered") await choice.withAged((ids) => this.#upload(ids));
    await this.#giveUpBroken();
  }

  /** The next pass over the versions finds again what stays now. */
  async #evictOldSnapshots(choice: Choice): Promise<void> {
    const { nowMs, settings } = this.#tier;
    const ageMs = snapshotAgeOf(settings.options);
    const isIdle = (id: SegmentId): boolean => nowMs - (this.#usedMs.get(id) ?? 0) >= Math.min(ageMs, fetchedStayMs);
    const due = new Map<SegmentId, number>();
    for (const { old } = this.snapshots; old.length > 0 && due.size < oldSegmentsPerRound;) {
      const { id, extentBytes } = old.pop() as OldSegment;
      if (ageMs > 0 && isIdle(id)) due.set(id, extentBytes);
    }
    const isDue = (segment: Segment): boolean => extentBytesOf(segment) === due.get(segment.id) && this.#mayEvict(segment);
    this.snapshots.noteEvicted(await this.#evict([...due.keys()], choice, isDue));
  }

  /** A segment that has lost too many fragments is whole again as an evicted one. */
  async #giveUpBroken(): Promise<void> {
    const tier = this.#tier;
    const { others, work } = tier.engine;
    const damaged = [...this.#damaged];
    this.#damaged.clear();
    if (others.isAnyAway) return;
    await this.#evict(damaged, null, ({ copy, places }) => copy !== undefined && places.length > 0);
    const { unreadableBytes } = work.healer.census;
    const isNew = this.#broken.pages === null && unreadableBytes !== this.#broken.sizeBytes;
    const { sizeBytes, pages } = isNew
      ? { sizeBytes: unreadableBytes, pages: segmentsIn(tier, () => [tierListRange("both")], skipDamaged) }
      : this.#broken;
    if (pages === null) return;
    // After a failure the search begins again.
    this.#broken = { sizeBytes: 0, pages: null };
    const ids: SegmentId[] = [];
    let isDone = unreadableBytes === 0;
    for (let count = 0; !isDone && ids.length < brokenPerRound && count < 64; count++) {
      const next = await pages.next();
      if (next.done === true) isDone = true;
      else ids.push(...next.value.flatMap((segment) => (isBroken(tier, segment) ? segment.id : [])));
    }
    await this.#evict(ids, null, (segment) => !others.isAnyAway && isBroken(tier, segment));
    this.#broken = { sizeBytes, pages: isDone ? null : pages };
  }

  #mayEvict(segment: Segment): boolean {
    const { places, liveBytes, copy } = segment;
    if (isCacheOnly(segment) || places.length === 0 || liveBytes === 0) return false;
    // In cache mode the next set uploads it.
    return copy !== undefined || this.#tier.settings.options.mode !== "cache";
  }

  async #choose(choice: Choice): Promise<SegmentId[]> {
    const { engine } = this.#tier;
    await choice.rank();
    this.isExhausted = choice.isExhausted;
    // All nodes see the same drives, and each one evicts its share.
    const excessBytes = (this.#tier.fullness - fullness.evictionEnds) * this.#tier.capacityBytes;
    let [leftBytes, uploadBytes] = [Math.min(batchBytesMax, excessBytes / engine.shards.team.present.length), 0];
    const ids: SegmentId[] = [];
    while (leftBytes > 0 && uploadBytes < uploadBatchBytesMax && choice.ranked.length > 0) {
      const { id } = choice.ranked.pop() as AgedSegment;
      const segment = engine.shards.hasSegment(id) ? engine.shards.segment(id) : null;
      if (segment === null || !this.#mayEvict(segment)) continue;
      ids.push(segment.id);
      leftBytes -= segment.segmentBytes;
      if (segment.copy === undefined) uploadBytes += segment.segmentBytes;
    }
    return ids;
  }

  /** Returns how many have left. Without `choice`, pinned ones leave too. */
  async #evict(
    ids: readonly SegmentId[],
    choice: Choice | null,
    isDue = (segment: Segment): boolean => this.#mayEvict(segment),
  ): Promise<number> {
    const tier = this.#tier;
    const { segments, capacity } = tier.engine;
    const shards = tier.engine.shards.pinned;
    const due = (): Segment[] =>
      ids
        .filter((id) => shards.hasSegment(id))
        .flatMap((id) => shards.segment(id) ?? [])
        .filter(isDue);
    if (due().length === 0) return 0;
    await this.#upload(due().flatMap(({ id, copy }) => (copy === undefined ? id : [])));
    const uploaded = due();
    const unpinned = choice && new Set(await choice.unpinned(uploaded.map(({ id }) => id)));
    const checked = uploaded.filter(({ id }) => unpinned?.has(id) !== false);
    if (checked.length === 0) return 0;
    const lost = await absentCopies(tier.bucket, checked);
    // The upload may have waited for hours, and a new owner deletes the blobs of this cluster.
    await tier.mustOwn();
    shards.team.mustLast();
    await forgetCopies(tier, lost);
    tier.mustBeActive();
    const found = new Set(checked.map(({ id }) => id));
    for (const { id } of lost) found.delete(id);
    const leaving = due().filter(({ id }) => found.has(id));
    await tier.commit(
      leaving.flatMap(({ id, copy }) => (copy === undefined ? [] : { kind: "evict" as const, segment: id, blob: copy.blob })),
      shards,
    );
    const evicted = leaving.filter(({ id, generation }) => {
      const now = shards.segment(id);
      if (now?.places.length === 0 && now.liveBytes > 0) assert(now.copy !== undefined, "data leaves the drives only with a copy");
      return now === null || now.places.length === 0 || now.generation > generation;
    });
    // The next sweep frees what is left when a tenure ends.
    for (let waitedMs = 0; waitedMs < freeDelayMs && !tier.isClosed; waitedMs += 100) await pause(tier.clock, 100);
    await inParallel(evicted, 8, async (segment) => (tier.isClosed ? undefined : segments.freeAll(segment)));
    if (!tier.isClosed) await capacity.refresh();
    return evicted.length;
  }

  async #upload(ids: readonly SegmentId[]): Promise<void> {
    await this.#uploader.upload(ids, { check: () => this.#tier.mustBeActive() });
  }
}
