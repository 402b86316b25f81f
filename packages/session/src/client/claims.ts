/**
 * How a mount gets back what it had, after a new connection or the end of its leases.
 *
 * A session that was suspended meanwhile goes on in three steps. The mount claims its locks, the
 * coordinator resumes the session, and the vfs redoes the commands that no server has applied.
 */
import type { GrantedLease, Logger } from "@cfs/core";
import type { CommandStream, SessionNow } from "./command-stream.ts";
import type { SessionMessage } from "./connections.ts";
import type { Lane, Lanes } from "./lanes.ts";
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

  constructor(parts: ClaimsParts) {
    this.#parts = parts;
  }

  welcomed(lanes: Lanes, isSuspended: boolean): void {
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

  claim(isResuming = false): void {
    const { stream, session, locks } = this.#parts;
    const { hasLate } = stream.unsettled;
    stream.inOrder()?.claim(session.listener?.claim() ?? { leases: [], openFiles: [] }, locks.claim(), {
      ...(isResuming && { isResuming }),
      ...(hasLate && { hasLate }),
    });
  }

  claimed(lane: Lane, { leases, lostLocks }: SessionMessage & { type: "leased" }): void {
    const { locks, stream, session } = this.#parts;
    lane.openClaims--;
    const named = lostLocks === "all" ? locks.lockedFiles.filter((file) => stream.lanes?.ofLock(file) === lane) : lostLocks;
    for (const file of named) session.listener?.onLockTaken?.(file, locks.lose(file));
    session.listener?.onClaimed?.();
    this.leased(lane, leases, false);
    if (this.isResuming && stream.lanes?.list.every(({ openClaims }) => openClaims === 0) === true)
      stream.lanes.send(stream.lanes.first, { type: "resume" }, "none");
  }

  /** After the leases have ended here, a claim frees all that are on their way. */
  leased(lane: Lane, leases: readonly GrantedLease[], isFresh: boolean): void {
    if (lane.openClaims === 0 && !this.#parts.leaseClock.isExpired) this.#parts.session.listener?.onLeases(leases, isFresh);
  }

  resumed(): void {
    const { stream, session, requests } = this.#parts;
    this.isResuming = false;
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
