/**
 * The damage in this node's shards that could not be repaired: fragments, and contradictions of the
 * state. Each shard stores its own (docs/adr/0156-stored-damage.md). Memory has only the first
 * fragments, and those that wait for a shard that cannot store them yet, as during a held upgrade.
 *
 * Invariant: a fragment leaves the list only through `end`, or because no file needs it any more.
 */
import { BackOff, CfsError, slicesOf } from "@cfs/core";
import type { Clock, Logger, SegmentId } from "@cfs/core";
import { contradictionsMax, damageChangesMax, readSound, segmentDamage, shardOfSegment, skipDamaged, soundSegment } from "@cfs/namespace";
import type { DamageChange, Segment, UnrepairedFragment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { SegmentStore } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import { verifyFragment } from "../check/verify-fragment.ts";
import { keyOf } from "./repair-queue.ts";

export interface KnownDamageParts {
  readonly shards: Pick<Shards, "ofSegment" | "list" | "hasSegment">;
  readonly store: SegmentStore;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
}

type Named = Omit<UnrepairedFragment, "reason">;

const [listedMax, unstoredMax] = [1_000, 10_000];
/** So many of the first fragments are known to concern files. The status shows fewer. */
const confirmedMax = 16;
const reasonLengthMax = 300;
const pageCount = 256;
/**
 * The pause between two attempts. It grows, because a bad sector can hold up its disk for seconds.
 */
const [retryMsMin, retryMsMax] = [15_000, 3_600_000];

/** A drive or a node that is gone is dealt with as a whole. */
export function isAbsence({ code }: CfsError): boolean {
  return code === "NO_DEVICE" || code === "UNREACHABLE";
}

function hasUnstoredContradictions({ state }: Shard): boolean {
  const { contradictions } = state.storedDamage.head;
  if (state.damage.size + contradictions.length === 0 || !state.storedDamage.isKept) return false;
  const known = [...state.damage].slice(0, contradictionsMax);
  return known.length !== contradictions.length || known.some((text) => !contradictions.includes(text));
}

export class KnownDamage {
  readonly #parts: KnownDamageParts;
  /** Some of the stored ones. */
  readonly #listed = new Map<string, UnrepairedFragment>();
  readonly #unstored = new Map<string, UnrepairedFragment>();
  readonly #retryPauses = new BackOff(retryMsMin, retryMsMax);
  /** Null until the next pause has begun. */
  #retryAtMs: number | null = null;

  constructor(parts: KnownDamageParts) {
    this.#parts = parts;
  }

  get #storedCount(): number {
    return this.#parts.shards.list.reduce((sum, { state }) => sum + state.storedDamage.head.fragmentCount, 0);
  }

  /** It is right from the first moment of a tenure, while `first` may still be empty. */
  get count(): number {
    return this.#storedCount + this.#unstored.size;
  }

  get first(): UnrepairedFragment[] {
    return [...this.#listed.values(), ...this.#unstored.values()];
  }

  has(named: Named): boolean {
    const { shards } = this.#parts;
    if (this.#unstored.size > 0 && this.#unstored.has(keyOf(named))) return true;
    return shards.hasSegment(named.segment) && shards.ofSegment(named.segment).state.storedDamage.has(named);
  }

  /** The stored ones, page by page. */
  async *stored(): AsyncGenerator<UnrepairedFragment> {
    for (const shard of this.#parts.shards.list) {
      for (let after: Named | null = null; shard.state.storedDamage.head.fragmentCount > 0;) {
        const page: UnrepairedFragment[] = (await shard.turn(() => shard.state.storedDamage.list(after, pageCount))) ?? [];
        yield* page;
        if (page.length < pageCount) break;
        after = page.at(-1) ?? null;
      }
    }
  }

  /** If the shard does not take it now, `tidy` stores it later. */
  async note({ segment, fragment }: Named, { text, message }: CfsError): Promise<void> {
    const { shards, logger } = this.#parts;
    const noted = { segment, fragment, reason: text.slice(0, reasonLengthMax).toWellFormed() };
    logger.error("a fragment could not be repaired", { segment, fragment, reason: message });
    this.#retryPauses.reset();
    this.#retryAtMs = null;
    await this.#change([noted]).catch((failure: unknown) =>
      logger.warn("the damage is not stored yet", { segment, fragment, reason: CfsError.from(failure).message }),
    );
    if (shards.hasSegment(segment) && !this.has(noted) && this.#unstored.size < unstoredMax) this.#unstored.set(keyOf(noted), noted);
  }

  isRetryDue(): boolean {
    if (this.count === 0) return false;
    const nowMs = this.#parts.clock.monotonicMs();
    return nowMs >= (this.#retryAtMs ??= nowMs + this.#retryPauses.next());
  }

  /** All fragments were queued for another attempt. */
  noteRetry(): void {
    this.#retryAtMs = null;
  }

  #segment(id: SegmentId): Segment | null {
    const { shards } = this.#parts;
    return shards.hasSegment(id) ? soundSegment(shards.ofSegment(id).state, id) : null;
  }

  /** Reads the whole fragment. Null if it is right, or no file needs it. */
  async faultOf(named: Named): Promise<CfsError | null> {
    const segment = this.#segment(named.segment);
    if (segment === null) return new CfsError("UNREACHABLE", `this server has no record of segment ${named.segment}`);
    const allShards = { segment: async (id: SegmentId) => this.#segment(id) };
    return this.isUnused(named) ? null : verifyFragment({ segments: this.#parts.store, allShards }, segment, named.fragment);
  }

  /**
   * For a fragment that was read correctly, or whose drive is gone, which has a warning of its own.
   * Then the other fragments must have its bytes. The wrong ones among them become known damage,
   * and are returned.
   */
  async endIfReadable({ segment: id, fragment }: Named, ownFault: CfsError | null): Promise<Named[]> {
    const segment = this.#segment(id);
    const wrong: Named[] = [];
    let rightCount = 0;
    for (const at of segment?.places.keys() ?? []) {
      const other = { segment: id, fragment: at };
      if (at === fragment) continue;
      const fault = await this.faultOf(other);
      if (fault === null) rightCount++;
      else if (!isAbsence(fault) && segment?.places[at]?.container !== 0 && !this.has(other)) {
        await this.note(other, fault);
        wrong.push(other);
      }
    }
    if (ownFault === null || rightCount >= (segment?.k ?? Infinity)) await this.end([{ segment: id, fragment }]);
    return wrong;
  }

  /** For those that are repaired, or are not needed. */
  async end(ended: readonly Named[]): Promise<void> {
    for (const named of ended) this.#unstored.delete(keyOf(named));
    await this.#change(ended.filter((named) => this.has(named)).map(({ segment, fragment }) => ({ segment, fragment, reason: null })));
  }

  async #change(changes: readonly DamageChange[]): Promise<void> {
    const { shards } = this.#parts;
    const own = changes.filter(({ segment }) => shards.hasSegment(segment));
    for (const [shard, all] of Map.groupBy(own, ({ segment }) => shards.ofSegment(segment))) {
      if (!shard.state.storedDamage.isKept) continue;
      for (const fragments of slicesOf(all, damageChangesMax))
        await shard.turn(async () => {
          await shard.commit({ type: "changeDamage", fragments, contradictions: null }, `shard ${shard.id} rejected its list of damage`);
          if (shard.isLed) for (const change of fragments) this.#remember(change);
        });
    }
  }

  #remember({ reason, ...named }: DamageChange): void {
    const key = keyOf(named);
    this.#unstored.delete(key);
    if (reason === null) this.#listed.delete(key);
    else if (this.#listed.size < listedMax) this.#listed.set(key, { ...named, reason });
  }

  /** A segment without places lies in the bucket, or the census counts it as unreadable. */
  isUnused({ segment: id, fragment }: Named): boolean {
    const { shards } = this.#parts;
    if (!shards.hasSegment(id)) return false;
    const { state } = shards.ofSegment(id);
    const segment = readSound(state, segmentDamage(id), () => state.segment(id), skipDamaged);
    return segment !== undefined && (segment === null || segment.liveBytes === 0 || fragment >= segment.places.length);
  }

  #unused(): Named[] {
    const unused: Named[] = [];
    let confirmedCount = 0;
    for (const named of this.first) {
      if (this.isUnused(named)) unused.push(named);
      else if (++confirmedCount === confirmedMax) break;
    }
    return unused;
  }

  #storable(): UnrepairedFragment[] {
    const { shards } = this.#parts;
    return [...this.#unstored.values()].filter(
      ({ segment: id }) => shards.hasSegment(id) && shards.ofSegment(id).state.storedDamage.isKept,
    );
  }

  get #mustList(): boolean {
    return this.#listed.size < Math.min(listedMax / 2, this.#storedCount);
  }

  /** It reads nothing while there is no damage. */
  get isUntidy(): boolean {
    return this.#mustList || this.#unused().length + this.#storable().length > 0 || this.#parts.shards.list.some(hasUnstoredContradictions);
  }

  async tidy(): Promise<void> {
    await this.#storeContradictions();
    await this.#change(this.#storable());
    if (this.#mustList) {
      for await (const one of this.stored()) {
        if (this.#listed.size >= listedMax) break;
        if (this.has(one)) this.#remember(one);
      }
    }
    await this.end(this.#unused());
  }

  async #storeContradictions(): Promise<void> {
    for (const shard of this.#parts.shards.list.filter(hasUnstoredContradictions)) {
      const contradictions = [...shard.state.damage].slice(0, contradictionsMax);
      await shard.turn(() =>
        shard.commit({ type: "changeDamage", fragments: [], contradictions }, `shard ${shard.id} rejected its list of damage`),
      );
    }
  }

  /** A check has found none. */
  endContradictions(): Promise<void> {
    for (const { state } of this.#parts.shards.list) state.damage.clear();
    return this.#storeContradictions();
  }

  /** The shard has left. */
  drop(shard: number): void {
    for (const known of [this.#listed, this.#unstored])
      for (const [key, { segment }] of known) if (shardOfSegment(segment) === shard) known.delete(key);
  }
}
