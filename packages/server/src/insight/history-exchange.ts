/**
 * Joins the history of this node with those of the keepers: up to five nodes, the voters first.
 * A node does so when it has recorded something, and when somebody reads. So an idle cluster sends
 * one message to each keeper for each sample of the space, and nothing else.
 *
 * Invariant: one exchange with each node is under way at most.
 */
import type { HistoryReply, HistoryRequest, SpaceSample } from "@cfs/api";
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { isEvent } from "./history-format.ts";
import type { HistoryRecord } from "./history-format.ts";
import type { History } from "./history.ts";

export interface HistoryExchangeParts {
  readonly history: History;
  /** The other keepers that answer. */
  readonly keepers: () => readonly number[];
  readonly call: (node: number, request: HistoryRequest) => Promise<HistoryReply>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Peer {
  /** Positions in the history of this node, and in that of the other one. */
  sent: string;
  received: string;
  isDue: boolean;
  running: Promise<void> | null;
}

/** As in maintenance.proto. */
const pageRecords = 500;
const waitMs = 1_000;

function listsOf(records: readonly HistoryRecord[]): Pick<HistoryRequest, "events" | "samples"> {
  return {
    events: records.filter((record) => isEvent(record)),
    samples: records.filter((record): record is SpaceSample => !isEvent(record)),
  };
}

const runOf = (position: string): string => position.slice(0, position.indexOf(":"));

export class HistoryExchange {
  readonly #parts: HistoryExchangeParts;
  readonly #peers = new Map<number, Peer>();

  constructor(parts: HistoryExchangeParts) {
    this.#parts = parts;
  }

  answer(request: HistoryRequest): HistoryReply {
    const { history } = this.#parts;
    history.add([...request.events, ...request.samples]);
    const { records, position, isLast } = history.page(request.position, pageRecords);
    return { ...listsOf(records), position, isLast };
  }

  start(): void {
    for (const node of this.#parts.keepers()) {
      const peer = this.#peers.get(node) ?? { sent: "", received: "", isDue: true, running: null };
      this.#peers.set(node, peer);
      peer.isDue = true;
      peer.running ??= this.#exchange(node, peer).finally(() => (peer.running = null));
    }
  }

  /** Resolves when all keepers have answered, or have had their time. */
  join(): Promise<void> {
    this.start();
    return waitAtMost(
      this.#parts.clock,
      waitMs,
      Promise.all(this.#parts.keepers().flatMap((node) => this.#peers.get(node)?.running ?? [])),
    );
  }

  async #exchange(node: number, peer: Peer): Promise<void> {
    const { history, call, logger } = this.#parts;
    try {
      while (peer.isDue) {
        peer.isDue = false;
        const own = history.page(peer.sent, pageRecords);
        const reply = await call(node, { ...listsOf(own.records), position: peer.received });
        history.add([...reply.events, ...reply.samples]);
        // A node that has started again may have lost what it was sent.
        const isNewRun = peer.received !== "" && runOf(peer.received) !== runOf(reply.position);
        [peer.sent, peer.received] = [isNewRun ? "" : own.position, reply.position];
        peer.isDue ||= isNewRun || !own.isLast || !reply.isLast;
      }
    } catch (reason) {
      logger.debug("the history was not exchanged with a node", { node, reason: CfsError.from(reason).message });
    }
  }
}
