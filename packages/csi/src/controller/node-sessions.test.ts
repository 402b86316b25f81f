/** Which nodes the controller knows, and when a detach ends the session of one. */
import { adminService } from "@cfs/api";
import { expect, test } from "vitest";
import { statusOf } from "../status.ts";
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
  const detachAfter = (seconds: number, change: object = {}, writers: string[] = []) => {
    state.nowMs += seconds * 1000;
    Object.assign(state.client, change);
    return sessions.fence("n1", writers).then(() => (state.evicted.length > 0 ? "evicted" : "free"), String);
  };
  const attach = (nodeId: string, change: object = {}) => {
    Object.assign(state.client, change);
    return sessions.mustKnow(nodeId).then(
      () => "known",
      (reason: unknown) => statusOf(reason).name,
    );
  };
  return { detachAfter, attach };
}

test("a node whose driver restarts keeps its session, also time after time", async () => {
  const { detachAfter } = bed();
  for (let restart = 0; restart < 3; restart++) {
    expect(await detachAfter(50, { isConnected: false })).toContain("n1 is silent");
    expect(await detachAfter(50)).toContain("n1 is silent");
    expect(await detachAfter(50, { isConnected: true })).toBe("free");
  }
});

test("a lost node is evicted, also if the servers have forgotten its name", async () => {
  const { detachAfter } = bed();
  expect(await detachAfter(1, { isSuspended: true })).toContain("n1 is silent");
  expect(await detachAfter(50, { host: "" })).toContain("n1 is silent");
  expect(await detachAfter(50)).toBe("evicted");
});

test("an outage of the servers is no silence of the node", async () => {
  const { detachAfter } = bed();
  await detachAfter(1, { isConnected: false });
  expect(await detachAfter(3_600)).toContain("n1 is silent");
});

test("another mount of the same host holds up no detach", async () => {
  expect(await bed().detachAfter(1, { mountpoint: "/mnt/cfs", isSuspended: true })).toBe("free");
});

test("the machine of a tenant cannot pass for a node", async () => {
  const { detachAfter, attach } = bed();
  expect([await detachAfter(1, { tenantId: "t", isSuspended: true }), await attach("n1")]).toEqual(["free", "NOT_FOUND"]);
});

test("a node is known by the session of its driver, also while that is silent or has lost its name", async () => {
  const { attach } = bed();
  expect([await attach("n1"), await attach("n2"), await attach("n1", { isConnected: false })]).toEqual(["known", "NOT_FOUND", "known"]);
  expect([await attach("n1", { host: "", mountpoint: "" }), await attach("n2")]).toEqual(["known", "NOT_FOUND"]);
  expect([await attach("n1", { host: "n1", mountpoint: "/mnt" }), await attach("n1", { host: "" })]).toEqual(["NOT_FOUND", "NOT_FOUND"]);
});

test("no node is called unknown while a session has never shown its name", async () => {
  const { attach } = bed();
  expect([await attach("n1", { host: "" }), await attach("n1", { host: "n1" })]).toEqual(["UNAVAILABLE", "known"]);
});

test("the writer of a volume holds up a detach while it answers, and is evicted also without a name", async () => {
  expect(await bed().detachAfter(1, {}, ["a"])).toContain("n1 still has the volume");
  expect(await bed().detachAfter(1, {}, ["ended"])).toBe("free");
  expect(await bed().detachAfter(1, { tenantId: "t" }, ["a"])).toBe("free");
  const { detachAfter } = bed();
  for (const seconds of [1, 50]) expect(await detachAfter(seconds, { host: "", isConnected: false }, ["a"])).toContain("is silent");
  expect(await detachAfter(50, {}, ["a"])).toBe("evicted");
});
