/**
 * What a page of one large directory costs a real server, which runs in this process. It starts
 * again after the files are made, so its caches are empty.
 *
 *     node --conditions=cfs-source --expose-gc --max-semi-space-size=8 \
 *       test/dashboard/large-directory.bench.ts [NAMES]
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { connectGateway } from "@cfs/client";
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { Address, Name } from "@cfs/core";
import { firstPage } from "@cfs/core/paging";
import type { PageQuery } from "@cfs/core/paging";
import { UnaryClient } from "@cfs/rpc";
import { startServer } from "@cfs/server";

const nameCount = Number(process.argv[2] ?? 1_000_000);
const patiently = { timeoutMs: 120_000 };
const msOf = ({ user, system }: NodeJS.CpuUsage): number => (user + system) / 1000;

async function fill(server: Address, home: string): Promise<void> {
  const connected = await connectGateway(silentLogger, { server, home, name: "bench", nodeSecurity: () => null });
  const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
  for (let at = 0; at < nameCount; at++) {
    const made = await connected.vfs.makeNode(rootInode, `photo-${at}.jpg` as Name, node, { uid: 0, gid: 0, pid: 0, groups: null });
    connected.vfs.forget(made.attributes.ino, 1);
    if (at % 2_000 === 0) await connected.vfs.whenDurable();
  }
  await connected.close();
}

function heapMiB(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

/** Returns the cursor of the next page. */
async function measure(client: UnaryClient, what: string, fields: Partial<PageQuery>): Promise<string> {
  const request = { path: "/", snapshot: "", after: 0, limit: 0, page: { ...firstPage, ...fields } };
  const [beforeMiB, began] = [heapMiB(), process.cpuUsage()];
  let [lastMs, turnMsMax] = [msOf(process.threadCpuUsage()), 0];
  // The CPU time between two timers does not depend on what else the machine does.
  using _turns = setInterval(() => {
    const nowMs = msOf(process.threadCpuUsage());
    [lastMs, turnMsMax] = [nowMs, Math.max(turnMsMax, nowMs - lastMs)];
  }, 1);
  for (;;) {
    const { entries, page } = await client.call(adminService.browseDirectory, request, patiently);
    if (!page || page.readCount !== undefined) continue;
    const costs = `CPU ${msOf(process.cpuUsage(began)).toFixed(0)} ms, longest turn ${turnMsMax.toFixed(0)} ms`;
    console.log(
      `${what}: ${costs}, growth of the heap ${(heapMiB() - beforeMiB).toFixed(1)} MiB; ${entries[0]?.name} of ${page.matchCount}`,
    );
    return page.next;
  }
}

async function withServer(home: string, work: (address: Address) => Promise<void>): Promise<void> {
  const plain = { http: null, degraded: false, shardCount: 1, isScattered: false, labels: [], join: null, authoritySecret: null };
  const own = { data: [join(home, "drive")], listen: { host: "127.0.0.1", port: 0 }, isInit: false, home, advertise: [] };
  const server = await startServer({ ...plain, ...own, logLevel: "error" }, { writeLog: () => undefined });
  try {
    await work(server.address);
  } finally {
    await server.close();
  }
}

using stack = new DisposableStack();
const base = stack.adopt(mkdtempSync(join(tmpdir(), "cfs-names-")), (path) => rmSync(path, { recursive: true }));
// The timers of a Clock hold no process.
stack.use(setInterval(() => undefined, 60_000));
mkdirSync(join(base, "drive"), { mode: 0o700 });
await withServer(base, (address) => fill(address, base));
await withServer(base, async (address) => {
  await using client = await UnaryClient.open({ clock: systemClock(), security: null }, address, patiently);
  await measure(client, "next page", { after: await measure(client, "first page", {}) });
  await measure(client, "search", { search: "777" });
  await measure(client, "newest first", { order: "-modified" });
});
