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

/**
 * Own writes end each loan soon, and so do large messages. So loans cost credit. A tick earns one
 * loan, and so do as many native entries as save the cost of one.
 */
const loansMax = 6;
const entriesPerLoan = 2;
/** A tick in which this node has proposed earns less: just enough to notice that loans pay. */
const loansPerLeadingTick = 1 / 16;
/**
 * The journal notices a drive that hangs only after a loan. But each end costs a turn, and a frame
 * in flight is written again while its leader waits.
 */
const loanTicksMax = 3;
/** A group is busy for so long after its last entry. */
const busyTicks = 2;

export class LentGroups<Result> {
  readonly #parts: LentGroupsParts<Result>;
  /** With the ticks that each has left. */
  readonly #busy: Map<GroupReplica<Result>, number> = new Map();
  readonly #lent: Map<GroupReplica<Result>, LentGroup> = new Map();
  #loansLeft = loansMax;
  /** Ticks in a row that have found a loan. */
  #lentTicks = 0;
  #hasProposed = false;

  constructor(parts: LentGroupsParts<Result>) {
    this.#parts = parts;
  }

  /** The replica has got entries. */
  note(replica: GroupReplica<Result>): void {
    if (this.#parts.peers.appends !== undefined) this.#busy.set(replica, busyTicks);
  }

  noteProposal(): void {
    this.#hasProposed = true;
  }

  /** Takes all groups back, if this one is among them or none is named. */
  recall(replica?: GroupReplica<Result>): void {
    if (replica === undefined || this.#lent.has(replica)) this.#parts.log.recall?.();
  }

  has(replica: GroupReplica<Result>): boolean {
    return this.#lent.has(replica);
  }

  tick(): void {
    if (this.#lent.size === 0 || ++this.#lentTicks >= loanTicksMax) {
      this.#lentTicks = 0;
      this.recall();
    }
    this.#earn(this.#hasProposed ? loansPerLeadingTick : 1);
    this.#hasProposed = false;
    for (const [replica, ticks] of this.#busy) {
      if (ticks > 1) this.#busy.set(replica, ticks - 1);
      else this.#busy.delete(replica);
    }
  }

  #earn(loanCount: number): void {
    this.#loansLeft = Math.min(loansMax, this.#loansLeft + loanCount);
  }

  /** To be called when no group has work for a turn. */
  lend(): void {
    const { log, peers, placement } = this.#parts;
    if (peers.appends === undefined || this.#busy.size === 0 || this.#lent.size > 0 || this.#loansLeft < 1) return;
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
      this.#earn(entries.length / entriesPerLoan);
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
