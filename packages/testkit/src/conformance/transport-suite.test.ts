/** Every transport of @cfs/rpc against the suite. */
import { NetworkTransport, MemoryTransport, TransportChoice } from "@cfs/rpc";
import { silentLogger, systemRandom } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { freePort } from "../cluster/free-port.ts";
import { transportSuite } from "./transport-suite.ts";

const clock: Clock = {
  wallTime: () => ({ sec: Math.floor(Date.now() / 1000), nsec: 0 }),
  monotonicMs: () => performance.now(),
  after(delayMs, callback) {
    const timer = setTimeout(callback, delayMs).unref();
    return () => clearTimeout(timer);
  },
};

for (const isLocalPreferred of [true, false]) {
  transportSuite(isLocalPreferred ? "local stream" : "http2", {
    factory: async (pool) => ({
      transport: new NetworkTransport({ clock, pool }, { isLocalPreferred }),
      address: { host: "127.0.0.1", port: 0 },
      deadAddress: { host: "127.0.0.1", port: await freePort() },
    }),
  });
}

for (const provider of ["shm", "tcp"] as const) {
  transportSuite(`fabric ${provider}`, {
    async factory(pool) {
      const choice = await TransportChoice.open({ clock, logger: silentLogger, random: systemRandom() }, { transport: "fabric", provider });
      return {
        transport: new NetworkTransport({ clock, pool, choice }),
        address: { host: "127.0.0.1", port: 0 },
        deadAddress: { host: "127.0.0.1", port: await freePort() },
        fastBytes: () => choice.reports[0]?.fabricBytes ?? 0,
      };
    },
  });
}

transportSuite("memory", {
  factory: async (pool) => ({
    transport: new MemoryTransport({ pool }),
    address: { host: "node-1", port: 9400 },
    deadAddress: { host: "node-2", port: 9400 },
  }),
});
