/**
 * Gives back what nobody needs: orphans of ended sessions, content without an inode, dead segments,
 * and the places that fragments have left. All of these are queues in the state, so a restart
 * forgets nothing.
 *
 * A round takes one page of each queue of each shard. A large delete begins with little credit and
 * earns more with each freed segment. So its first bytes come free after a few thousand records,
 * and segments that cannot go yet keep no processor busy.
 */
import { errnoByCode, inParallel } from "@cfs/core";
import type { Budget, ClientId, InodeNumber, Logger } from "@cfs/core";
import { listOrphans, skipDamaged } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { openSessionIn } from "@cfs/session/server";
import { firstGroup } from "../../shards/replicas.ts";
import type { Shards } from "../../shards/shards.ts";
import { DeadSegments, retryMs } from "./dead-segments.ts";
import type { DeadSegmentsParts } from "./dead-segments.ts";
import { LeftPlaces } from "./left-places.ts";
import type { LeftPlacesParts } from "./left-places.ts";
import { dropZombies } from "./zombies.ts";

export interface ReclaimerParts extends DeadSegmentsParts, LeftPlacesParts {
  readonly shards: Pick<Shards, "list">;
  readonly store: DeadSegmentsParts["store"] & LeftPlacesParts["store"];
  /** Another client that has the file open. */
  readonly heirOf: (ino: InodeNumber, clientId: ClientId) => ClientId | null;
  readonly budget: Pick<Budget, "workBytes">;
  readonly logger: Logger;
}

/** To drop a region or to begin a grace time costs 1. */
const [creditMin, creditPerSegment, creditMax] = [1_280, 64, 1 << 20];
/** When nothing has gone for so long, the credit begins anew. It is longer than a grace time. */
const creditEveryMs = 4_000;
/** Of memory, for each entry in its grace time. */
const entryBytes = 128;
/** Shards whose leftovers of an ended session are dropped at once. */
const shardsInParallel = 16;
/** A page waits for two commits and several syncs. So many shards share these waits. */
const roundsInParallel = 4;

/** What the rounds know of one shard. It ends with the tenure. */
interface Place {
  readonly dead: DeadSegments;
  readonly left: LeftPlaces;
  /** The last entry applied when there was no zombie, or -1. */
  idleIndex: number;
  /** When the zombies that could not go are tried again. */
  retryAtMs: number;
}

export class Reclaimer {
  readonly #parts: ReclaimerParts;
  #isClosed = false;
  readonly #places = new WeakMap<Shard, Place>();
  #credit = 0;
  #nextCreditMs = 0;
  #roundCount = 0;
  segmentsDropped = 0;
  bytesDropped = 0;

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
  }

  #placeOf(shard: Shard): Place {
    if (!this.#places.has(shard))
      this.#places.set(shard, {
        dead: new DeadSegments(this.#parts, shard),
        left: new LeftPlaces(this.#parts, shard),
        idleIndex: -1,
        retryAtMs: Infinity,
      });
    return this.#places.get(shard) as Place;
  }

  #sum(amountOf: (place: Place, shard: Shard) => number): number {
    return this.#parts.shards.list.reduce((sum, shard) => sum + (shard.isLed ? amountOf(this.#placeOf(shard), shard) : 0), 0);
  }

  get deadSegments(): number {
    return this.#sum(({ dead }) => dead.count);
  }

  /** Deleted files count with their size, although they may be compressed or shared. */
  get remainingBytes(): number {
    return this.#sum(({ dead }, { state }) => dead.sizeBytes + state.references.zombieBytes);
  }

  /** True: the next round should follow at once. */
  async round(): Promise<boolean> {
    const { shards, clock } = this.#parts;
    const nowMs = clock.monotonicMs();
    const due = shards.list.filter((shard) => {
      const place = this.#placeOf(shard);
      if (nowMs >= place.retryAtMs) [place.idleIndex, place.retryAtMs] = [-1, Infinity];
      const { dead, left, idleIndex } = place;
      return shard.isLed && (idleIndex !== shard.appliedIndex || dead.queue.hasWork(nowMs) || left.hasWork(nowMs));
    });
    if (due.length === 0) return false;
    const isAtBegin = this.#credit <= creditMin && this.#sum(({ dead }) => dead.queue.waitingCount) === 0;
    if (isAtBegin || nowMs >= this.#nextCreditMs) [this.#credit, this.#nextCreditMs] = [creditMin, nowMs + creditEveryMs];
    // The first shard may take all credit, or fail.
    due.push(...due.splice(0, this.#roundCount++ % due.length));
    // Both queues of each shard get an equal share.
    const waitingMax = this.#parts.budget.workBytes / entryBytes / (2 * due.length);
    let hasMore = false;
    // Before credit is earned, each further shard would only delay the first freed byte.
    await inParallel(due, this.#credit > creditMin ? roundsInParallel : 1, async (shard) => {
      if (!this.#isClosed && (await shard.turn(() => this.#roundOf(shard, waitingMax))) === true) hasMore = true;
    });
    return hasMore;
  }

  async #roundOf(shard: Shard, waitingMax: number): Promise<boolean> {
    const place = this.#placeOf(shard);
    const { dead, left } = place;
    const dropped = await dead.freeRipe();
    this.segmentsDropped += dropped.length;
    for (const { segmentBytes } of dropped) this.bytesDropped += segmentBytes;
    this.#credit = Math.min(creditMax, Math.max(0, this.#credit) + creditPerSegment * dropped.length);
    if (dropped.length > 0) this.#nextCreditMs = this.#parts.clock.monotonicMs() + creditEveryMs;
    let hasMore = dropped.length > 0;
    if (!this.#isClosed && this.#credit > 0 && dead.queue.waitingCount < waitingMax) {
      if (await this.#dropZombies(shard, place)) hasMore = true;
      const { waitingCount } = dead.queue;
      if (await dead.admit()) hasMore = true;
      this.#credit -= dead.queue.waitingCount - waitingCount;
    }
    return !this.#isClosed && ((await left.step(waitingMax)) || hasMore);
  }

  async #dropZombies(shard: Shard, place: Place): Promise<boolean> {
    const { appliedIndex, state } = shard;
    if (place.idleIndex === appliedIndex) return false;
    const { segmentLiveBytes } = state.usage();
    const regionCount = await dropZombies(shard, (error) => {
      place.retryAtMs = this.#parts.clock.monotonicMs() + retryMs;
      this.#parts.onFailure(error);
    });
    if (regionCount === 0) place.idleIndex = appliedIndex;
    // What snapshots or clones keep can earn no credit.
    if (state.usage().segmentLiveBytes < segmentLiveBytes) this.#credit -= regionCount;
    return regionCount > 0;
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
      const page = await listOrphans(state, after, 256, skipDamaged);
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
