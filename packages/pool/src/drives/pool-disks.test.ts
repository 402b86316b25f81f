/** What the status and the notices of a pool say about its disks, which are made up. */
import { mkdirSync, renameSync, rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { noteCollectorOff } from "@cfs/disks";
import { FakeDisks } from "@cfs/disks/testing";
import { lookMs } from "@cfs/notices";
import { hookTarget, Inbox } from "@cfs/notices/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { connect } from "../jobs/rebuild.ts";
import { PoolNotices } from "../notices/pool-notices.ts";
import { poolStatus } from "../status.ts";
import { poolWith } from "../testing/small-pool.ts";
import { PoolDisks } from "./pool-disks.ts";

/** The drives d0 and d1 lie on the disks A and B. All else is on the disk SYSTEM. */
async function openBed() {
  const [fake, inbox] = [new FakeDisks(), new Inbox()];
  onTestFinished(() => fake[Symbol.dispose]());
  vi.stubEnv("CFS_DISKS_ROOT", fake.root);
  const pool = await poolWith(2, 1, 4, []);
  const base = dirname(pool.config.path);
  for (const [serial, path] of Object.entries({ A: `${base}/d0`, B: `${base}/d1`, SYSTEM: base })) fake.add(path, { serial });
  await fake.collect();
  const notices = new PoolNotices(pool, { progress: null, waits: [] }, inbox.send);
  await notices.notifier.add(hookTarget("ops"));
  const see = async (seconds: number, stepMs: number = lookMs): Promise<string[]> => {
    for (let ms = 0; ms < seconds * 1000; ms += stepMs) {
      pool.clock.advance(stepMs);
      await pool.disks.look();
      await pool.disks.save("changes");
      await notices.look();
      await notices.notifier.whenIdle();
    }
    return inbox.take();
  };
  await see(5);
  return { fake, inbox, pool, base, notices, see };
}

test("a failing disk is a problem with a notice, and a note when its drive is replaced", async () => {
  const { fake, inbox, pool, base, see } = await openBed();
  await fake.announceFailure("B");
  expect(await see(60)).toEqual([expect.stringMatching(/^warning: the disk of d1 announces its failure/)]);
  expect(inbox.messages[0]?.text).toMatch(/disk ACME D1, serial B\).*cfs pool replace d1 DIR/s);
  expect((await poolStatus(pool, null)).health).toBe("degraded");
  mkdirSync(`${base}/new`);
  fake.add(`${base}/new`, { serial: "NEW" });
  await connect(pool, pool.drives.named("d1"), `${base}/new`);
  const { drives, notes } = await poolStatus(pool, null);
  expect(drives.map(({ disks }) => disks?.[0]?.serial)).toEqual(["A", "NEW", "SYSTEM"]);
  expect(notes[0]).toMatch(/d1 has left the pool, and its failing disk .*serial B/);
  expect(await see(60)).toEqual(["all is well"]);
});

test("a dead disk keeps its name in the notice, and in the status of the next process", async () => {
  const { fake, inbox, pool, base, see } = await openBed();
  await fake.announceFailure("B");
  await see(60);
  fake.pull("B");
  fake.add(`${base}/d1`, { serial: "HEIR", name: "sdb" });
  rmSync(`${base}/d1/.cfs-pool`, { recursive: true });
  await pool.drives.checkLabels();
  expect(await see(120)).toEqual([expect.stringMatching(/^warning: d1 is missing/)]);
  expect(inbox.messages.map(({ text }) => text)).toEqual([
    expect.stringMatching(/^Host: .+\nFiles: all files are readable\nMay fail now: 1 drive\n/),
    expect.stringMatching(/^Host: .+\nFiles: all files are readable\nMay fail now: no drive; the next failure/),
  ]);
  expect(inbox.messages[1]?.text).toContain("(disk ACME D1, serial B)");
  expect(inbox.messages[1]?.text).toMatch(/Not ended yet:\n.*announces its failure/);
  const { drives, problems } = await poolStatus({ ...pool, disks: new PoolDisks(pool) }, null);
  expect(drives[1]?.disks).toMatchObject([{ serial: "B", whyUnread: "the kernel has lost the disk" }]);
  expect(problems[0]).toMatch(/^d1 is missing.*serial B/);
});

test("a drive that was unmounted unnoticed does not get the disk below its directory", async () => {
  const { fake, pool, base } = await openBed();
  renameSync(`${base}/d1`, `${base}/away`);
  fake.add(`${base}/d1`, { serial: "BELOW" });
  const { drives } = await poolStatus({ ...pool, disks: new PoolDisks(pool) }, null);
  renameSync(`${base}/away`, `${base}/d1`);
  expect(drives[1]?.disks).toMatchObject([{ serial: "B" }]);
});

test("new figures read no label, and are written only at the stop", async () => {
  const { fake, pool, see } = await openBed();
  const written = (): number => statSync(`${pool.config.path}.known-disks`).ino;
  const [before, drive] = [written(), pool.drives.named("d0")];
  const label = vi.spyOn(drive, "labelPath", "get");
  fake.answer("A", { temperature: { current: 41 } });
  await fake.collect();
  await see(120);
  expect([pool.disks.of(drive)[0]?.health?.temperatureCelsius, written(), label.mock.calls]).toEqual([41, before, []]);
  await pool.disks.save("figures");
  expect(written()).not.toBe(before);
});

test("a collector that has stopped is a note with a notice, until it is switched off", async () => {
  const { fake, pool, notices, see } = await openBed();
  expect([await see(3_500, 500_000), await see(240)]).toEqual([[], [expect.stringMatching(/^warning: nothing has read/)]]);
  expect(notices.remarks[0]).toContain("cfs disks ignore");
  await noteCollectorOff({ root: fake.root, clock: pool.clock });
  expect(await see(60)).toEqual(["all is well"]);
});
