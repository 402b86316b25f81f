/**
 * Gives back what nobody needs: orphans of ended sessions, content without an inode, dead segments,
 * and thin ones after moving what lives.
 *
 * Two phases for segments: a segment without live bytes is noted, and only when it has stayed so
 * for `graceMs` (longer than any read that may still use its places), and is proven to be needed by
 * nobody (segment-proof.ts), are its fragments freed, then its record dropped. Freeing twice is
 * harmless, so a crash in between only repeats it.
 * What is to be done stands in the state (orphan, zombie and candidate records), so nothing is
 * forgotten over a restart.
 */
import { assert, errnoByCode, inParallel } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Logger, SegmentId } from "@cfs/core";
import { listCandidates, listOrphans, listZombies } from "@cfs/namespace";
import type { Command, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { openSessionIn } from "@cfs/session/server";
import type { SegmentStore } from "@cfs/storage";
import { firstGroup } from "../../shards/replicas.ts";
import type { Shards } from "../../shards/shards.ts";
import type { SegmentProof } from "./segment-proof.ts";

export interface ReclaimerParts {
  readonly shards: Pick<Shards, "list">;
  readonly store: Pick<SegmentStore, "freeAll" | "isAway">;
  readonly proof: SegmentProof;
  /** Another client that has the file open. */
  readonly heirOf: (ino: InodeNumber, clientId: ClientId) => ClientId | null;
  readonly clock: Clock;
  readonly logger: Logger;
  /** A segment without users stays as long as this is true. */
  readonly isHeld?: (segment: Segment) => boolean;
  /** Hears that the record of a segment went. */
  readonly onDropped: (id: SegmentId) => void;
  /** Moves what lives of thin segments of one shard elsewhere, a few at a time. */
  readonly compact: (segments: readonly Segment[]) => Promise<unknown>;
}

const graceMs = 3_000;
/**
 * Regions of lost content dropped by one command, and segments looked at in one round: both bound
 * the time of a turn.
 */
const regionsPerCommand = 256;
const candidatesPerRound = 256;
const segmentsInParallel = 8;
/** Shards whose leftovers of an ended session are dropped at once. */
const shardsInParallel = 16;

/** What the rounds know of one shard. It ends with the tenure. */
interface Place {
  /** When a candidate was first seen without live bytes, on the monotonic clock. */
  readonly deadSince: Map<SegmentId, { readonly sinceMs: number; readonly sizeBytes: number }>;
  /** A node that is away still has fragments of these, so their records stay. */
  readonly halfFreed: Set<SegmentId>;
  /** Where the next round of candidates begins. */
  cursor: SegmentId | 0;
  /**
   * The last entry applied when nothing was there to be done, or -1: then nothing is, until there
   * are more.
   */
  idleIndex: number;
}

export class Reclaimer {
  readonly #parts: ReclaimerParts;
  #isClosed = false;
  readonly #places = new WeakMap<Shard, Place>();
  segmentsDropped = 0;
  bytesDropped = 0;

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
  }

  get #ownPlaces(): Place[] {
    return this.#parts.shards.list.flatMap((shard) => this.#places.get(shard) ?? []);
  }

  get deadSegments(): number {
    return this.#ownPlaces.reduce((sum, { deadSince }) => sum + deadSince.size, 0);
  }

  get deadBytes(): number {
    return this.#ownPlaces.flatMap(({ deadSince }) => [...deadSince.values()]).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  /** One shard after the other. */
  async round(): Promise<void> {
    for (const shard of this.#parts.shards.list)
      if (!this.#isClosed && this.#places.get(shard)?.idleIndex !== shard.appliedIndex) await shard.turn(() => this.#roundOf(shard));
  }

  async #roundOf(shard: Shard): Promise<void> {
    let place = this.#places.get(shard);
    if (place === undefined) this.#places.set(shard, (place = { cursor: 0, idleIndex: -1, deadSince: new Map(), halfFreed: new Set() }));
    const { appliedIndex } = shard;
    const zombies = await this.#dropZombies(shard);
    const candidates = await this.#dropSegments(shard, place);
    place.idleIndex = zombies + candidates === 0 && place.cursor === 0 ? appliedIndex : -1;
  }

  /**
   * Everything that an ended session still held open goes, and its record. The first shard has
   * dropped its record already.
   */
  async endSession(clientId: ClientId): Promise<void> {
    const used = this.#parts.shards.list.filter(({ id, state }) => id === firstGroup || state.session(clientId) !== null);
    await inParallel(used, shardsInParallel, (shard) => shard.turn(() => this.#endSessionIn(shard, clientId)));
  }

  /**
   * Another session can hand a file over until the record is gone, therefore the second look.
   */
  async #endSessionIn(shard: Shard, clientId: ClientId): Promise<void> {
    await this.dropOrphans(shard, clientId);
    if (shard.state.session(clientId)) await this.#run(shard, { type: "closeSession", clientId });
    await this.dropOrphans(shard, clientId);
  }

  /** Also those of sessions that are gone: a crash can leave one behind. */
  async dropOrphans(shard: Shard, clientId: ClientId | null): Promise<void> {
    const { state } = shard;
    let after: InodeNumber | 0 = 0;
    for (;;) {
      const page = await listOrphans(state, after, 256);
      const due = page.filter(({ owner }) => owner === clientId || state.session(owner) === null);
      await Promise.all(due.map(({ ino, owner }) => this.#reapOrHandOver(shard, ino, owner)));
      if (page.length < 256) return;
      after = page.at(-1)?.ino ?? 0;
    }
  }

  async #reapOrHandOver(shard: Shard, ino: InodeNumber, clientId: ClientId): Promise<void> {
    // The transaction may have given it a name. Otherwise the end of a later session finds it.
    if (shard.isStranded(ino)) return;
    // The next user may close it meanwhile, while a third one has it open.
    for (let owner = clientId; shard.state.orphan(ino) === owner;) {
      const heir = this.#parts.heirOf(ino, clientId);
      if (heir === null) return this.#run(shard, { type: "reap", ino });
      if (heir === owner) return;
      await openSessionIn(shard, heir);
      await this.#run(shard, { type: "handOver", ino, clientId: heir });
      owner = heir;
    }
  }

  /** Returns how many there were. */
  async #dropZombies(shard: Shard): Promise<number> {
    const zombies = await listZombies(shard.state, 0, 64);
    for (const ino of zombies) {
      // One after the other: others have their turn in between, and the log is not flooded.
      while (shard.state.isZombie(ino) && !this.#isClosed)
        await this.#run(shard, { type: "dropContent", ino, regionsMax: regionsPerCommand });
    }
    return zombies.length;
  }

  /** Returns how many candidates there were. */
  async #dropSegments(shard: Shard, place: Place): Promise<number> {
    const page = await listCandidates(shard.state, place.cursor, candidatesPerRound);
    place.cursor = page.length < candidatesPerRound ? 0 : (page.at(-1) ?? 0);
    const now = this.#parts.clock.monotonicMs();
    const due: Segment[] = [];
    const thin: Segment[] = [];
    for (const id of page) {
      const segment = shard.state.segment(id);
      if (!segment) continue;
      if (segment.liveBytes > 0) {
        place.deadSince.delete(id);
        place.halfFreed.delete(id);
        if (segment.places.length > 0) thin.push(segment);
        continue;
      }
      const since = place.deadSince.get(id)?.sinceMs;
      if (since === undefined) place.deadSince.set(id, { sinceMs: now, sizeBytes: segment.segmentBytes });
      else if (now - since >= graceMs) due.push(segment);
    }
    await inParallel(due, segmentsInParallel, async (segment) => (this.#isClosed ? undefined : this.#dropSegment(shard, place, segment)));
    if (!this.#isClosed && thin.length > 0) await this.#parts.compact(thin);
    return page.length;
  }

  async #dropSegment(shard: Shard, place: Place, segment: Segment): Promise<void> {
    const { proof, store, onDropped } = this.#parts;
    const { id } = segment;
    if (this.#parts.isHeld?.(segment) === true) return;
    const isAway = segment.places.some(({ drive }) => store.isAway(drive));
    // A proof stays true, and the table that gave it is gone with the first fragments.
    if (place.halfFreed.has(id) ? isAway : !(await proof.isUnneeded(segment))) return;
    const now = shard.state.segment(id);
    if (now === null || now.liveBytes > 0) return;
    // A replica that does not lead can be replaced during a proof, which then finds no user.
    shard.mustLead();
    assert(this.#places.get(shard) === place && place.deadSince.has(id), "this tenure has seen the whole grace time");
    await store.freeAll(now);
    if (isAway) {
      place.halfFreed.add(id);
      return;
    }
    place.halfFreed.delete(id);
    await this.#run(shard, { type: "dropSegment", segment: id });
    onDropped(id);
    place.deadSince.delete(id);
    this.segmentsDropped++;
    this.bytesDropped += now.segmentBytes;
  }

  async #run(shard: Shard, command: Command): Promise<void> {
    const { errno } = await shard.run(command);
    // Two workers can end one session at the same time, and the second finds it gone.
    if (command.type === "closeSession" && errno === errnoByCode.NOT_FOUND) return;
    if (errno !== 0) this.#parts.logger.warn("a command that frees space failed", { type: command.type, errno });
  }

  close(): void {
    this.#isClosed = true;
  }
}
