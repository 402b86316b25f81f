/** The trash, a lock, a cache and a schedule on servers whose clocks jump. */
import { rootInode } from "@cfs/core";
import type { ClusterTime } from "@cfs/cluster";
import type { OpenEngine } from "@cfs/engine/testing";
import { expect, test } from "vitest";
import { Crowd } from "./crowd.ts";
import { PathShell } from "./path-shell.ts";

const dayMs = 86_400_000;
const patient = { timeout: 120_000 };
const all = { trash: 1, locks: 1, cached: 1, hasFirstSnapshot: true };
const none = { trash: 0, locks: 0, cached: 0, hasFirstSnapshot: false };

/** Each thing lasts for a day. */
class Site extends Crowd {
  static async open(serverCount: number): Promise<Site> {
    const site = new Site(1, true, [serverCount]);
    site.wires.delayMeanUs = 1_000;
    await site.start();
    await site.work(async (shell) => {
      const { trash, keep, schedules } = site.engine;
      for (const name of ["bin", "cache", "vault"]) await shell.mkdir(name);
      await site.mounted[0]?.vfs.syncAll();
      const at = async (name: string) => ({ root: (await shell.stat(name)).ino, path: `/${name}` });
      const bin = await at("bin");
      await trash.change(() => [{ ...bin, keepMs: dayMs }]);
      await keep.directories.setCache({ ...(await at("cache")), ttlSec: 86_400, sizeBytes: 0 });
      await keep.directories.setDefault({ ...(await at("vault")), keepSec: 86_400, afterSec: 1 });
      await schedules.set({ root: rootInode, path: "/", everyMs: dayMs, keepCount: 1, keepDailyCount: 0 });
      await shell.write("cache/file", "text");
    });
    await site.deleteAndLock("first");
    return site;
  }

  get engine(): OpenEngine {
    return this.servers.engine ?? expect.unreachable("no server coordinates");
  }

  get time(): ClusterTime {
    return this.servers.list.find(({ service }) => service?.book)?.time ?? expect.unreachable();
  }

  work<Result>(work: (shell: PathShell) => Promise<Result>): Promise<Result> {
    const { vfs, session } = this.mounted[0] ?? expect.unreachable();
    session.checkLeases();
    return this.finish(work(new PathShell(vfs)).then(async (result) => (await vfs.syncAll(), result)));
  }

  async deleteAndLock(name: string): Promise<void> {
    await this.work(async (shell) => {
      for (const folder of ["bin", "vault"]) await shell.write(`${folder}/${name}`, "text");
      await shell.remove(`bin/${name}`);
    });
    await this.left();
  }

  setClocks(days: number, servers = this.servers.list): void {
    for (const { process } of servers) process.drift.wallOffsetMs = days * dayMs;
  }

  restart(): void {
    for (const server of this.servers.list) server.crash("power");
    for (const server of this.servers.list) server.start();
  }

  /** After the workers have had their time. */
  async left(): Promise<typeof all> {
    await this.settled();
    await this.sim.run(this.sim.nowUs + 5e6);
    await this.settled();
    const shards = this.servers.list.flatMap(({ service }) => service?.engine.shards.list ?? []);
    return this.work(async (shell) => ({
      trash: shards.reduce((sum, { state }) => sum + state.trash.sums.entryCount, 0),
      locks: (await this.engine.keep.retention.sums()).lockedCount,
      cached: Object.values(await shell.tree("cache")).filter(Boolean).length,
      hasFirstSnapshot: (await this.engine.snapshots.list())[0]?.cut === 1,
    }));
  }
}

test("no clock of three servers ends anything, also at a start", patient, async () => {
  const site = await Site.open(3);
  for (const victim of site.servers.list) {
    for (const days of [90, -90]) {
      site.setClocks(days, [victim]);
      if (days < 0) site.restart();
      expect(await site.left()).toEqual(all);
      expect(site.time.report).toMatchObject({ jumpMs: 0, wrongClocks: [{ node: victim.process.id }] });
    }
    site.setClocks(0);
  }
});

test.each([1, 3])("after two weeks without power, %i servers wait for a confirmation", patient, async (count) => {
  const site = await Site.open(count);
  site.setClocks(14);
  for (let start = 0; start < 2; start++) {
    site.restart();
    expect(await site.left()).toEqual(all);
  }
  await site.deleteAndLock("second");
  site.time.confirm();
  expect(await site.left()).toEqual({ ...none, trash: 1, locks: 1 });
  site.restart();
  await site.left();
  expect(site.time.report.jumpMs).toBe(0);
});

test.each([3_650, -3_650])("what begins while a lone clock is %i days off has its right period afterwards", patient, async (days) => {
  const site = await Site.open(1);
  site.setClocks(days);
  expect(await site.left()).toEqual(all);
  await site.deleteAndLock("second");
  site.setClocks(0);
  expect(await site.left()).toEqual({ ...all, trash: 2, locks: 2 });
  expect(site.time.report.jumpMs).toBe(0);
  site.setClocks(2);
  await site.left();
  site.time.confirm();
  expect(await site.left()).toEqual(none);
});
