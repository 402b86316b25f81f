/**
 * Runs each change of a volume or a bucket in a process of its own
 * (docs/adr/0127-lists-and-stores.md). A change outlasts epochs, but not its server.
 *
 * Invariant: tenants cannot take all places, also if they hold the locks of their volumes for ever.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { ClientId, Clock, Random } from "@cfs/core";
import { Child } from "@cfs/core/child";
import type { ChildProgram } from "@cfs/core/child";
import { newChildSession } from "@cfs/session/server";
import type { Entrance } from "../files/restorer-protocol.ts";
import { protocolVersion } from "./changer-protocol.ts";
import type { ChangerCalls, Order } from "./changer-protocol.ts";

export interface ChangersParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly entrance: () => Entrance;
  /** It does nothing unless this server coordinates. */
  readonly endSession: (session: ClientId) => Promise<void>;
}

interface Run {
  /** Whose administrator has asked. */
  readonly tenantId: string | null;
  /** The process has ended, and then its session. */
  readonly ended: Promise<void>;
}

const runningMax = 4;
const ofAllTenantsMax = 3;
const limitMs = 600_000;
/** Without a majority a session cannot end. The next coordinator does that. */
const sessionEndWaitMs = 1_000;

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
  readonly #parts: ChangersParts;
  readonly #running = new Map<Child<ChangerCalls>, Run>();
  #isClosed = false;

  constructor(parts: ChangersParts) {
    this.#parts = parts;
  }

  async run(order: Order, tenantId: string | null): Promise<void> {
    if (this.#isClosed) throw new CfsError("AGAIN", "this server stops", { details: { next: "try again" } });
    const tenants = [...this.#running.values()].flatMap((run) => run.tenantId ?? []);
    if (this.#running.size >= runningMax || (tenantId !== null && (tenants.includes(tenantId) || tenants.length >= ofAllTenantsMax)))
      throw new CfsError("BUSY", "other changes of volumes or buckets still run", { details: { next: "wait for them, and try again" } });
    const { clock, random, entrance, endSession } = this.#parts;
    const session = newChildSession(random);
    const child = new Child<ChangerCalls>({ clock, answer: async () => entrance() }, changer);
    // Others would wait for its leases and locks. They may have them only when the process is gone.
    const ended = child.ended.then(() => waitAtMost(clock, sessionEndWaitMs, endSession(session)));
    this.#running.set(child, { tenantId, ended });
    const cancel = clock.after(limitMs, () => child.kill("it has taken 10 minutes"));
    try {
      await child.calls.run(order, session);
    } finally {
      cancel();
      child.kill("its work is over");
      await ended.finally(() => this.#running.delete(child));
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const child of this.#running.keys()) child.kill("its server stops");
    await Promise.all([...this.#running.values()].map(({ ended }) => ended));
  }
}
