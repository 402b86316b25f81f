/**
 * The log goes from the leader to everybody else, and becomes committed.
 *
 * Appends are made when the host asks for a Ready, not when something happens: so whatever came in
 * between goes out in one message per follower.
 * Invariants: Log Matching (thesis, section 3.5); an entry is committed when a quorum holds it and
 * an entry of the leader's term (3.6.2), and, where the host wants that, when its gate is open:
 * committing later than Raft allows is always safe (docs/internals/raft.md, "The gate").
 */
import { assert } from "@cfs/core";
import { appendOwn } from "./append-own.ts";
import { isJoint, leaveJoint } from "./configuration.ts";
import { encodeConfiguration } from "./configuration-format.ts";
import { appendContradicts, halt } from "./contradiction.ts";
import type { Core } from "./core.ts";
import { type Entry, entryBytes, entryKinds, type NodeId, nobody } from "./entry.ts";
import { assertOnMajority } from "./invariants.ts";
import type { AppendMessage, AppendReplyMessage, HeartbeatMessage } from "./message.ts";
import type { Progress } from "./progress.ts";
import { readsAfterCommit } from "./read.ts";
import { beginSnapshot, sendChunks } from "./snapshot.ts";
import { continueTransfer } from "./transfer.ts";
import { endDoubts, noteNonce, noteWaived } from "./unsure.ts";

const nothing: readonly Entry[] = Object.freeze([]);
/** A follower that is not favoured may lack so many entries for each tick of the favour. */
const gatheredEntriesMax = 32;

/** Leader: decides who gets appends at once; null stands for all. */
export function favour(core: Core, nodes: readonly NodeId[] | null, ticks = 1): void {
  if (core.isLeader && core.favoured !== null && nodes !== core.favoured) {
    core.areAppendsDue = true;
    if (nodes === null) core.unfavouredIndex = core.log.lastIndex;
  }
  if (core.favoured === null) core.favourElapsed = 0;
  core.favourTicks = core.favoured === null ? ticks : Math.min(ticks, core.favourTicks);
  core.favoured = nodes;
}

/** Leader: everything that the followers are owed and have room for. */
export function sendAppends(core: Core): void {
  assert(core.isLeader, "only a leader sends appends");
  core.areAppendsDue = false;
  for (const progress of core.progress.values()) {
    while (progress.state !== "snapshot" && isOwed(core, progress)) if (!sendAppend(core, progress)) break;
    sendChunks(core, progress);
  }
}

function isOwed(core: Core, progress: Progress): boolean {
  const favoured = progress.state === "replicate" ? core.favoured : null;
  if (favoured?.includes(progress.node) === false && !progress.isPaused && progress.next > core.unfavouredIndex)
    return core.log.lastIndex + 1 - progress.next >= gatheredEntriesMax * core.favourTicks;
  if (progress.mustProbe) return true;
  if (progress.isPaused) return false;
  if (favoured !== null) return progress.next <= core.log.lastIndex;
  return progress.next <= core.log.lastIndex || (progress.state === "replicate" && progress.commitSent < core.log.commit);
}

/** False: the follower has to wait. */
function sendAppend(core: Core, progress: Progress): boolean {
  const prevTerm = core.log.term(progress.next - 1);
  if (prevTerm === null || progress.next < core.log.firstIndex) return sendCompacted(core, progress);
  const isWithEntries = progress.next <= core.log.lastIndex && !progress.isPaused;
  const { messageBytesMax } = core.options;
  sendEntries(core, progress, prevTerm, isWithEntries ? core.log.entries(progress.next, core.log.lastIndex + 1, messageBytesMax) : nothing);
  return true;
}

function sendCompacted(core: Core, progress: Progress): boolean {
  const { storage, options } = core;
  // The follower applies all that arrives at once, so it gets half the window.
  const isFull = progress.isPaused || 2 * progress.inflights.bytes >= options.inflightBytesMax;
  // An absent one keeps its `next`. A new leader knows no `match`, and would fall back to entry 1.
  if (storage.compacted !== undefined && (!progress.isPresent || (isFull && !progress.mustProbe))) return false;
  const found = storage.compacted?.(progress.node, progress.next - 1, options.messageBytesMax) ?? null;
  if (found === "later") return false;
  if (found === null) beginSnapshot(core, progress);
  else {
    assert(found.entries[0]?.index === progress.next, "the host gives the entries that were asked for");
    sendEntries(core, progress, found.prevTerm, isFull || progress.state === "probe" ? nothing : found.entries);
  }
  return true;
}

function sendEntries(core: Core, progress: Progress, prevTerm: number, entries: readonly Entry[]): void {
  const prevIndex = progress.next - 1;
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  const lastIndex = prevIndex + entries.length;
  const { commit } = core.log;
  core.send({ type: "append", from: core.id, to: progress.node, term: core.term, prevIndex, prevTerm, commit, entries });
  progress.sent(lastIndex, entries.length, bytes);
  progress.commitSent = Math.max(progress.commitSent, Math.min(commit, lastIndex));
  assert(progress.match < progress.next, "what is known to match is not sent again");
}

function reply(core: Core, to: number, index: number): AppendReplyMessage {
  return { type: "appendReply", from: core.id, to, term: core.term, index, rejected: false, hintIndex: 0, hintTerm: 0 };
}

export function handleAppend(core: Core, message: AppendMessage): void {
  if (appendContradicts(core, message)) return halt(core, { witness: core.id, leader: message.from }, message.from);
  core.heardFromLeader(message.from);
  const { log, rules } = core;
  const { prevIndex, prevTerm, entries } = message;
  if (prevIndex < log.commit) {
    // Old: what is committed matches in any case (Leader Completeness).
    core.send(reply(core, message.from, log.commit));
    return;
  }
  if (!rules.acceptsAppend(log.term(prevIndex), prevTerm)) {
    const hintIndex = log.lastIndexUpTo(prevIndex, prevTerm);
    const hintTerm = log.term(hintIndex) ?? 0;
    core.send({ ...reply(core, message.from, prevIndex), rejected: true, hintIndex, hintTerm });
    return;
  }
  const lastMatching = prevIndex + entries.length;
  assert((entries[entries.length - 1]?.index ?? lastMatching) === lastMatching, "entries are consecutive behind the one before");
  const firstNew = rules.firstNewEntry(entries, (index) => log.term(index));
  if (firstNew < entries.length) {
    const fresh = firstNew === 0 ? entries : entries.slice(firstNew);
    // First: a configuration that cannot be read is CORRUPT here, and then nothing has changed.
    core.history.append(fresh);
    log.append(fresh);
  }
  log.commitTo(rules.followerCommit(message.commit, lastMatching, log.lastIndex));
  core.send(reply(core, message.from, rules.acknowledgedIndex(lastMatching, log.lastIndex)));
}

/** An answer cannot make anything due for this follower, except by a commit. */
function hasAll(core: Core, progress: Progress): boolean {
  return core.favoured !== null && progress.state === "replicate" && !progress.mustProbe && progress.next > core.log.lastIndex;
}

export function handleAppendReply(core: Core, message: AppendReplyMessage): void {
  const progress = core.progress.get(message.from);
  if (!core.isLeader || progress === undefined) return;
  if (!message.rejected && message.index > core.log.lastIndex) return halt(core, { witness: message.from, leader: core.id }, message.from);
  noteNonce(core, progress, message);
  progress.isActive = true;
  progress.heardTick = core.tickCount;
  // The first answer to an entry commits nothing, and should not cost the host a Ready.
  core.areAppendsDue ||= message.rejected || !hasAll(core, progress);
  if (message.rejected) {
    const { hintIndex, hintTerm } = message;
    const hint = hintTerm > 0 ? core.log.lastIndexUpTo(hintIndex, hintTerm) : hintIndex;
    progress.rejectedAt(message.index, hint);
    return;
  }
  // No answer to a probe is this low. It is from before the member was removed and added again,
  // and the member may have dropped its log between the two.
  if (progress.state === "probe" && progress.match === 0 && message.index < progress.next - 1) return;
  const isNews = progress.matched(message.index);
  progress.inflights.freeTo(message.index);
  if (progress.state === "probe") progress.becomeReplicate();
  else if (progress.stream !== null && progress.match >= progress.stream.meta.index) progress.becomeReplicate();
  if (!isNews) return;
  maybeCommit(core);
  if (core.transferTarget === message.from) continueTransfer(core);
}

export function handleHeartbeat(core: Core, message: HeartbeatMessage): void {
  if (message.commit > core.log.lastIndex && core.nonce === 0) {
    // The leader counts entries that this replica has dropped or lost. That of a new term asks
    // again.
    if (core.options.floor.index > 0 || core.trustsLog) return core.becomeFollower(core.term + 1, nobody);
    core.becomeUnsure();
  }
  core.heardFromLeader(message.from);
  core.roundSeen = Math.max(core.roundSeen, message.round);
  if (core.rules.takesHeartbeatCommit(core.nonce !== 0)) core.log.commitTo(Math.min(message.commit, core.log.lastIndex));
  core.send({ type: "heartbeatReply", from: core.id, to: message.from, term: core.term, round: message.round });
}

/** Leader: commits what a quorum holds and the gate lets through. */
export function maybeCommit(core: Core): void {
  commitHeld(core);
  // A voter that has become sure can complete the quorum for later entries.
  while (core.isLeader && core.unsure.size > 0 && endDoubts(core)) commitHeld(core);
}

function commitHeld(core: Core): void {
  const { log, rules } = core;
  const held = rules.quorumIndex(core.configuration, core.matchOf, core);
  if (held <= log.commit) return;
  assert(held <= log.lastIndex, "a quorum holds no more than the leader has");
  const commit = rules.commitIndex({
    quorumIndex: held,
    termAtQuorum: log.term(held) ?? 0,
    term: core.term,
    commit: log.commit,
    gateIndex: core.gateIndex,
  });
  if (commit <= log.commit) return;
  assertOnMajority(core, commit);
  if (core.unsure.size > 0) noteWaived(core, held);
  log.commitTo(commit);
  core.areAppendsDue = true;
  readsAfterCommit(core);
  afterConfigurationCommit(core);
}

/**
 * Section 4.3: the leader leaves the joint configuration; section 4.2.2: a leader that is no voter
 * any more has done its work.
 */
function afterConfigurationCommit(core: Core): void {
  const { configuration, history, log } = core;
  if (history.currentIndex > log.commit) return;
  if (isJoint(configuration) && configuration.autoLeave) {
    // The gate may have let entries of earlier terms pass alone; a change wants one of this term
    // (section 4.1, corrected).
    if (log.commit < core.termStartIndex) return;
    appendOwn(core, entryKinds.configuration, encodeConfiguration(leaveJoint(configuration)));
  } else if (!core.isVoter) {
    core.favoured = null;
    sendAppends(core);
    core.becomeFollower(core.term, nobody);
  }
}
