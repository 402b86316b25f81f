/**
 * How a mount gets back what it had, after a new connection or the end of its leases.
 *
 * A session that was suspended meanwhile goes on in three steps. The mount claims its locks, the
 * coordinator resumes the session, and the vfs redoes the commands that no server has applied.
 */
import type { GrantedLease, Logger } from "@cfs/core";
import type { CommandStream, SessionNow } from "./command-stream.ts";
import type { SessionMessage } from "./connections.ts";
import { FixedLanes } from "./earlier/fixed-lanes.ts";
import type { Lane } from "./lane.ts";
import type { ClaimFlags, Lanes } from "./lanes.ts";
import type { LeaseClock } from "./lease-clock.ts";
import type { MountLocks } from "./mount-locks.ts";
import type { WaitingRequests } from "./waiting-requests.ts";

export interface ClaimsParts {
  readonly session: SessionNow;
  readonly stream: CommandStream;
  readonly locks: MountLocks;
  readonly requests: Pick<WaitingRequests, "sendRest">;
  readonly leaseClock: Pick<LeaseClock, "isExpired">;
  readonly logger: Logger;
}

export class Claims {
  readonly #parts: ClaimsParts;
  /** From a welcome that names a suspension, or finds late commands, until `resumed`. */
  isResuming = false;
  /** The same for a suspension only. */
  isSuspended = false;

  constructor(parts: ClaimsParts) {
    this.#parts = parts;
  }

  welcomed(lanes: Lanes, isSuspended: boolean): void {
    this.isSuspended = isSuspended;
    if (isSuspended) this.#withdrawUnapplied(lanes);
    this.isResuming = isSuspended || this.#parts.stream.unsettled.hasLate;
  }

  /** Others may have changed what these commands rely on. */
  #withdrawUnapplied({ list, dark }: Lanes): void {
    const { stream, session, logger } = this.#parts;
    const applied = new Map(list.flatMap((lane) => lane.applied.map(({ shard, seq }) => [shard, seq] as const)));
    stream.unsettled.withdraw(({ seq, slot }) => dark.has(slot) || seq <= (applied.get(slot % session.placement.shardCount) ?? 0));
    logger.warn("the server had suspended this session", { lateChanges: stream.unsettled.late.length });
    session.listener?.onSuspended?.(stream.unsettled.hasLate);
  }

  claimAll(lanes: FixedLanes, isResuming = false): void {
    const { stream, session, locks } = this.#parts;
    const { hasLate } = stream.unsettled;
    stream.open?.end();
    lanes.claim(session.listener?.claim() ?? { leases: [], openFiles: [] }, locks.claim(), {
      ...(isResuming && { isResuming }),
      ...(hasLate && { hasLate }),
    });
  }

  /** The leases have ended while the lanes stayed. The claim frees them on the server too. */
  claimAgain(lanes: Lanes): void {
    if (lanes instanceof FixedLanes) return this.claimAll(lanes);
    for (const lane of lanes.list) {
      const shards = [...lane.shards].flatMap(([shard, state]) => (state === "unclaimed" ? [] : shard));
      this.claimShards(lane, shards, false);
      lane.voidingClaims = lane.openClaims;
    }
  }

  /** `isFirst`: the session has never had anything in these shards, so nothing waits. */
  claimShards(lane: Lane, shards: readonly number[], isFirst: boolean): void {
    const { stream, session, locks } = this.#parts;
    const [lanes, named] = [isFirst ? stream.lanes : stream.inOrder(), new Set(shards)];
    if (lanes === null) return;
    const within = (place: number): boolean => named.has(lanes.shardOf(place));
    const { leases = [], openFiles = [] } = (isFirst ? null : session.listener?.claim(within)) ?? {};
    const held = { leases, openFiles: openFiles.filter(within), locks: locks.claim().filter(({ ino }) => within(ino)) };
    const flags: ClaimFlags = { ...(this.isSuspended && { isResuming: true }), ...(stream.unsettled.hasLate && { hasLate: true }) };
    const order = isFirst && lane.voidingClaims === 0 ? "none" : "all";
    lane.openClaims++;
    lanes.send(lane, { type: "claim", ...held, ...flags, scope: { epoch: lane.told.epoch, shards } }, order);
  }

  claimed(lane: Lane, { leases, lostLocks, shards }: SessionMessage & { type: "leased" }): void {
    const { locks, stream, session } = this.#parts;
    lane.openClaims--;
    if (lane.voidingClaims > 0) lane.voidingClaims--;
    const named = lostLocks === "all" ? locks.lockedFiles.filter((file) => stream.lanes?.ofLock(file) === lane) : lostLocks;
    for (const file of named) session.listener?.onLockTaken?.(file, locks.lose(file));
    if (shards?.every((shard) => lane.shards.get(shard) === "first") !== true) session.listener?.onClaimed?.();
    this.leased(lane, leases, false);
    for (const shard of shards ?? []) lane.shards.set(shard, "claimed");
    if (shards !== undefined) this.#parts.requests.sendRest();
    if (this.isResuming && stream.lanes?.list.every(({ openClaims }) => openClaims === 0) === true)
      stream.lanes.send(stream.lanes.first, { type: "resume" }, "none");
  }

  /** After the leases have ended here, a claim frees all that are on their way. */
  leased(lane: Lane, leases: readonly GrantedLease[], isFresh: boolean): void {
    if (lane.voidingClaims === 0 && !this.#parts.leaseClock.isExpired) this.#parts.session.listener?.onLeases(leases, isFresh);
  }

  resumed(): void {
    const { stream, session, requests } = this.#parts;
    this.isResuming = this.isSuspended = false;
    if (stream.unsettled.hasLate) session.listener?.onResumed?.({ changes: stream.unsettled.late, finish: () => this.#finishLate() });
    requests.sendRest();
  }

  #finishLate(): void {
    const { stream, requests } = this.#parts;
    stream.unsettled.hasLate = false;
    for (const lane of stream.inOrder()?.list ?? []) stream.lanes?.send(lane, { type: "redone" }, "all");
    if (stream.lanes !== null) stream.progress(stream.lanes);
    requests.sendRest();
  }
}
