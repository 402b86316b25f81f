/**
 * Needs root, /dev/fuse and network namespaces. The network breaks in four ways while two mounts
 * use the same files. The majority goes on, the minority waits, and histories are linearizable.
 */
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { isLong, seed } from "../settings.ts";
import { Histories } from "./histories.ts";
import { Load, report } from "./load.ts";
import type { Host } from "./network.ts";
import type { Server } from "./server.ts";
import { isSkipped, testTimeoutMs, withSite } from "./site.ts";
import type { Mount, Site } from "./site.ts";

interface Scene {
  readonly site: Site;
  /** This mount is always on the side of the majority. */
  readonly near: Mount;
  readonly far: Mount;
  readonly load: Load;
}

const rounds = Number(process.env["CFS_CRASH_ROUNDS"] ?? (isLong ? 3 : 1));
const random = seededRandom(seed);
const now = (): number => Number(process.hrtime.bigint());
const hostsOf = (servers: readonly Server[]): Host[] => servers.map(({ host }) => host);
const writeSynced = 'echo "$1" | dd of="$0" conv=fsync';

async function beginHistories({ site, near, far }: Scene): Promise<Histories> {
  const histories = new Histories(site);
  for (const mount of [near, far]) await histories.begin(mount);
  await histories.goOn(near, far);
  return histories;
}

async function heal({ site, far }: Scene, name: string): Promise<void> {
  const beginMs = performance.now();
  await site.network.heal();
  await site.settled();
  await site.until(
    "the far mount writes",
    async () => (await site.run("sh", ["-c", writeSynced, join(far.path, "back"), name])).code === 0,
  );
  report(`${name}: converged after`, performance.now() - beginMs);
}

/** Cuts off the far mount together with these servers. */
async function split(scene: Scene, name: string, minority: readonly Server[]): Promise<void> {
  const { site, near, far, load } = scene;
  const histories = await beginHistories(scene);
  await site.must("sh", "-c", writeSynced, join(near.path, "news"), "old");
  expect(await site.must("cat", join(far.path, "news"))).toBe("old\n");
  let beginAt = 0;
  const stallMs = await load.stallMs(async () => {
    await site.network.isolate([far.host, ...hostsOf(minority)]);
    beginAt = now();
    await site.must("sh", "-c", writeSynced, join(near.path, "news"), "new");
  });
  const read = site.run("cat", [join(far.path, "news")]);
  const written = site.run("sh", ["-c", writeSynced, join(far.path, "lonely"), name]);
  // The files of the history may have too many fragments on the other side.
  const progress = minority.length < 2 ? histories.goOn(near) : load.goesOn(100);
  expect(await Promise.race([read, written, progress]), "an answer in the minority").toBeUndefined();
  histories.stop();
  const endAt = now();
  await heal(scene, name);
  expect((await read).stdout).not.toContain("old");
  await written;
  expect(await site.must("cat", join(far.path, "news"))).toBe("new\n");
  report(`${name}: ${await histories.judge({ mount: far, beginAt, endAt })} operations, stall`, stallMs);
}

/** Both mounts reach all servers, so neither may see an error. */
async function disturb(scene: Scene, name: string, fault: (serving: Host[], others: Host[]) => Promise<void>): Promise<void> {
  const { site, near, far, load } = scene;
  const { serving, servers } = site;
  const histories = await beginHistories(scene);
  const stallMs = await load.stallMs(() => fault([serving.host], hostsOf(servers.filter((server) => server !== serving))));
  await histories.goOn(near, far);
  await heal(scene, name);
  report(`${name}: ${await histories.judge(null)} operations, stall`, stallMs);
}

/** The random pauses are the fault: some are shorter than an election, and some are longer. */
async function flap(site: Site): Promise<void> {
  for (let count = 0; count < (isLong ? 10 : 3); count++) {
    const { serving, servers, network } = site;
    const others = hostsOf(servers.filter((server) => server !== serving));
    await Promise.all([network.drop([serving.host], others), network.drop(others, [serving.host])]);
    await setTimeout(3_000 * random.next());
    await network.heal();
    await setTimeout(1_000 * random.next());
  }
}

test.skipIf(isSkipped())(`partitions leave linearizable histories (seed ${seed})`, { timeout: testTimeoutMs }, async () => {
  await withSite(async (site) => {
    await site.growTo(isLong ? 6 : 4);
    const [near, far] = await Promise.all([site.mount(), site.mount()]);
    const scene = { site, near, far, load: new Load(site, near, ["small", "bulk"]) };
    for (let round = 0; round < rounds; round++) {
      const majority = site.fullFollowers.slice(0, site.servers.length / 2);
      await split(
        scene,
        "halves",
        site.servers.filter((server) => !majority.includes(server)),
      );
      await split(scene, "the coordinator is alone", [site.serving]);
      await split(scene, "a follower is alone", site.followers.slice(0, 1));
      await disturb(scene, "the coordinator receives nothing", (serving, others) => site.network.drop(others, serving));
      await disturb(scene, "the coordinator sends nothing", (serving, others) => site.network.drop(serving, others));
      await disturb(scene, "flapping", () => flap(site));
    }
    await scene.load.verify();
    await expect(site.admin("fsck")).resolves.toBeDefined();
  });
});
