/**
 * Runs the process that reads and writes files for browsers. The first transfer starts it, and it
 * ends when it has had no work for a while.
 */
import { callOn, CfsError, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { Child } from "@cfs/core/child";
import type { ChildProgram } from "@cfs/core/child";
import type { Entrance } from "../files/restorer-protocol.ts";
import { protocolVersion } from "./courier-protocol.ts";
import type { BrowserEnd, CourierCalls, HostCalls, Order } from "./courier-protocol.ts";

const idleMs = 30_000;
/** Without a goodbye, other clients would wait for its leases. */
const goodbyeMs = 2_000;

const program: ChildProgram = {
  url: new URL("./courier-main.ts", import.meta.url),
  argument: String(protocolVersion),
  heapFlags: ["--max-old-space-size=512"],
  passedVariables: /^GLIBC_TUNABLES$/,
  errorOf: ({ why }) =>
    new CfsError("INTERRUPTED", `the process of this transfer has ended: ${why.split("\n")[0]}`, {
      details: { next: "look at the directory, and repeat the transfer if it is not complete" },
    }),
};

export class Courier {
  /** Null while the server takes no clients. */
  entrance: (() => Entrance) | null = null;
  readonly #clock: Clock;
  readonly #ends = new Map<number, BrowserEnd>();
  #child: Child<CourierCalls> | null = null;
  #lastId = 0;
  #cancelEnd: () => void = () => undefined;
  #ending: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async move(order: Order, end: BrowserEnd): Promise<void> {
    if (this.entrance === null) throw new CfsError("AGAIN", "this server starts or stops", { details: { next: "try again" } });
    const id = ++this.#lastId;
    this.#cancelEnd();
    this.#ends.set(id, end);
    try {
      await (this.#child ??= this.#start(this.entrance)).calls.move(id, order);
    } finally {
      this.#ends.delete(id);
      if (this.#ends.size === 0 && this.#child !== null) this.#cancelEnd = this.#clock.after(idleMs, () => this.#end("it has no work"));
    }
  }

  #start(entrance: () => Entrance): Child<CourierCalls> {
    const endOf = (id: number): BrowserEnd => {
      const end = this.#ends.get(id);
      if (end === undefined) throw new CfsError("INTERRUPTED", "the transfer has ended");
      return end;
    };
    const host: HostCalls = {
      entrance: async () => entrance(),
      take: (id) => endOf(id).take(),
      begin: (id, sizeBytes) => endOf(id).begin(sizeBytes),
      write: (id, bytes) => endOf(id).write(bytes),
    };
    const child = new Child<CourierCalls>({ clock: this.#clock, answer: (name, args) => callOn(host, name, args) }, program);
    const forget = (): void => void (this.#child === child && (this.#child = null));
    child.ended.then(forget, forget);
    return child;
  }

  #end(why: string): void {
    const child = this.#child;
    this.#child = null;
    if (child === null) return;
    const goodbye = waitAtMost(this.#clock, goodbyeMs, Promise.allSettled([child.calls.close()])).then(() => child.kill(why));
    this.#ending = Promise.all([this.#ending, goodbye, child.ended]).then(() => undefined);
  }

  async close(): Promise<void> {
    this.entrance = null;
    this.#cancelEnd();
    this.#end("its server stops");
    await this.#ending;
  }
}
