/** When a detach ends the session of a node. */
import { adminService } from "@cfs/api";
import { expect, test } from "vitest";
import { NodeSessions } from "./node-sessions.ts";

function bed() {
  const state = {
    nowMs: 1e6,
    evicted: [] as string[],
    client: { clientId: "a", host: "n1", mountpoint: "/state/node/mnt", isConnected: true, isSuspended: false },
  };
  const admin = (method: unknown, { client }: { client: string }) =>
    Promise.resolve(method === adminService.clientList ? { clients: [state.client] } : state.evicted.push(client));
  const clock = { monotonicMs: () => state.nowMs, after: () => () => undefined };
  const sessions = new NodeSessions({ admin, clock } as never, { warn: () => undefined } as never, 100_000);
  const detachAfter = (seconds: number, change: object = {}) => {
    state.nowMs += seconds * 1000;
    Object.assign(state.client, change);
    return sessions.fence("n1").then(() => (state.evicted.length > 0 ? "evicted" : "free"), String);
  };
  return detachAfter;
}

test("a node whose driver restarts keeps its session, also time after time", async () => {
  const detachAfter = bed();
  for (let restart = 0; restart < 3; restart++) {
    expect(await detachAfter(50, { isConnected: false })).toContain("n1 is silent");
    expect(await detachAfter(50)).toContain("n1 is silent");
    expect(await detachAfter(50, { isConnected: true })).toBe("free");
  }
});

test("a lost node is evicted, also if the servers have forgotten its name", async () => {
  const detachAfter = bed();
  expect(await detachAfter(1, { isSuspended: true })).toContain("n1 is silent");
  expect(await detachAfter(50, { host: "" })).toContain("n1 is silent");
  expect(await detachAfter(50)).toBe("evicted");
});

test("an outage of the servers is no silence of the node", async () => {
  const detachAfter = bed();
  await detachAfter(1, { isConnected: false });
  expect(await detachAfter(3_600)).toContain("n1 is silent");
});

test("another mount of the same host holds up no detach", async () => {
  expect(await bed()(1, { mountpoint: "/mnt/cfs", isSuspended: true })).toBe("free");
});
