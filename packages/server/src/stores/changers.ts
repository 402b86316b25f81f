/**
 * Runs each change of a volume or a bucket in a process of its own
 * (docs/adr/0127-lists-and-stores.md). A change outlasts epochs, but not its server.
 *
 * Invariant: tenants cannot take all places, also if they hold the locks of their volumes for ever.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { Child } from "@cfs/core/child";
import type { ChildProgram } from "@cfs/core/child";
import type { Entrance } from "../files/restorer-protocol.ts";
import { protocolVersion } from "./changer-protocol.ts";
import type { ChangerCalls, Order } from "./changer-protocol.ts";

const runningMax = 4;
const ofAllTenantsMax = 3;
const limitMs = 600_000;

const changer: ChildProgram = {
  url: new URL("./changer-main.ts", import.meta.url),
  argument: String(protocolVersion),
  heapFlags: ["--max-old-space-size=512"],
  passedVariables: /^GLIBC_TUNABLES$/,
  errorOf: ({ why }) =>
    new CfsError("INTERRUPTED", `the process of this change has ended: ${why.split("\n")[0]}`, {
      details: { next: "look at the list, and repeat the change if it is not complete" },
    }),
};

export class Changers {
  readonly #clock: Clock;
  readonly #entrance: () => Entrance;
  /** With the tenant whose administrator has asked. */
  readonly #running = new Map<Child<ChangerCalls>, string | null>();
  #isClosed = false;

  constructor(clock: Clock, entrance: () => Entrance) {
    this.#clock = clock;
    this.#entrance = entrance;
  }

  async run(order: Order, tenantId: string | null): Promise<void> {
    if (this.#isClosed) throw new CfsError("AGAIN", "this server stops", { details: { next: "try again" } });
    const tenants = [...this.#running.values()].filter((id) => id !== null);
    if (this.#running.size >= runningMax || (tenantId !== null && (tenants.includes(tenantId) || tenants.length >= ofAllTenantsMax)))
      throw new CfsError("BUSY", "other changes of volumes or buckets still run", { details: { next: "wait for them, and try again" } });
    const child = new Child<ChangerCalls>({ clock: this.#clock, answer: async () => this.#entrance() }, changer);
    this.#running.set(child, tenantId);
    const cancel = this.#clock.after(limitMs, () => child.kill("it has taken 10 minutes"));
    try {
      await child.calls.run(order);
    } finally {
      cancel();
      child.kill("its work is over");
      await child.ended;
      this.#running.delete(child);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const child of this.#running.keys()) child.kill("its server stops");
    await Promise.all([...this.#running.keys()].map(({ ended }) => ended));
  }
}
