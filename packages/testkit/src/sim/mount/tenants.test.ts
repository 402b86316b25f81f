/**
 * The leases of tenants overlap those of other mounts. Still nobody reads stale data or names, no
 * change is lost or rejected, and every call returns. `CFS_CROWD_SEEDS` sets the number of seeds.
 */
/* oxlint-disable vitest/expect-expect -- a broken promise throws */
import { shardKeyOf } from "@cfs/core";
import { expect, test } from "vitest";
import type { Mounted } from "./mount-node.ts";
import type { MountRules } from "./mount-rules.ts";
import { othersPassTenants, tenantsPassOthers } from "./planted-teams.ts";
import { moveByTrash, TenantSite } from "./tenant-site.ts";
import type { Area } from "./tenant-site.ts";
import { TenantWatch } from "./tenant-watch.ts";

const seeds = Array.from({ length: Number(process.env["CFS_CROWD_SEEDS"] ?? 1) }, (_, at) => at + 1);
const patient = { timeout: 120_000 };
const ignore = (): void => undefined;

async function workThroughFaults(seed: number, bug?: Partial<MountRules>): Promise<void> {
  const site = await TenantSite.open(seed, bug);
  const { sim, admin, areas } = site;
  const watch = new TenantWatch(site);
  await watch.start();
  for (const { mounts, directories } of areas)
    for (const mount of [admin, ...mounts]) if (sim.random.chance(0.5)) site.runProgram(mount, directories);
  for (let round = 0; round < 2; round++) {
    await site.untilNone(() => site.mounted.filter(({ session }) => session.state.kind !== "connected").map(() => "a mount is away"));
    for (let count = 0; count < 3; count++) await site.pass(0.5).then(() => site.reconnect(sim.random.pick(site.mounted)));
    await site.pass(0.5).then(() => site.disturb());
  }
  site.isStopped = true;
  await site.untilNone(() => [...watch.running, ...site.programs.flatMap(({ call }) => call ?? [])]);
  expect(Math.min(...Object.values(watch.counts))).toBeGreaterThan(0);
  const fresh = site.mounted[1] as Mounted;
  await site.on(fresh, () => watch.mustHaveAllBytes(fresh));
  for (const { name, mounts } of areas) {
    const seen = [await site.on(admin, (shell) => shell.tree(name))];
    for (const mount of mounts) {
      const own = await site.on(mount, (shell) => shell.tree());
      seen.push(Object.fromEntries(Object.entries(own).map(([path, text]) => [`${name}/${path}`, text])));
    }
    const stored = await site.on(fresh, (shell) => shell.tree(name));
    for (const tree of seen) expect(tree).toEqual(stored);
  }
  await site.settled();
  await site.finish(site.servers.check());
}

async function restoreIntoTenant(seed: number, bug?: Partial<MountRules>): Promise<void> {
  const site = await TenantSite.open(seed, bug, false);
  const { admin } = site;
  const tenant = site.areas[0]?.mounts[0] as Mounted;
  const { ino } = await site.on(admin, (shell) => shell.write("open/0/file", "text").then(() => shell.stat("open/0/file")));
  const size = (): Promise<number> => site.on(tenant, async ({ vfs }) => (await vfs.getAttributes(ino)).attributes.sizeBytes);
  await expect(size()).rejects.toThrow(/STALE_HANDLE/);
  // A recall for which nobody waits is lost.
  tenant.node.process.pause();
  site.reconnect(tenant);
  const moved = moveByTrash(admin, "open/0/file", "a/file");
  await site.pass(1);
  tenant.node.process.resume();
  await site.on(admin, () => moved);
  expect(await size()).toBe(4);
}

test.each(seeds)("tenants and another mount share their slots through faults: seed %i", patient, (seed) => workThroughFaults(seed));

test.each(seeds)("a restore reaches a tenant that has cached the file as gone: seed %i", patient, (seed) => restoreIntoTenant(seed));

test("these runs notice the planted bugs", patient, async () => {
  await expect(workThroughFaults(1, othersPassTenants())).rejects.toThrow(/nothing is stale/);
  await expect(restoreIntoTenant(1, tenantsPassOthers())).rejects.toThrow(/STALE_HANDLE/);
});

test.each(seeds)("an older mount moves a directory to another tenant, and back: seed %i", patient, async (seed) => {
  const site = await TenantSite.open(seed, {}, false);
  const [a, b] = site.areas as [Area, Area];
  const [first, second, old] = [a.mounts[0], b.mounts[0], site.mounted[2]] as [Mounted, Mounted, Mounted];
  // As in release 0.1.0, it knows no borders, and takes whole slots.
  Object.defineProperty(old.session, "quotaNews", { get: () => null, set: ignore });
  const move = async (from: string, to: string): Promise<void> => {
    await site.on(old, async (shell) => {
      const slots = [a.root, b.root, (await shell.stat(from)).ino].map(shardKeyOf).sort((one, other) => one - other);
      await old.session.takeLeases(slots.map((key) => ({ key, mode: "write" })));
      await shell.rename(from, to);
    });
    await site.finish(site.engine.trees.round());
  };
  await site.on(first, async (shell) => {
    for (const path of ["moved", "moved/inner"]) await shell.mkdir(path);
    await shell.write("moved/inner/file", "a");
  });
  await move("a/moved", "b/moved");
  await site.on(second, (shell) => shell.append("moved/inner/file", "b"));
  await move("b/moved", "a/moved");
  await site.on(first, (shell) => shell.append("moved/inner/file", "a"));
  expect(await site.on(site.admin, (shell) => shell.tree("a/moved"))).toEqual({ "a/moved/inner/file": "aba" });
});
