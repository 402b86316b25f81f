/** Gives each item of a peer to the part of its replica that it is for. */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { HeartbeatMessage, Message } from "raft-ts";
import type { EntryTraces } from "./entry-traces.ts";
import type { GroupReplica } from "./group-replica.ts";
import type { PeerRanks } from "./payload-replicas.ts";
import type { PeerId, PeerItem } from "./peers.ts";
import type { Standings } from "./standings.ts";
import type { Turns } from "./turns.ts";

export interface InboxParts<Result> {
  readonly logger: Logger;
  readonly traces: EntryTraces;
  readonly turns: Turns<Result>;
  readonly ranks: PeerRanks;
  readonly standings: Standings;
  readonly wake: (replica: GroupReplica<Result>, isHeartbeat?: boolean) => void;
}

export class Inbox<Result> {
  readonly #parts: InboxParts<Result>;

  constructor(parts: InboxParts<Result>) {
    this.#parts = parts;
  }

  /** What cannot be understood is lost, and nothing with it. */
  take(replica: GroupReplica<Result>, from: PeerId, item: PeerItem): void {
    try {
      this.#take(replica, from, item);
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "CORRUPT") throw reason;
      this.#parts.logger.warn("a message of a peer was dropped", { group: item.group, from, reason: reason.message });
      this.#parts.wake(replica);
    }
  }

  #take(replica: GroupReplica<Result>, from: PeerId, item: PeerItem): void {
    const { desk, raft } = replica;
    switch (item.type) {
      case "raft": {
        const { message } = item;
        if (message.to !== replica.self) return;
        replica.catchUp.incoming(item);
        if (message.type === "append") raft.step(desk.admit(message, item.gate));
        else raft.step(this.#isLastWords(from, message) ? { ...message, quiesce: false } : message);
        this.#parts.standings.heard(replica, message);
        if (message.type === "appendReply" && item.held > 0 && this.#isFromOwnTerm(replica, message.term))
          desk.heldBy(message.from, item.held);
        // A group with waiters is awake, and an answer that changes nothing needs no turn.
        if (message.type === "appendReply" && raft.isLeader && !replica.waiters.isEmpty && !raft.hasReady) return;
        return this.#parts.wake(replica, message.type === "heartbeat" || message.type === "heartbeatReply");
      }
      case "payloads":
        desk.receive(item.payloads);
        break;
      case "held":
        if (this.#isFromOwnTerm(replica, item.term)) desk.heldBy(item.replica, item.index);
        break;
      case "state":
        return replica.deferred?.take(item);
      case "trace":
        return item.index > raft.status().lastIndex ? this.#parts.traces.announced(item) : undefined;
      case "want":
        this.#parts.turns.runAside(this.#parts.turns.sendPayloads(replica, from, item.entries));
        return;
    }
    this.#parts.wake(replica);
  }

  /** A leader went quiet before its node was lost. Nothing would wake who falls asleep by that. */
  #isLastWords(from: PeerId, message: Message): message is HeartbeatMessage {
    return message.type === "heartbeat" && message.quiesce && !this.#parts.ranks.isUp(from);
  }

  #isFromOwnTerm(replica: GroupReplica<Result>, term: number): boolean {
    return replica.role === "leader" && replica.term === term;
  }
}
