/**
 * Lends busy followers to native code, which stores and acknowledges their appends (decision 0076).
 *
 * Invariant: Raft hears nothing and decides nothing for a lent group. So the driver calls `recall`
 * before each use of a replica. Raft then gets all that was acknowledged as one append.
 */
import type { Entry } from "raft-ts";
import type { LentGroup, LoanNews } from "@cfs/native";
import type { GroupId } from "./group-log.ts";
import type { GroupReplica } from "./group-replica.ts";
import { decodePeerBatch } from "./peer-batch-format.ts";
import type { PeerId, PeerItem } from "./peers.ts";
import type { MultiRaftParts } from "./shard-options.ts";

export interface LentGroupsParts<Result> extends Pick<MultiRaftParts<Result>, "log" | "peers" | "placement"> {
  /** Gives the item to its replica, and runs no turn. */
  readonly take: (from: PeerId, item: PeerItem) => void;
}

/** A node that also leads busy groups ends each loan soon, and that must not cost it much. */
const loansPerTick = 6;
/** A group is busy for so long after its last entry. */
const busyTicks = 2;

export class LentGroups<Result> {
  readonly #parts: LentGroupsParts<Result>;
  /** With the ticks that each has left. */
  readonly #busy: Map<GroupReplica<Result>, number> = new Map();
  readonly #lent: Map<GroupReplica<Result>, LentGroup> = new Map();
  #loansLeft = loansPerTick;

  constructor(parts: LentGroupsParts<Result>) {
    this.#parts = parts;
  }

  /** The replica has got entries. */
  note(replica: GroupReplica<Result>): void {
    if (this.#parts.peers.appends !== undefined) this.#busy.set(replica, busyTicks);
  }

  /** Takes all groups back, if this one is among them or none is named. */
  recall(replica?: GroupReplica<Result>): void {
    if (replica === undefined || this.#lent.has(replica)) this.#parts.log.recall?.();
  }

  /** No loan lasts longer than a tick. So the journal notices a drive that hangs. */
  tick(): void {
    this.recall();
    this.#loansLeft = loansPerTick;
    for (const [replica, ticks] of this.#busy) {
      if (ticks > 1) this.#busy.set(replica, ticks - 1);
      else this.#busy.delete(replica);
    }
  }

  /** To be called when no group has work for a turn. */
  lend(): void {
    const { log, peers, placement } = this.#parts;
    if (peers.appends === undefined || this.#busy.size === 0 || this.#lent.size > 0 || this.#loansLeft === 0) return;
    for (const replica of this.#busy.keys()) {
      if (replica.underWay.length > 0) return this.#lent.clear();
      const { group, self, leader, term, desk } = replica;
      const peer = replica.isInStep ? placement.peerOf(group, leader) : null;
      if (peer !== null) this.#lent.set(replica, { group, replica: self, leader, peer, term, lastIndex: desk.heldIndex });
    }
    if (this.#lent.size > 0 && log.lend?.(peers.appends, [...this.#lent.values()], this.#ended) === true) this.#loansLeft--;
    else this.#lent.clear();
  }

  readonly #ended = (stored: ReadonlyMap<GroupId, readonly Entry[]>, { heard, unanswered }: LoanNews): void => {
    const lent = [...this.#lent];
    this.#lent.clear();
    for (const [at, [replica, { group, leader, peer, term, lastIndex }]] of lent.entries()) {
      const [commit = 0, gate = 0] = heard[at] ?? [];
      const entries = stored.get(group) ?? [];
      if (entries.length === 0 && commit === 0) continue;
      const message = {
        type: "append",
        from: leader,
        to: replica.self,
        term,
        prevIndex: lastIndex,
        prevTerm: term,
        commit,
        entries,
      } as const;
      this.#parts.take(peer, { type: "raft", group, gate, held: 0, message });
      replica.adopted(entries);
    }
    // A frame in flight may have their entries. Nobody has acknowledged these, so they can be cut.
    for (const [peer, batch] of unanswered) for (const item of decodePeerBatch(batch)) this.#parts.take(peer, item);
  };
}
