/**
 * Linearizable reads without writing to the log.
 *
 * A read may be served at the commit index of the moment it came, once it is certain that nobody
 * else led at that moment: a quorum answers a round of heartbeats that began later (thesis, section
 * 6.4), or answered one so lately that its voters still keep faith (lease, 6.4.1). Reads that come
 * between two Readies share one round. Rounds are numbered, and the confirmed one is simply the
 * quorum's index over answered rounds.
 */
import { assert } from "@cfs/core";
import { isVoter } from "./configuration.ts";
import { halt } from "./contradiction.ts";
import type { Core, PendingRead } from "./core.ts";
import { type NodeId, nobody } from "./entry.ts";
import type { HeartbeatReplyMessage, ReadIndexMessage, ReadIndexReplyMessage } from "./message.ts";
import type { Progress } from "./progress.ts";
import type { ReadResult } from "./ready.ts";
import { noteNonce } from "./unsure.ts";

const asked: ReadResult = { ok: true };

/** Tickets start anywhere in this range, so that those of two lives of a replica do not meet. */
const ticketRange = 2 ** 50;

/**
 * A follower's read goes to its leader under a ticket of its own: an answer that comes twice, or to
 * a question of before a restart, finds no ticket. The oldest one gives way when there are too
 * many: its question or answer was lost.
 */
function forward(core: Core, context: number): void {
  core.nextTicket ??= Math.floor(core.random.next() * ticketRange);
  const ticket = core.nextTicket++;
  core.forwarded.set(ticket, context);
  for (const [oldest, lost] of core.forwarded) {
    if (core.forwarded.size <= core.options.readsPendingMax) break;
    core.forwarded.delete(oldest);
    core.readsRefused.push(lost);
  }
  core.send({ type: "readIndex", from: core.id, to: core.leader, term: core.term, context: ticket });
}

/** A read of this replica's host. A follower passes it on; that may get lost. */
export function requestRead(core: Core, context: number): ReadResult {
  if (core.isLeader) return enqueue(core, context, core.id) ? asked : { ok: false, reason: "full" };
  if (core.leader === nobody) return { ok: false, reason: "noLeader" };
  forward(core, context);
  return asked;
}

export function handleReadIndex(core: Core, message: ReadIndexMessage): void {
  if (core.isLeader) enqueue(core, message.context, message.from);
}

export function handleReadIndexReply(core: Core, message: ReadIndexReplyMessage): void {
  const context = core.forwarded.get(message.context);
  if (context === undefined) return;
  core.forwarded.delete(message.context);
  core.readAnswers.push({ context, index: message.index });
}

function enqueue(core: Core, context: number, from: NodeId): boolean {
  if (core.reads.length >= core.options.readsPendingMax) return false;
  const isCommitKnown = core.rules.mayKnowCommit(core.log.commit, core.termStartIndex);
  const read: PendingRead = { context, from, index: isCommitKnown ? core.log.commit : null, round: null };
  if (isCommitKnown && isLeaseValid(core)) answer(core, read);
  else {
    core.reads.push(read);
    core.isRoundDue ||= isCommitKnown;
  }
  return true;
}

function answer(core: Core, { context, from, index }: PendingRead): void {
  assert(index !== null, "a read is answered with an index");
  if (from === core.id) core.readAnswers.push({ context, index });
  else core.send({ type: "readIndexReply", from: core.id, to: from, term: core.term, context, index });
}

/** The commit index is known at last: what waited for that goes on. */
export function readsAfterCommit(core: Core): void {
  if (core.reads.length === 0 || !core.rules.mayKnowCommit(core.log.commit, core.termStartIndex)) return;
  for (const read of core.reads) {
    if (read.index !== null) continue;
    read.index = core.log.commit;
    core.isRoundDue = true;
  }
}

/**
 * An append keeps faith as a heartbeat does, and its answer counts for the check of the quorum.
 * After that check everybody is asked at once, so a follower has the whole interval to answer.
 */
function isSettled(core: Core, { state, match, next, isActive, heardTick }: Progress): boolean {
  const silentTicks = core.tickCount - heardTick;
  if (silentTicks >= core.options.settledTicks || state !== "replicate" || !isActive) return false;
  // Only the answer to a heartbeat shows that the last append was lost.
  return next === match + 1 || silentTicks <= 1;
}

/**
 * One heartbeat to everybody: keeps faith, carries the commit index, confirms reads. `isRoutine`:
 * nothing waits for the answers.
 */
export function broadcastHeartbeat(core: Core, isQuiesce: boolean, learnerStride = 1, isRoutine = false): void {
  assert(core.isLeader, "only a leader sends heartbeats");
  core.round++;
  if (core.roundTicks[core.roundTicks.length - 1]?.tick !== core.tickCount) {
    const oldest = core.tickCount - core.options.electionTicks;
    core.roundTicks = core.roundTicks.filter(({ tick }) => tick >= oldest);
    core.roundTicks.push({ tick: core.tickCount, round: core.round });
  }
  const { id, term, round } = core;
  const beat = Math.floor(core.tickCount / core.options.heartbeatTicks);
  for (const progress of core.progress.values()) {
    const { node, match } = progress;
    if (isRoutine && isSettled(core, progress)) continue;
    if ((beat + node) % learnerStride !== 0 && match === core.log.lastIndex && !isVoter(core.configuration, node)) continue;
    const commit = core.rules.heartbeatCommit(match, core.log.commit);
    core.send({ type: "heartbeat", from: id, to: node, term, commit, round, quiesce: isQuiesce });
  }
}

/** Begins the round that the waiting reads need. */
export function startReadRound(core: Core): void {
  core.isRoundDue = false;
  const waiting = core.reads.filter(({ index, round }) => index !== null && round === null);
  if (waiting.length === 0) return;
  // No read waits for a learner.
  broadcastHeartbeat(core, false, core.options.learnerHeartbeatStride);
  for (const read of waiting) read.round = core.round;
  releaseReads(core);
}

function confirmedRound(core: Core): number {
  return core.rules.quorumIndex(
    core.configuration,
    (node) => (node === core.id ? core.round : (core.progress.get(node)?.round ?? 0)),
    core,
  );
}

export function releaseReads(core: Core): void {
  if (core.reads.length === 0) return;
  const confirmed = confirmedRound(core);
  const rest: PendingRead[] = [];
  for (const read of core.reads) {
    if (read.round !== null && core.rules.mayServeRead({ round: read.round, confirmedRound: confirmed })) answer(core, read);
    else rest.push(read);
  }
  core.reads = rest;
}

export function isLeaseValid(core: Core): boolean {
  const { electionTicks, leaseTicks = electionTicks, clockDriftTicks, readMode } = core.options;
  if (readMode !== "lease") return false;
  const confirmed = confirmedRound(core);
  const sent = core.isLeaseLost ? undefined : core.roundTicks.findLast(({ round }) => round <= confirmed);
  return core.rules.isLeaseValid({ tick: core.tickCount, sentTick: sent?.tick ?? null, electionTicks: leaseTicks, clockDriftTicks });
}

/** A leader that knows what is committed, and that nobody can have replaced. */
export function holdsLease(core: Core): boolean {
  if (!core.isLeader || !core.rules.mayKnowCommit(core.log.commit, core.termStartIndex)) return false;
  return core.isOnlyVoter || isLeaseValid(core);
}

/**
 * A follower has answered a heartbeat: it is there, it keeps faith since then, and it may lack
 * something.
 */
export function handleHeartbeatReply(core: Core, message: HeartbeatReplyMessage): void {
  const progress = core.progress.get(message.from);
  if (!core.isLeader || progress === undefined) return;
  // Somebody has led this term before.
  if (message.round > core.round) return halt(core, { witness: message.from, leader: core.id }, message.from);
  noteNonce(core, progress, message);
  progress.isActive = true;
  progress.heardTick = core.tickCount;
  progress.isProbeSent = false;
  progress.round = Math.max(progress.round, message.round);
  if (progress.match < core.log.lastIndex || progress.state === "probe") {
    progress.mustProbe = true;
    core.areAppendsDue = true;
  }
  releaseReads(core);
}
