/** The process of a change is killed while it has its session with a real server. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { adminService } from "@cfs/api";
import { connectGateway } from "@cfs/client";
import { silentLogger, systemClock } from "@cfs/core";
import type { Address } from "@cfs/core";
import { Child } from "@cfs/core/child";
import { UnaryClient } from "@cfs/rpc";
import { SessionServer } from "@cfs/session/server";
import { expect, onTestFinished, test, vi } from "vitest";
import { startServer } from "../main.ts";

vi.setConfig({ testTimeout: 180_000 });

const patiently = { timeoutMs: 90_000 };
const volume = { verb: "create", tenant: "", name: "db", sizeBytes: 1 << 20, snapshot: "", source: "" } as const;

function newHome(): string {
  const home = mkdtempSync(join(tmpdir(), "cfs-changers-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  onTestFinished(() => void vi.restoreAllMocks());
  mkdirSync(join(home, "drive"), { mode: 0o700 });
  return home;
}

async function withServer(home: string, work: (admin: UnaryClient, address: Address) => Promise<void>): Promise<void> {
  const plain = { http: null, degraded: false, shardCount: 1, isScattered: false, labels: [], join: null, authoritySecret: null };
  const own = { data: [join(home, "drive")], listen: { host: "127.0.0.1", port: 0 }, isInit: false, home, advertise: [] };
  const server = await startServer({ ...plain, ...own, logLevel: "error" }, { writeLog: () => undefined });
  try {
    await using admin = await UnaryClient.open({ clock: systemClock(), security: null }, server.address, patiently);
    await work(admin, server.address);
  } finally {
    await server.close();
  }
}

/** The server runs in this process, so the change cannot end between two looks. */
async function interruptChange(admin: UnaryClient, interrupt: (sessions: SessionServer) => unknown): Promise<void> {
  const accepts = vi.spyOn(SessionServer.prototype, "accept");
  const sessions = (): SessionServer => accepts.mock.contexts[0] as SessionServer;
  const change = admin.call(adminService.volumeChange, volume, patiently);
  while (accepts.mock.calls.length === 0 || sessions().count === 0) await Promise.race([change, setImmediate()]);
  await Promise.all([expect(change).rejects.toMatchObject({ code: "INTERRUPTED" }), interrupt(sessions())]);
}

function killChange(admin: UnaryClient): Promise<void> {
  const calls = vi.spyOn(Child.prototype, "calls", "get");
  return interruptChange(admin, () => (calls.mock.contexts.at(-1) as Child<object>).kill("a test has killed it"));
}

test("a change that loses its session ends", () =>
  withServer(newHome(), async (admin) => {
    await interruptChange(admin, (server) =>
      Promise.all(server.sessions.map(({ clientId }) => server.evict(clientId, "a test has evicted it"))),
    );
    expect((await admin.call(adminService.clientList, {}, patiently)).clients).toEqual([]);
  }));

test("the session of a killed change ends with it, and the change can be repeated", () =>
  withServer(newHome(), async (admin) => {
    await killChange(admin);
    expect((await admin.call(adminService.clientList, {}, patiently)).clients).toEqual([]);
    await admin.call(adminService.volumeChange, volume, patiently);
  }));

test("a session that its server could not end gives the next coordinator no note and no event", async () => {
  const home = newHome();
  const evict = vi.spyOn(SessionServer.prototype, "evict").mockResolvedValue();
  await withServer(home, killChange);
  evict.mockRestore();
  await withServer(home, async (admin, server) => {
    await using stack = new AsyncDisposableStack();
    stack.adopt(await connectGateway(silentLogger, { server, home, name: "/mnt", nodeSecurity: () => null }), (mount) => mount.close());
    const left = async (): Promise<string> =>
      (await admin.call(adminService.clientList, {}, patiently)).clients.find(({ isSuspended }) => isSuspended)?.clientId ?? "";
    await expect.poll(left, { timeout: patiently.timeoutMs }).not.toBe("");
    expect(JSON.stringify(await admin.call(adminService.health, {}, patiently))).not.toContain("mount-silent");
    await admin.call(adminService.clientEvict, { client: await left() }, patiently);
    expect(JSON.stringify(await admin.call(adminService.events, {} as never, patiently))).not.toContain("mount-evicted");
  });
});
