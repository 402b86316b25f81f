/** A real server tells its placement how large its state is, so a rebuild leaves space for it. */
import { mkdir, mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { adminService, enrol } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { OwnReport } from "@cfs/drives";
import { DriveTable } from "@cfs/engine";
import { clusterSecurity, UnaryClient } from "@cfs/rpc";
import { parseToken } from "@cfs/trust";
import { expect, test, vi } from "vitest";
import { startServer } from "./main.ts";

test("the fastest drives keep space for the measured state, and the others none", { timeout: 120_000 }, async () => {
  await using stack = new AsyncDisposableStack();
  const { path: home } = stack.use(await mkdtempDisposable(join(tmpdir(), "cfs-state-size-")));
  const data = ["ssd", "hdd"].map((name) => join(home, name));
  for (const path of data) await mkdir(path, { mode: 0o700 });
  using measures = vi.spyOn(DriveTable.prototype, "measure");
  using sizes = vi.spyOn(OwnReport.prototype, "stateCopyBytes");
  const plain = { http: null, degraded: false, shardCount: 1, isScattered: false, labels: [], join: null, authoritySecret: null };
  const options = { ...plain, data, listen: { host: "127.0.0.1", port: 0 }, logLevel: "error" as const, isInit: true, home, advertise: [] };
  const server = await startServer(options, { writeLog: () => undefined });
  stack.defer(() => server.close());
  const [clock, patiently] = [systemClock(), { timeoutMs: 60_000 }];
  const node = await enrol({ clock }, server.address, parseToken(server.tokens?.nodeToken ?? ""), { name: "test", id: null }, patiently);
  const security = clusterSecurity(clock, node.clusterId, node);
  const client = stack.use(await UnaryClient.open({ clock, security }, server.address, patiently));
  const setClass = (driveClass: string) => client.call(adminService.driveSet, { drives: [join(home, driveClass)], driveClass }, patiently);
  await setClass("hdd");
  await setClass("ssd");
  const table = measures.mock.contexts[0] as DriveTable;
  const index = table.records.findIndex(({ driveClass }) => driveClass === "ssd");
  await expect.poll(() => table.measure().then(() => table.segments.rooms.stateBytes.get(index))).toBeGreaterThan(0);
  expect([...table.segments.rooms.stateBytes]).toEqual([[index, sizes.mock.results.at(-1)?.value]]);
});
