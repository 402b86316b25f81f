/** A real server on a machine without io_uring, whose drive commands are given twice. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { UnaryClient } from "@cfs/rpc";
import { RingIo } from "@cfs/storage";
import { expect, onTestFinished, test, vi } from "vitest";
import { startServer } from "./main.ts";

const patiently = { timeoutMs: 30_000 };

test("on threads, drives are added and replaced by repeated commands, and stay over a restart", { timeout: 90_000 }, async () => {
  const home = mkdtempSync(join(tmpdir(), "cfs-threads-"));
  onTestFinished(() => rmSync(home, { recursive: true, force: true }));
  const open = RingIo.open.bind(RingIo);
  const refusal = vi.spyOn(RingIo, "open").mockImplementation((options) => open({ ...options, engine: "threads" }));
  onTestFinished(() => refusal.mockRestore());
  const [first, old, fresh] = [join(home, "first"), join(home, "old"), join(home, "fresh")];
  for (const path of [first, old, fresh]) mkdirSync(path);
  const plain = { http: null, degraded: false, shardCount: 1, isScattered: false, labels: [], join: null, authoritySecret: null };
  const options = { ...plain, data: [first], listen: { host: "127.0.0.1", port: 0 }, isInit: false, home, advertise: [] };
  const withServer = async (work: (client: UnaryClient) => Promise<void>): Promise<void> => {
    await using stack = new AsyncDisposableStack();
    const server = await startServer({ ...options, logLevel: "error" }, { writeLog: () => undefined });
    stack.defer(() => server.close());
    await work(stack.use(await UnaryClient.open({ clock: systemClock() }, server.address, patiently)));
  };
  const pathsOf = async (client: UnaryClient): Promise<string[]> =>
    (await client.call(adminService.driveList, {}, patiently)).drives.map(({ path }) => path);

  await withServer(async (client) => {
    const add = async (path: string) => (await client.call(adminService.driveAdd, { node: 0, path }, patiently)).drive?.driveId;
    expect(await add(old)).toBe(await add(old));
    // As after a replacement that stopped when it had added its drive.
    const driveId = await add(fresh);
    const replace = () => client.call(adminService.driveReplace, { oldDriveId: old, newPath: fresh }, patiently);
    expect(await Promise.all([replace(), replace()])).toMatchObject([{ drive: { driveId } }, { drive: { driveId } }]);
    await expect.poll(() => pathsOf(client), { timeout: 30_000 }).toEqual([first, fresh]);
  });
  await withServer(async (client) => {
    expect(await pathsOf(client)).toEqual([first, fresh]);
    const io = { kind: "threads", description: expect.stringContaining("direct reads on the event loop") as string };
    expect(await client.call(adminService.status, {}, patiently)).toMatchObject({ details: { io } });
  });
});
