/**
 * A cluster of a release gets this one as docs/operating/upgrade.md says, while mounts of
 * the release work. Needs what test/troubles needs and the history of the repository.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { expect, test } from "vitest";
import { Load, report } from "../troubles/load.ts";
import { thisProgram } from "../troubles/server.ts";
import type { Server } from "../troubles/server.ts";
import { isSkipped, testTimeoutMs, withSite } from "../troubles/site.ts";
import type { Mount, Site } from "../troubles/site.ts";
import { builtRelease } from "./built-release.ts";

function manifestOf(site: Site, path: string): Promise<string> {
  return site.must("bash", join(import.meta.dirname, "manifest.sh"), path);
}

/** The mounts append to one file and share a database, in rounds, until the file "stop" exists. */
function share(site: Site, mounts: readonly Mount[]): ReturnType<Site["run"]> {
  const script = `until [ -e stop ]; do
    round=$((round + 1))
    python3 "$0/append.py" 20 "\${@/%//lines-$round}"
    python3 "$0/sqlite.py" 2 "\${@/%//base-$round}"
    sleep 1
  done`;
  return site.run("bash", ["-ec", script, join(import.meta.dirname, "../mounts/src"), ...mounts.map(({ path }) => path)]);
}

async function restart(site: Site, server: Server, program: readonly string[]): Promise<void> {
  expect(await server.end("SIGTERM")).toBe(0);
  await site.settled();
  server.program = program;
  await server.start();
  await site.settled();
  // The command fails unless the status is ok. Both releases ask.
  for (const asking of new Set(site.servers.map((one) => one.program))) await site.until("the status is ok", () => isOk(site, asking));
}

function isOk(site: Site, program: readonly string[]): Promise<boolean> {
  const { host, environment } = site.servers[0] as Server;
  return host.must([...program, "admin", "status"], environment).then(
    () => true,
    // Each look starts a program, which takes the processor from the servers.
    () => setTimeout(1_000, false),
  );
}

function hasNewRules({ servers }: Site): boolean {
  return servers.some((server) => server.logged("the shards of this node use new rules").length > 0);
}

async function upgradeOneByOne(site: Site, release: readonly string[], [first, second]: readonly [Load, Load]): Promise<void> {
  const step = async (what: string, server: Server, program: readonly string[]): Promise<void> => {
    expect(hasNewRules(site), "new rules while a node has the old release").toBe(false);
    report(`stall ${what}`, await first.stallMs(() => restart(site, server, program)));
    await second.goesOn();
  };
  const oldServers = (): Server[] => site.servers.filter(({ program }) => program === release);
  const follower = site.followers[0] as Server;
  await step("in the first upgrade", follower, thisProgram);
  await step("on the way back", follower, release);
  // The coordinator goes first, so the service moves most often.
  for (let left = oldServers(); left.length > 0; left = oldServers()) {
    if (left.length === 1) expect(await site.admin("admin", "scrub")).toMatchObject({ findings: [] });
    await step("in an upgrade", left.find((server) => server === site.serving) ?? (left[0] as Server), thisProgram);
  }
}

/** One server alone refuses the new release, and can go back. */
async function upgradeTogether(site: Site, release: readonly string[]): Promise<void> {
  const follower = site.followers[0] as Server;
  await follower.end("SIGTERM");
  await site.settled();
  follower.program = thisProgram;
  await expect(follower.startAndFail()).resolves.toMatch(/before 0.3.0.*stop all servers/s);
  follower.program = release;
  await follower.start();
  await site.settled();
  await Promise.all(site.servers.map((server) => server.end("SIGTERM")));
  for (const server of site.servers) server.program = thisProgram;
  await Promise.all(site.servers.map((server) => server.start()));
}

const olderState = "has format 4, this cfs reads 3; start the cfs that wrote it";
const releases = [
  { commit: "e887cd6e", upgrade: upgradeTogether, refusal: olderState },
  { commit: "04833741", upgrade: upgradeTogether, refusal: olderState },
  { commit: "83892ea5", upgrade: upgradeOneByOne, refusal: /this release knows only 10|the superblock has an unknown version/ },
  { commit: "b2de595e", upgrade: upgradeOneByOne, refusal: /this release knows only 11/ },
  { commit: "4b1b8cd8", upgrade: upgradeOneByOne, refusal: /this release knows only 12/ },
];
/** The programs write all the time, so a slow run also has more to verify. */
const options = { timeout: 3 * testTimeoutMs, skip: isSkipped() };

test.for(releases)("a cluster of $commit is upgraded under load", options, async ({ commit, upgrade, refusal }) => {
  const release = [await builtRelease(commit)];
  await withSite(async (site) => {
    site.program = release;
    await site.growTo(3);
    const [one, other] = [await site.mount(), await site.mount()];
    const resting = join(one.path, "resting");
    const docs = join(import.meta.dirname, "../../docs");
    await site.must("cp", "-a", docs, resting);
    const before = await manifestOf(site, resting);
    const loads = [new Load(site, one, ["small", "large"]), new Load(site, other, ["small", "reread", "clone"])] as const;
    const sharing = share(site, [one, other]);
    const first = site.followers[0] as Server;
    await upgrade(site, release, loads);
    await site.until("the shards use the new rules", () => hasNewRules(site));

    site.program = thisProgram;
    const present = await site.mount();
    const presentLoad = new Load(site, present, ["small"]);
    for (const load of [...loads, presentLoad]) await load.goesOn();
    // A mount of the release deletes. One of 0.1.0 knows nothing of both.
    await site.admin("admin", "snapshot", "create", "/resting", "--name", "s");
    await site.admin("admin", "trash", "set", "/resting", "--keep", "1d");
    await site.must("sh", "-ec", 'rm -r "$0/adr"; diff -r "$1" "$2"', resting, docs, join(present.path, "resting/.snapshots/s"));
    await site.must("sync", resting);
    await present.cfs("trash", "restore", join(present.path, "resting/adr"));
    await site.must("diff", "-r", docs, resting);
    await site.admin("admin", "snapshot", "restore", "s", "--yes");
    writeFileSync(join(site.base, "stop"), "");
    const shared = await sharing;
    expect(shared).toMatchObject({ code: 0, stderr: "" });
    expect(shared.stdout).toContain("all rows are there");
    for (const load of [...loads, presentLoad]) await load.stop();

    const seen = await manifestOf(site, one.path);
    expect(await manifestOf(site, present.path)).toBe(seen);
    // This mounts again, with the new release.
    for (const load of [...loads, presentLoad]) await load.verify();
    expect(await manifestOf(site, one.path)).toBe(seen);
    expect(await manifestOf(site, resting)).toBe(before);
    // Each of them fails if it finds a problem.
    await site.admin("fsck");
    expect(await site.admin("admin", "scrub")).toMatchObject({ shardsIncomplete: 0, differingReplicas: [] });

    await first.end("SIGTERM");
    first.program = release;
    expect(await first.start().then(() => "it runs", String)).toMatch(refusal);
  });
});

const inEpochs = [
  { kind: "of 0.2.0", commit: "04833741", flags: [] },
  { kind: "with a write-back cache", commit: "83892ea5", flags: ["--cache-mode", "writeback"] },
];

test.for(inEpochs)("a mount $kind keeps 0.3.0 in epochs, and works during the upgrade", options, async ({ commit, flags }) => {
  const [release, ofMount] = [await builtRelease("83892ea5"), await builtRelease(commit)];
  await withSite(async (site) => {
    site.program = [release];
    site.flags = ["--no-index"];
    await site.growTo(3);
    site.program = [ofMount];
    const load = new Load(site, await site.mount(["root"], flags), ["small", "large"]);
    const upgrade = async (server: Server): Promise<void> => {
      await server.end("SIGTERM");
      await site.settled();
      server.program = thisProgram;
      await server.start();
      await site.settled();
      await load.goesOn();
    };
    await site.settled();
    const { serving, followers } = site;
    for (const server of followers) await upgrade(server);
    expect(followers.flatMap((server) => server.logged("this server takes no shards for now"))).not.toEqual([]);
    // Now a new server coordinates, beside one of 0.3.0.
    await serving.end("SIGKILL");
    await load.goesOn();
    await serving.start();
    await site.settled();
    await load.goesOn();
    await upgrade(serving);
    site.program = thisProgram;
    await load.verify();
    await site.admin("fsck");
  });
});
