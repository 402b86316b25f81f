/** Gateways of one service follow each other, and no stranger gets the lock of their client. */
import { programs } from "@cfs/nfs/testing";
import { afterAll, beforeAll, expect, test } from "vitest";
import { encode, RawClient } from "./raw-client.ts";
import { beginSession, op, openSession, resultOf } from "./raw-session.ts";
import type { RawSession } from "./raw-session.ts";
import { patiently, Site } from "./site.ts";
import type { Service } from "./site.ts";

const site = new Site();
let server: Service;
let gateway: Service;
let stranger: RawClient;
let [locked, other] = ["", ""];

function start(config: object): Promise<Service> {
  const stores = { main: { type: "cluster", server: `127.0.0.1:${server.port}` } };
  return site.gateway({ lease: "10m", stores, shares: [{ name: "shared", metadata: "main", squash: "none" }], ...config });
}

/** The client has the first 100 bytes. The reply of NLM has an empty cookie and the status. */
async function isFree(file: string, offset = 0n): Promise<boolean> {
  const range = ["host", file, "", 1, offset, 1n];
  const status = (await stranger.rpc.call(programs.nlm, 4, 2, encode("", 0, 1, ...range, 0, 1))).u64();
  await stranger.rpc.call(programs.nlm, 4, 4, encode("", ...range));
  return status === 0;
}

async function lock(session: RawSession, isReclaim: boolean): Promise<void> {
  const opened = await resultOf(session, locked, op.open, 0, 3, 0, 0n, "opener", 0, ...(isReclaim ? [1, 0] : [4]));
  await resultOf(session, locked, op.lock, 2, Number(isReclaim), 0n, 100n, 1, 0, { fixed: opened.fixed(16) }, 0, 0n, "locker");
}

async function reclaim(): Promise<void> {
  using client = await RawClient.connect(gateway);
  await expect(lock(await beginSession(client.rpc, "another client"), true)).rejects.toThrow("NO_GRACE");
  const session = await beginSession(client.rpc, "cli\u00e9nt");
  await lock(session, true);
  await session.send([op.reclaimComplete, 0]);
  await expect.poll(() => isFree(locked, 100n), patiently).toBe(true);
  expect(await isFree(locked)).toBe(false);
}

async function expectReserved(): Promise<void> {
  expect([await isFree(locked), await isFree(other)]).toEqual([false, true]);
}

beforeAll(async () => {
  server = await site.server();
  [gateway, stranger] = await Promise.all([start({ state: "first" }), start({ state: "stranger" }).then((one) => RawClient.connect(one))]);
  const top = await stranger.mount("shared");
  [locked, other] = [await stranger.create(top, "locked"), await stranger.create(top, "other")];
});
afterAll(() => site[Symbol.asyncDispose]());

test("a new service adopts the clients in the state directory", async () => {
  using client = await RawClient.connect(gateway);
  await lock(await openSession(client.rpc, "cli\u00e9nt"), false);
  expect(await gateway.stop()).toBe(0);
  const { port } = gateway;
  gateway = await site.start(["gateway", "nfs", "--config", `${site.base}/gateway-${port}.yaml`, "--service", "Office"], port);
  await reclaim();
});

test("after a stop the file stays reserved, also through a restart of the server", async () => {
  expect(await gateway.stop()).toBe(0);
  await expectReserved();
  await server.crash();
  await expectReserved();
  gateway = await start({ state: "second", service: "office" });
  await expectReserved();
  await reclaim();
});

test("a standby replaces a gateway that stands still, and that one ends when it wakes up", async () => {
  const [old, standby] = [gateway, start({ state: "third", service: "office" })];
  process.kill(old.pid, "SIGSTOP");
  gateway = await standby.finally(() => process.kill(old.pid, "SIGCONT"));
  await expectReserved();
  await reclaim();
  await expect.poll(() => old.log, patiently).toContain("another gateway has taken over the service office");
  expect(await isFree(locked)).toBe(false);
});

test("the gateway and the server die together", async () => {
  await Promise.all([gateway.stop("SIGKILL"), server.crash()]);
  await expectReserved();
  gateway = await start({ state: "fourth", service: "office" });
  await expectReserved();
  await reclaim();
});
