/**
 * Replicas whose histories contradict each other stop their group.
 *
 * Raft rules that out, unless more voters have forgotten something than the quorum allows for. To
 * go on would then overwrite committed entries, and to fail an assertion would end all other groups
 * of the host. Invariant: a halted replica changes neither its log nor its vote, and halts each
 * replica that asks it for something. Nothing is stored, so a start tries again.
 */
import type { Core } from "./core.ts";
import { type NodeId, nobody } from "./entry.ts";
import type { AppendMessage, Message } from "./message.ts";

export interface Contradiction {
  /** This replica has committed an entry that the leader lacks, or has led in the same term. */
  readonly witness: NodeId;
  readonly leader: NodeId;
}

export function halt(core: Core, contradiction: Contradiction, tell: NodeId = nobody): void {
  core.contradiction = contradiction;
  core.becomeFollower(core.term, nobody);
  if (tell !== nobody) core.send({ type: "contradiction", from: core.id, to: tell, term: core.term, ...contradiction });
}

export function answerHalted(core: Core, contradiction: Contradiction, { type, from }: Message): void {
  if (type === "vote" || type === "append" || type === "heartbeat" || type === "snapshot") halt(core, contradiction, from);
}

/** The leader has an entry of `term` at `index`, where this replica has committed another one. */
export function contradictsCommit({ log }: Core, index: number, term: number): boolean {
  if (index > log.commit) return false;
  const own = log.term(index);
  return own === null ? term > (log.term(log.firstIndex - 1) ?? term) : own !== term;
}

/** By Log Matching, the last entry that both claim to know decides. */
export function appendContradicts(core: Core, { prevIndex, prevTerm, entries }: AppendMessage): boolean {
  if (prevIndex > core.log.commit) return false;
  const last = entries[Math.min(entries.length, core.log.commit - prevIndex) - 1];
  return contradictsCommit(core, last?.index ?? prevIndex, last?.term ?? prevTerm);
}
