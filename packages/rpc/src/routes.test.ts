/** When a client takes a relay and when it leaves it, on a network of pretended connections. */
import { setImmediate } from "node:timers/promises";
import { CfsError, formatAddress, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { withDeadline } from "./http2-session.ts";
import type { RelayedConnection } from "./network-transport.ts";
import { Routes } from "./routes.ts";
import { addressOf } from "./transport.ts";
import type { Connection, ConnectOptions } from "./transport.ts";

/** "dead" and "off" hold for relays too. A server that is off drops all packets. */
type Fault = "drops" | "rejects" | "dead" | "off";

class Bed {
  readonly clock: ManualClock = new ManualClock();
  readonly faults: Map<string, Fault> = new Map();
  readonly cuts: string[] = [];
  readonly routes: Routes;
  relayedCount = 0;
  openCount = 0;
  reachCount = 0;
  readonly closers: (() => void)[] = [];

  constructor() {
    this.routes = new Routes({
      clock: this.clock,
      logger: silentLogger,
      random: { next: () => 0 },
      servers: () => ["a:1", "b:1", "c:1"],
      transport: {
        connect: (address, options) => this.#reach(formatAddress(address), options).then(() => this.#connection("direct")),
        connectThrough: (relay, address, options) => this.#through(formatAddress(relay), formatAddress(address), options),
      },
    });
  }

  #reach(server: string, options: ConnectOptions): Promise<void> {
    this.reachCount++;
    const fault = this.faults.get(server);
    return withDeadline(this.clock, options, server, async () => {
      if (fault === "rejects" || fault === "dead") throw new CfsError("UNREACHABLE", server);
      if (fault !== undefined) await new Promise(() => undefined);
    });
  }

  async #through(relay: string, server: string, options: ConnectOptions): Promise<RelayedConnection> {
    this.relayedCount++;
    await this.#reach(relay, options);
    if (this.faults.get(server) === "dead") throw new CfsError("UNREACHABLE", server, { details: { unreached: server } });
    if (this.faults.get(server) === "off") await this.#reach(server, options);
    const { promise: closed, resolve } = Promise.withResolvers<void>();
    this.closers.push(resolve);
    const cut = (): void => {
      this.cuts.push(server);
      resolve();
    };
    return { connection: this.#connection(relay), closed, cut };
  }

  #connection(peer: string): Connection {
    this.openCount++;
    return { peer, close: async () => void this.openCount-- } as Connection;
  }

  async pass(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 100) {
      await setImmediate();
      this.clock.advance(100);
    }
    await setImmediate();
  }

  /** The way or the error, and how long that took on the clock of the test. */
  async connect(server: string): Promise<string> {
    const beginMs = this.clock.monotonicMs();
    const results: string[] = [];
    this.routes.connect(addressOf(server), { timeoutMs: 5_000 }).then(
      ({ peer }) => results.push(peer),
      (reason: unknown) => results.push(CfsError.from(reason).code),
    );
    for (await this.pass(0); results.length === 0;) await this.pass(100);
    return `${results[0]} after ${this.clock.monotonicMs() - beginMs}`;
  }
}

test("a healthy network needs no relay", async () => {
  const bed = new Bed();
  expect(await bed.connect("a:1")).toBe("direct after 0");
  await bed.pass(10_000);
  expect(bed).toMatchObject({ relayedCount: 0, openCount: 1 });
});

test("only the first connection waits when packets are dropped", async () => {
  const bed = new Bed();
  bed.faults.set("a:1", "drops");
  expect(await bed.connect("a:1")).toBe("b:1 after 400");
  expect(await bed.connect("a:1")).toBe("b:1 after 0");
  expect(bed.routes.detours).toEqual([{ server: "a:1", relay: "b:1", seconds: 0 }]);
  expect(bed.openCount).toBe(2);
});

test("a rejected attempt fails at once, and the next one takes a relay", async () => {
  const bed = new Bed();
  bed.faults.set("a:1", "rejects");
  expect(await bed.connect("a:1")).toBe("UNREACHABLE after 0");
  expect(await bed.connect("a:1")).toBe("b:1 after 0");
});

test("a server that is down fails as early as without relays, and one relay is asked", async () => {
  const bed = new Bed();
  bed.faults.set("a:1", "dead");
  for (let count = 0; count < 5; count++) expect(await bed.connect("a:1")).toBe("UNREACHABLE after 0");
  expect(bed.relayedCount).toBe(1);
  bed.faults.set("a:1", "off");
  expect(await bed.connect("a:1")).toBe("TIMED_OUT after 5000");
  expect(bed.routes.detours).toEqual([]);
});

test("a server that comes back during the search gets no relay", async () => {
  const bed = new Bed();
  bed.faults.set("a:1", "dead");
  const first = bed.connect("a:1");
  bed.faults.clear();
  await first;
  expect(await bed.connect("a:1")).toBe("direct after 0");
});

test.each(["off", "dead"] as const)("another relay replaces one that is %s", async (fault) => {
  const bed = new Bed();
  bed.faults.set("a:1", "drops");
  await bed.connect("a:1");
  await bed.pass(2_000);
  bed.faults.set("b:1", fault);
  await bed.connect("a:1");
  await bed.pass(200);
  expect(await bed.connect("a:1")).toBe("c:1 after 0");
});

test("the client returns to the direct way, and waits longer for a link that fails again", async () => {
  const bed = new Bed();
  for (const probesMs of [6_000, 12_000]) {
    bed.faults.set("a:1", "rejects");
    await bed.connect("a:1");
    await bed.connect("a:1");
    await bed.pass(20_000);
    bed.faults.clear();
    await bed.pass(probesMs - 2_000);
    expect(bed.cuts).toEqual([]);
    await bed.pass(2_000);
    expect(bed.cuts.splice(0)).toEqual(["a:1"]);
    expect(bed.routes.detours).toEqual([]);
    expect(await bed.connect("a:1")).toBe("direct after 0");
  }
});

test("a client whose tunnels have closed calls nobody, and still knows the relay", async () => {
  const bed = new Bed();
  bed.faults.set("a:1", "drops");
  await bed.connect("a:1");
  for (const close of bed.closers) close();
  bed.reachCount = 0;
  await bed.pass(10_000);
  expect(bed.reachCount).toBe(0);
  expect(await bed.connect("a:1")).toBe("b:1 after 0");
});

test("close ends a search that waits", async () => {
  const bed = new Bed();
  bed.faults.set("a:1", "rejects").set("b:1", "off").set("c:1", "off");
  await bed.connect("a:1");
  await expect(bed.routes.close()).resolves.toBeUndefined();
});
