/**
 * Needs root, /dev/fuse and network namespaces. The port of one server drops large packets, as with
 * a wrong MTU. Programs go on without it, and the status names the cause.
 */
import { expect, test } from "vitest";
import { SiteFollower } from "../advice/site-follower.ts";
import { Load, report } from "./load.ts";
import type { Server } from "./server.ts";
import { isSkipped, testTimeoutMs, withSite } from "./site.ts";

test.skipIf(isSkipped())("a server that loses large packets counts as down", { timeout: testTimeoutMs }, async () => {
  await withSite(async (site) => {
    await site.growTo(3);
    const mount = await site.mount(["root", "admin"]);
    const load = new Load(site, mount, ["small"]);
    await load.goesOn();
    for (const role of ["follower", "coordinator"]) {
      const victim = role === "coordinator" ? site.serving : (site.followers[0] as Server);
      const witness = site.servers.find((server) => server !== victim) as Server;
      const status = (): Promise<string> => mount.cfs("admin", "status", "--server", witness.address);
      const stallMs = await load.stallMs(async () => {
        await victim.host.must(["nft", "add rule ip faults input meta length gt 1400 drop"]);
        await site.until("the status names it", async () =>
          (await status()).includes(`server ${victim.number} are lost, so it counts as down`),
        );
      });
      report(`the ${role} loses large packets: stall`, stallMs);
      await load.goesOn();
      const follower = new SiteFollower(site, mount, witness);
      const { advice, command } = await follower.advice("server-loses-packets");
      expect(advice).toContain("compare the MTU");
      expect(await victim.host.must(command.split(" "))).toMatch(/eth0.* mtu 1500/);
      await site.network.heal();
      await site.settled();
      await follower.endsHealthy();
      expect(await status()).not.toContain("large packets");
    }
    await load.verify();
  });
});
