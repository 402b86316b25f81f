import { MetricSet } from "@cfs/metrics";
import { expect, test } from "vitest";
import type { GatewayReport } from "./gateway-control.ts";
import { addGatewayMetrics } from "./gateway-metrics.ts";

test("the samples keep their names, labels and values, and a label stays text", async () => {
  const calls = [{ program: "nfs3", procedure: "READ", status: 'a"\n', count: 2, seconds: 0.5 }];
  const numbers = { evictedConnections: 0, graceSeconds: 0, bufferBytes: 5, undurableBytes: 6, conflictCount: 7 };
  const set = new MetricSet();
  addGatewayMetrics(set, () => ({ calls, clients: [{ connections: 3, locks: 4 }], detours: [], ...numbers }) as unknown as GatewayReport);
  const text = await set.text();
  const labels = String.raw`{program="nfs3",procedure="READ",status="a\"\\n"}`;
  expect(text.match(/(?<=^cfs_nfs_).*/gm)).toEqual([
    `calls_total${labels} 2`,
    `call_seconds_total${labels} 0.5`,
    "evicted_connections_total 0",
    "connections 3",
    "locks 4",
    "grace_seconds 0",
    "buffer_bytes 5",
    "undurable_bytes 6",
    "conflicts_total 7",
    "detours 0",
  ]);
});
