/**
 * What all groups of a node share about memory that may be lost (unsure.ts of raft-ts): whether the
 * own replicas begin unsure, and which replicas nobody waits for.
 */
import { decodeConfiguration, entryKinds } from "raft-ts";
import type { Configuration, Contradiction, Entry, Message, Raft, Ready } from "raft-ts";
import type { GroupId } from "./group-log.ts";

interface Member {
  readonly group: GroupId;
  readonly raft: Raft;
}

/** The only voter is giving votes to others. Until that is committed, they decide nothing alone. */
export function isSharingVote({ votersOutgoing }: Configuration, self: number): boolean {
  return votersOutgoing.length === 1 && votersOutgoing[0] === self;
}

export class Standings {
  readonly #forEach: (act: (raft: Raft) => void) => void;
  #start: "sure" | "unsure" | "trusted" = "sure";
  #failed: ReadonlySet<number> = new Set();
  /** By group and replica: the last unsure incarnation that this node has heard. */
  readonly #nonces: Map<string, number> = new Map();
  readonly #halted: Map<GroupId, Contradiction> = new Map();
  /** Rises with each of these. Such a replica may have lost payloads, and no leader sends them. */
  restartCount = 0;
  /** A group that this node leads has committed without these failed voters. */
  onWaived: (group: GroupId, voters: readonly number[]) => void = () => undefined;
  onHalted: (group: GroupId, contradiction: Contradiction) => void = () => undefined;
  /** Notes outside of the log how far the log is. Null on a node that trusts its log. */
  keepMark: (() => Promise<void>) | null = null;

  /** `forEach` changes all open replicas, and gives them a turn if they need one. */
  constructor(forEach: (act: (raft: Raft) => void) => void) {
    this.#forEach = forEach;
  }

  /** These groups have stopped, because their logs contradict each other. */
  get halted(): ReadonlyMap<GroupId, Contradiction> {
    return this.#halted;
  }

  /** By the number of the replica, which must be the same in all groups. */
  setFailed(replicas: ReadonlySet<number>): void {
    this.#failed = replicas;
    this.#forEach((raft) => raft.setFailed(replicas));
  }

  /** The log may have lost its last writes. Call it before the first message from another node. */
  doubt(): void {
    if (this.#start !== "sure") return;
    this.#start = "unsure";
    this.#forEach((raft) => raft.doubtLog());
  }

  /** A node of a release without unsure replicas could never make these sure. */
  trust(): void {
    if (this.#start === "trusted") return;
    this.#start = "trusted";
    this.#forEach((raft) => raft.trustLog());
  }

  opened({ group, raft }: Member): void {
    this.#halted.delete(group);
    raft.setFailed(this.#failed);
    if (this.#start === "unsure") raft.doubtLog();
    if (this.#start === "trusted") raft.trustLog();
  }

  /** The replica has taken the message. */
  heard({ group, raft }: Member, message: Message): void {
    if ("nonce" in message && this.#nonces.get(`${group}/${message.from}`) !== message.nonce) {
      this.#nonces.set(`${group}/${message.from}`, message.nonce);
      this.restartCount++;
    }
    if (!raft.isHalted || this.#halted.has(group)) return;
    const contradiction = raft.status().contradiction as Contradiction;
    this.#halted.set(group, contradiction);
    this.onHalted(group, contradiction);
  }

  /**
   * An unsure voter waits for all others, but not if it has forgotten that there are any. So the
   * entry that gives them votes counts as durable only with a mark.
   */
  needsMark(self: number, entries: readonly Entry[]): boolean {
    if (this.keepMark === null) return false;
    return entries.some(({ kind, data }) => kind === entryKinds.configuration && isSharingVote(decodeConfiguration(data), self));
  }

  began({ group }: Member, { waived }: Ready): void {
    if (waived) this.onWaived(group, waived);
  }
}
