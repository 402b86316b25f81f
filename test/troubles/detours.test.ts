/**
 * Needs root, /dev/fuse and network namespaces. A mount does not reach one server of a healthy
 * cluster. It goes on through another server, says so, and returns to the direct way.
 */
import { join } from "node:path";
import type { ClientListReply, StatusReply } from "@cfs/api";
import type { MountStatus } from "@cfs/mount";
import { expect, test } from "vitest";
import { isLong } from "../settings.ts";
import { Load, report } from "./load.ts";
import type { Server } from "./server.ts";
import { isSkipped, testTimeoutMs, withSite } from "./site.ts";
import type { Mount, Site } from "./site.ts";

async function statusOf(mount: Mount): Promise<MountStatus> {
  const { mounts } = JSON.parse(await mount.cfs("status", "--json")) as { mounts: { mountpoint: string; status: MountStatus }[] };
  return mounts.find(({ mountpoint }) => mountpoint === mount.path)?.status as MountStatus;
}

/** Resolves when the mount uses a relay. Programs may go on before, if they need other shards. */
async function cutOff(site: Site, mount: Mount, server: Server, how: "drop" | "reject" = "drop"): Promise<void> {
  const { network } = site;
  if (how === "reject") await network.reject(mount.host, server.host);
  else await Promise.all([network.drop([mount.host], [server.host]), network.drop([server.host], [mount.host])]);
  await site.until("the mount uses a relay", () => mount.logged("a server answers only through another one", server) > 0);
  await site.until("the mount is connected", async () => (await statusOf(mount)).state === "connected");
}

async function expectReports(site: Site, mount: Mount, server: Server): Promise<void> {
  expect(await mount.cfs("status")).toMatch(new RegExp(`server ${server.address} has not answered directly .* check the routes`));
  const { clients } = await site.admin<ClientListReply>("admin", "client", "list");
  expect(clients.flatMap(({ detours }) => detours.map(({ toNode }) => toNode))).toContain(server.number);
  const { details } = await site.admin<StatusReply>("admin", "status");
  expect(JSON.stringify(details["health"])).toContain(`mounts on ${mount.host.address} reach server ${server.number} `);
}

/** The mount knows only the address that it cannot reach. All fragments of a segment must move. */
async function expectNewMountWorks(site: Site, mount: Mount, server: Server): Promise<void> {
  const [source, copy] = [join(site.base, "source"), join(mount.path, "copy")];
  await site.must("dd", "if=/dev/urandom", `of=${source}`, "bs=1M", "count=24");
  await mount.remount([server]);
  await site.until("the mount writes fragments itself", async () => {
    await site.must("dd", `if=${source}`, `of=${copy}`, "bs=1M", "conv=fsync");
    return (await statusOf(mount)).directWriteBytes > 0;
  });
  await site.must("sh", "-c", 'dd if="$0" iflag=direct bs=1M | cmp - "$1"', copy, source);
  expect(await statusOf(mount)).toMatchObject({ detours: [{ server: server.address }] });
  expect((await statusOf(mount)).directReadBytes).toBeGreaterThan(0);
}

async function loseRelay(site: Site, mount: Mount, load: Load): Promise<void> {
  const { detours = [] } = await statusOf(mount);
  const relay = site.servers.find(({ address }) => address === detours[0]?.relay) as Server;
  report("the relay is killed: stall", await load.stallMs(() => relay.end("SIGKILL")));
  await relay.start();
  await site.settled();
}

test.skipIf(isSkipped())("a mount that does not reach one server goes on through another", { timeout: testTimeoutMs }, async () => {
  await withSite(async (site) => {
    await site.growTo(isLong ? 6 : 3);
    const mount = await site.mount();
    const load = new Load(site, mount, isLong ? ["small", "large", "reread"] : ["small"]);
    await load.goesOn();
    const follower = site.followers[0] as Server;
    report("packets to a follower are dropped: stall", await load.stallMs(() => cutOff(site, mount, follower)));
    await expectReports(site, mount, follower);
    await loseRelay(site, mount, load);
    const backMs = await load.stallMs(async () => {
      await site.network.heal();
      await site.until("the mount is back on the direct way", () => mount.logged("a server answers directly again", follower) > 0);
    });
    report("the way back: stall", backMs);
    expect((await statusOf(mount)).detours).toEqual([]);
    const other = site.followers.find((server) => server !== follower) as Server;
    report("a firewall rejects the mount: stall", await load.stallMs(() => cutOff(site, mount, other, "reject")));
    await site.network.heal();
    const coordinator = site.serving;
    report("packets to the coordinator are dropped: stall", await load.stallMs(() => cutOff(site, mount, coordinator)));
    await load.stop();
    await expectNewMountWorks(site, mount, coordinator);
    await load.verify();
  });
});
