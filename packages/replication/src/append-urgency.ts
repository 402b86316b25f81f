/**
 * Decides which appends may wait for the next message to their node.
 *
 * Each message wakes a process, and that costs more than its content. No commit waits for an append
 * without entries, one for a learner or a spare voter, or one whose payloads a majority has
 * already. Raft takes an append that waits for a delayed one, so this cannot affect safety.
 *
 * Followers use the state of the wakeful group: it has the tables of the cluster. So in that group
 * nothing waits until they know that every entry without a payload is committed. Only a crowd of
 * learners waits there too, or each command would cost hundreds of messages. Entries from a backlog
 * never wait.
 */
import { entryKinds } from "raft-ts";
import type { Entry } from "raft-ts";
import { hasPayload } from "./envelope-format.ts";
import type { PeerItem } from "./peers.ts";

export interface AppendFacts {
  readonly voters: readonly number[];
  /** The voters that are enough for a commit, and answer in time. */
  readonly quorum: readonly number[];
  readonly isWakeful: boolean;
}

const promptLearnersMax = 32;

export class AppendUrgency {
  /** By replica of the wakeful group: the commit index that it must learn without delay. */
  readonly #awaited: Map<number, number> = new Map();

  /** The first learners of the wakeful group that got an append. */
  readonly #prompt: Set<number> = new Set();

  /** To be called for every item, in their order. */
  mayWait(item: PeerItem, { voters, quorum, isWakeful }: AppendFacts): boolean {
    if (item.type !== "raft" || item.message.type !== "append") return item.type === "state";
    if (item.held > 0) return false;
    const { to, entries, commit } = item.message;
    if (isWakeful && !voters.includes(to)) {
      if (this.#prompt.size < promptLearnersMax) this.#prompt.add(to);
      if (!this.#prompt.has(to)) return true;
    }
    const awaited = isWakeful ? (entries.findLast((entry) => !hasPayload(entry))?.index ?? this.#awaited.get(to)) : undefined;
    const isSpare = (entry: Entry): boolean =>
      hasPayload(entry) ? entry.index <= item.gate : entry.kind === entryKinds.command && !quorum.includes(to);
    if (awaited === undefined) return !voters.includes(to) || entries.every(isSpare);
    if (commit < awaited) this.#awaited.set(to, awaited);
    else this.#awaited.delete(to);
    return false;
  }
}
