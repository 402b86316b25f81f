/**
 * Finds what a call has waited for. Each event of a simulation is scheduled by one earlier event.
 * So a chain leads back from the event that ends a call, and it has what came last at each step:
 * the critical path. Waits that ran beside a longer one are not in it.
 */
import type { ReceivedFrame, StreamService } from "@cfs/rpc";
import { decodeClientMessage, decodeServerMessage } from "@cfs/session";

import type { SimProcess } from "../engine/sim-process.ts";
import type { SimCluster } from "../mount/sim-cluster.ts";

export type Cause =
  | { readonly kind: "timer"; readonly at: number; readonly delayUs: number }
  | { readonly kind: StreamService; readonly from: number; readonly to: number; readonly types: readonly string[] };

interface Link {
  readonly cause: Cause;
  readonly endUs: number;
  readonly before: Link | null;
}

export class CauseChains {
  /** The frames of sessions by their type, and the other messages by their service. */
  readonly sent: Map<string, number> = new Map();
  #present: Link | null = null;
  /** Of the event that is scheduled next. */
  #next: Cause | null = null;

  constructor({ sim: { queue }, wires, servers }: SimCluster) {
    const schedule = queue.schedule.bind(queue);
    queue.schedule = (delayUs, run) => {
      const link = this.#next === null ? this.#present : { cause: this.#next, endUs: queue.nowUs + delayUs, before: this.#present };
      this.#next = null;
      return schedule(delayUs, () => {
        this.#present = link;
        run();
      });
    };
    wires.onMessage = (from, to, frames, kind) => {
      const types = kind === "Session" ? frames.map((frame) => typeOf(frame, from > servers.list.length)) : [kind];
      for (const type of types) this.sent.set(type, (this.sent.get(type) ?? 0) + 1);
      this.#next = { kind, from, to, types };
    };
    for (const { process } of servers.list) this.watchTimers(process);
  }

  watchTimers(process: SimProcess): void {
    const timer = process.timer.bind(process);
    process.timer = (delayUs, run) => {
      this.#next = { kind: "timer", at: process.id, delayUs };
      return timer(delayUs, run);
    };
  }

  /** What has led to the present event, and has ended after `beginUs`. The oldest comes first. */
  since(beginUs: number): Cause[] {
    const causes: Cause[] = [];
    for (let link = this.#present; link !== null && link.endUs > beginUs; link = link.before) causes.push(link.cause);
    return causes.reverse();
  }
}

function typeOf({ head }: ReceivedFrame, isFromMount: boolean): string {
  if (!isFromMount) return decodeServerMessage(head).type;
  const message = decodeClientMessage(head);
  return message.type === "request" ? message.request.kind : message.type;
}
