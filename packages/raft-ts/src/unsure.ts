/**
 * A replica that may have forgotten votes or entries is unsure, until it provably lacks nothing
 * that it has promised. No replica can tell by itself whether its disk has lost the last writes.
 *
 *    unsure replica                           leader
 *          ├──── any answer, with its nonce ────►│ forgets its match, makes an empty entry
 *          │◄─────────────── appends ────────────┤ that entry is committed, and the replica has it
 *    sure  │◄────── reassure, with the nonce ────┤
 *
 * Invariant: a quorum that counts a replica as sure can rely on its memory. The entry was made
 * after the start of the replica and committed by a quorum, so the replica has all earlier commits,
 * and no candidate can win with a vote that it has forgotten. quorum.ts says what an unsure voter
 * counts. Safety holds while fewer than half of the voters have forgotten something or count as
 * failed. Source: ours; the problem is that of Alagappan et al., "Protocol-Aware Recovery for
 * Consensus-Based Storage" (FAST 2018).
 */
import { appendOwn } from "./append-own.ts";
import type { Core } from "./core.ts";
import { entryKinds, nobody } from "./entry.ts";
import type { AppendReplyMessage, HeartbeatReplyMessage, ReassureMessage } from "./message.ts";
import type { Progress } from "./progress.ts";

const noData = new Uint8Array(0);

/** Leader: looks at who has answered, before it looks at the answer. */
export function noteNonce(core: Core, progress: Progress, { nonce = 0 }: AppendReplyMessage | HeartbeatReplyMessage): void {
  if (nonce === 0 && !core.unsure.has(progress.node)) return;
  if (nonce !== progress.nonce) meetIncarnation(core, progress, nonce);
  if (nonce === 0) return;
  if (!core.unsure.has(progress.node)) return reassure(core, progress);
  // A further entry would make the target of a transfer lose its election.
  if (progress.proofIndex === 0 && core.transferTarget === nobody) progress.proofIndex = appendOwn(core, entryKinds.empty, noData);
}

/** What another incarnation has acknowledged says nothing about this one. */
function meetIncarnation(core: Core, progress: Progress, nonce: number): void {
  progress.nonce = nonce;
  progress.proofIndex = 0;
  progress.round = 0;
  if (core.rules.forgetsMatch(progress.match)) progress.forget(core.log.lastIndex + 1);
  core.areAppendsDue = true;
  if (nonce === 0) core.unsure.delete(progress.node);
  else core.unsure.add(progress.node);
}

function reassure(core: Core, { node, nonce }: Progress): void {
  core.send({ type: "reassure", from: core.id, to: node, term: core.term, echo: nonce });
}

/** Leader: the commit index or a match has risen. Returns whether somebody has become sure. */
export function endDoubts(core: Core): boolean {
  const { log, rules, unsure } = core;
  const before = unsure.size;
  if (unsure.has(core.id) && rules.isProven({ proofIndex: core.termStartIndex, match: core.matchOf(core.id), commit: log.commit }))
    core.becomeSure();
  for (const node of unsure) {
    const progress = core.progress.get(node);
    if (progress === undefined || !rules.isProven({ proofIndex: progress.proofIndex, match: progress.match, commit: log.commit })) continue;
    unsure.delete(node);
    reassure(core, progress);
  }
  return unsure.size < before;
}

/**
 * Leader: `index` is about to be committed. Notes the failed voters that the commit does without.
 */
export function noteWaived(core: Core, index: number): void {
  const { configuration, rules, unsure, matchOf } = core;
  if (core.failed.size === 0 || rules.hasQuorum(configuration, (node) => matchOf(node) >= index, { unsure, failed: new Set() })) return;
  core.waived = [...new Set([...configuration.voters, ...configuration.votersOutgoing])].filter((node) => matchOf(node) < index);
}

export function handleReassure(core: Core, { echo }: ReassureMessage): void {
  if (echo === core.nonce) core.becomeSure();
}
