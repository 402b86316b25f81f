/**
 * Older servers get this release with a hold, go back, and get it for good, while programs
 * write. Needs what test/troubles needs and the history of the repository.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ownVersion } from "@cfs/core";
import { rulesVersionMax } from "@cfs/namespace";
import { sourceArguments } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Load } from "../troubles/load.ts";
import { thisProgram } from "../troubles/server.ts";
import type { Server } from "../troubles/server.ts";
import { isSkipped, testTimeoutMs, withSite } from "../troubles/site.ts";
import type { Mount, Site } from "../troubles/site.ts";
import { builtRelease } from "./built-release.ts";

const options = { timeout: 2 * testTimeoutMs, skip: isSkipped() };
/** The second comes once the superblock has a field of rules 11. */
const refusal = /this release knows only 10|the superblock has an unknown version/;
const printMetrics = 'console.log(await (await fetch("http://127.0.0.1:9401/metrics")).text())';
const nextRelease = `--import=${new URL("../troubles/next-release.ts", import.meta.url).href}`;

/** Rules 11 store each of these in a form that 0.3.0 cannot read. */
const changes = `cd "$0"; mkdir a b; head -c 3000000 /dev/urandom >a/file; cp a/file gone
python3 -c '
import os
for at in range(70): os.link("a/file", f"b/{at}")
os.setxattr("a/file", "user.large", b"x" * 6000)'
rm gone b/0; sync .`;

function admin({ servers }: Site, words: string): Promise<string> {
  const { host, environment } = servers.find(({ isRunning }) => isRunning) as Server;
  return host.must([...thisProgram, "admin", ...words.split(" ")], environment);
}

async function restart(site: Site, server: Server, program: readonly string[], ...flags: string[]): Promise<void> {
  const isAlone = site.servers.length === 1;
  if (server.isRunning) expect(await server.end("SIGTERM")).toBe(0);
  if (!isAlone) await site.settled();
  server.program = program;
  await server.start(["start", "--no-index", ...flags]);
  if (!isAlone) await site.settled();
}

/** Returns the output of the command. */
function changeMount(site: Site, mount: Mount, program: readonly string[]): Promise<string> {
  site.program = program;
  return mount.cfs("mount", "--upgrade", mount.path);
}

function raisedServers({ servers }: Site): Server[] {
  return servers.filter((server) => server.logged("the shards of this node use new rules").length > 0);
}

test("one server goes back to 0.3.0 after a crash, and then finishes its upgrade", options, async () => {
  const release = [await builtRelease("83892ea5")];
  await withSite(async (site) => {
    site.program = release;
    site.flags = ["--no-index"];
    await site.growTo(1);
    const server = site.servers[0] as Server;
    const mount = await site.mount();
    const load = new Load(site, mount, ["small"]);
    const team = join(mount.path, "team");
    const manifest = (): Promise<string> => site.must("bash", join(import.meta.dirname, "manifest.sh"), team);
    await site.must("sh", "-ec", 'mkdir "$0"; sync "$0"', team);

    await restart(site, server, thisProgram, "--hold-upgrade", "--http", "127.0.0.1:9401");
    expect(server.logged("this server holds upgrades")).toHaveLength(1);
    // Helm changes the mounts together with the servers.
    expect(await changeMount(site, mount, thisProgram)).toContain(`runs cfs ${ownVersion()} now`);
    await site.admin("policy", "set", "/team", "quota.bytes=1G", "trash=1d");
    await site.must("sh", "-ec", changes, team);
    await admin(site, "snapshot create /team --name held");
    const written = await manifest();
    expect(await admin(site, "status --long").catch(String)).toContain("the upgrade is held");
    const metrics = await server.host.must([process.execPath, "-e", printMetrics], server.environment);
    expect(metrics).toMatch(/^cfs_upgrade_held\S* 1$/m);
    await expect(admin(site, "safety auto")).rejects.toThrow(/held.*cfs admin upgrade finish/s);
    await load.goesOn();

    // The old release replays the journal of the new one.
    await server.end("SIGKILL");
    await restart(site, server, release);
    await load.goesOn();
    expect(await changeMount(site, mount, release)).toContain("runs cfs 0.3.0 now");
    await load.goesOn();
    await load.verify();
    expect(await manifest()).toBe(written);
    await site.admin("fsck");
    expect(await site.admin("admin", "scrub")).toMatchObject({ findings: [] });

    const config = join(site.base, "server.yaml");
    writeFileSync(config, "holdUpgrade: true\n");
    await restart(site, server, thisProgram, "--config", config);
    expect(await admin(site, "upgrade finish")).toContain("the upgrade is final");
    expect(await admin(site, "upgrade finish")).toContain("no upgrade is under way");
    await admin(site, "safety auto");
    expect(await admin(site, "events --json")).toContain(`finished the upgrade to rules version ${rulesVersionMax}`);
    expect(await admin(site, "audit --json")).toContain("finish upgrade");
    await expect(restart(site, server, release)).rejects.toThrow(refusal);

    // The setting stays, and holds the next upgrade too.
    server.environment["NODE_OPTIONS"] = nextRelease;
    await restart(site, server, [process.execPath, ...sourceArguments([])], "--config", config);
    expect(await site.admin("admin", "upgrade", "show")).toMatchObject({
      rulesVersion: rulesVersionMax,
      newestRulesVersion: rulesVersionMax + 1,
      isHeld: true,
    });
  });
});

const releases = [
  { commit: "83892ea5", version: "0.3.0", rulesVersion: 10, words: refusal },
  { commit: "b2de595e", version: "0.4.0", rulesVersion: 11, words: /this release knows only 11/ },
  { commit: "4b1b8cd8", version: "0.5.0", rulesVersion: 12, words: /this release knows only 12/ },
];

test.for(releases)("three servers go back to $version under a writer, and then finish their upgrade", options, async (earlier) => {
  const release = [await builtRelease(earlier.commit)];
  await withSite(async (site) => {
    site.program = release;
    site.flags = ["--no-index"];
    await site.growTo(3);
    const [first, , holder] = site.servers as [Server, Server, Server];
    const load = new Load(site, await site.mount(), ["small"]);
    const allRun = async (program: readonly string[]): Promise<void> => {
      for (const server of site.servers.filter((one) => one.program !== program)) {
        await restart(site, server, program);
        await load.goesOn();
      }
    };

    // One server is enough, even the last one. 0.3.0 ignores the variable.
    holder.environment["CFS_HOLD_UPGRADE"] = "1";
    await allRun(thisProgram);
    expect(await site.admin("admin", "upgrade", "show")).toMatchObject({ rulesVersion: earlier.rulesVersion, isHeld: true, obstacle: "" });
    await holder.end("SIGKILL");
    await site.settled();
    await expect(admin(site, "upgrade finish")).rejects.toThrow(`server ${holder.number} does not answer`);
    await restart(site, holder, release);
    await expect(admin(site, "upgrade finish")).rejects.toThrow(`server ${holder.number} runs cfs ${earlier.version}`);
    // Both releases check a part of the shards.
    await site.admin("fsck");
    await allRun(release);
    await site.admin("fsck");

    await allRun(thisProgram);
    expect(raisedServers(site)).toEqual([]);
    expect(await site.admin("admin", "upgrade", "finish")).toMatchObject({ rulesVersion: rulesVersionMax, isHeld: false });
    await site.until("all servers use the new rules", () => raisedServers(site).length === 3);
    await load.goesOn();
    await load.verify();
    expect(await site.admin("admin", "scrub")).toMatchObject({ findings: [], shardsIncomplete: 0, differingReplicas: [] });
    await expect(restart(site, first, release)).rejects.toThrow(earlier.words);
  });
});
