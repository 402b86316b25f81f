import { readdirSync, rmSync } from "node:fs";
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { collectHealth, keptMs, noteCollectorOff, serveLightRequests } from "@cfs/disks";
import { FakeDisks } from "@cfs/disks/testing";
import { expect, onTestFinished, test } from "vitest";
import { OwnDisks } from "./own-disks.ts";

/** The drive "one" lies on the disk A, and "two" on an array of B and C. */
async function openBed() {
  const [fake, clock] = [new FakeDisks(), new ManualClock()];
  onTestFinished(() => fake[Symbol.dispose]());
  const { root } = fake;
  const members = ["one", "two"].map((driveId) => ({ driveId, path: `${root}/${driveId}` }));
  const open = [...members];
  for (const { driveId } of members) fake.write(`${driveId}/identity.json`, driveId);
  fake.add(`${root}/one`, { serial: "A", slot: "Slot A" });
  const extend = (serial: string): void =>
    fake.link(`sys/block/md0/slaves/${serial}`, `sys/block/${fake.add(null, { serial, slot: `Slot ${serial}` })}`);
  for (const serial of ["B", "C"]) extend(serial);
  fake.mount(`${root}/two`, "md0");
  const start = () => new OwnDisks({ self: 1, open, members: () => members, root, clock, logger: silentLogger });
  const own = start();
  const disksOf = async (driveId: string, by = own) => {
    clock.advance(60_000);
    await by.look();
    await by.registry.save();
    return by.registry.disksOf({ node: 1, driveId });
  };
  await fake.announceFailure("A");
  await disksOf("one");
  const collectorAfter = async (minutes: number, by = own) => {
    await by.look();
    clock.advance((minutes - 1) * 60_000);
    await disksOf("one", by);
    return by.registry.of(1)?.collector;
  };
  return { fake, clock, members, open, own, start, extend, disksOf, collectorAfter };
}

const failing = { serial: "A", slot: "Slot A", health: { failure: "its own health check has failed" } };

test("a dead disk keeps its values over a reboot, and for 30 days after its drive has left", async () => {
  const { fake, clock, members, open, start, disksOf } = await openBed();
  fake.pull("A");
  fake.add(open.shift()?.path ?? "", { serial: "HEIR", name: "sda" });
  await fake.collect();
  const next = start();
  expect(await disksOf("one", next)).toMatchObject([{ ...failing, whyUnread: "the kernel has lost the disk" }]);
  members.shift();
  expect(await disksOf("one", next)).toMatchObject([failing]);
  clock.advance(keptMs);
  expect(await disksOf("one", next)).toEqual([]);
});

test("a reboot ends no warning, although the disk has another name and no reading yet", async () => {
  const { fake, start, disksOf } = await openBed();
  fake.pull("A");
  fake.add(`${fake.root}/one`, { serial: "A", name: "sdx", slot: "Slot A" });
  expect(await disksOf("one", start())).toMatchObject([{ ...failing, device: "/dev/sdx", goneMs: 0 }]);
});

test("an unmounted drive never gets the disk below its directory, nor a file there", async () => {
  const { fake, start, disksOf } = await openBed();
  for (const name of ["identity.json", "disks.json"]) rmSync(`${fake.root}/one/${name}`);
  fake.add(`${fake.root}/one`, { serial: "SYSTEM" });
  expect([await disksOf("one"), await disksOf("one", start())]).toMatchObject([[failing], [failing]]);
  expect(readdirSync(`${fake.root}/one`)).toEqual([]);
});

test("the dead disk of an array gets the light, and stays until it is replaced", async () => {
  const { fake, own, extend, disksOf } = await openBed();
  fake.pull("B");
  expect((await disksOf("two")).map(({ serial, goneMs }) => `${serial} ${goneMs > 0}`)).toEqual(["C false", "B true"]);
  await own.light({ drive: "two", isOn: true });
  expect(["A", "B", "C"].map((slot) => fake.read(`sys/class/enclosure/0:0:9:0/Slot ${slot}/locate`))).toEqual(["0", "1", "0"]);
  extend("D");
  expect(await disksOf("two")).toMatchObject([{ serial: "C" }, { serial: "D" }]);
});

test("two paths to one disk are one disk, whose port has its name from udev", async () => {
  const { fake, disksOf } = await openBed();
  fake.write("sys/block/md0/dm/uuid", "mpath-35000\n");
  fake.write("sys/block/sdb/dev", "8:16\n");
  fake.write("run/udev/data/b8:16", "E:ID_PATH_TAG=other\nE:ID_PATH=pci-0000:03:00.0-sas-phy4-lun-0\n");
  expect(await disksOf("two")).toMatchObject([{ serial: "B", port: "pci-0000:03:00.0-sas-phy4-lun-0" }]);
});

test("root switches a light for the server, and drops a request that it does not know", async () => {
  const { fake, own, clock } = await openBed();
  fake.write("run/cfs-disks/lights/on-nothing", "");
  const requests = () => readdirSync(`${fake.root}/run/cfs-disks/lights`);
  const switching = own.light({ drive: "one", isOn: true });
  await expect.poll(requests, { timeout: 20_000 }).toHaveLength(2);
  expect([await serveLightRequests(fake.root), requests()]).toEqual([1, []]);
  using _ticks = setInterval(() => clock.advance(1_000), 1);
  expect(await switching).toMatchObject({ disks: [failing] });
  await expect(own.light({ drive: "one", isOn: false })).rejects.toThrow("cfs-disk-lights.service has not switched");
  expect(requests()).toEqual([]);
});

test("a collector counts as stopped after an hour of this process, and over restarts until its next run", async () => {
  const { fake, clock, start, collectorAfter } = await openBed();
  rmSync(`${fake.root}/run/cfs-disks`, { recursive: true });
  clock.advance(keptMs);
  const booted = start();
  expect([await collectorAfter(59, booted), await collectorAfter(2, booted)]).toEqual([undefined, "stopped"]);
  await fake.collect();
  expect([await collectorAfter(1, booted), await collectorAfter(61, booted)]).toEqual([undefined, "stopped"]);
  expect(await collectorAfter(1, start())).toBe("stopped");
});

test("a collector works while its clock is wrong and all disks sleep, and not without smartctl", async () => {
  const { fake, collectorAfter } = await openBed();
  for (const name of ["sda", "sdb", "sdc"]) fake.write(`sys/block/${name}/device/power/runtime_status`, "suspended\n");
  const run = (sec: number) => {
    const clock = Object.assign(new ManualClock(), { wallTime: () => ({ sec, nsec: 0 }) });
    return collectHealth({ root: fake.root, clock }).then(() => collectorAfter(40));
  };
  expect([await run(4e9), await run(2), await run(1)]).toEqual([undefined, undefined, undefined]);
  rmSync(`${fake.root}/usr/sbin/smartctl`);
  expect(await run(3)).toBe("stopped");
});

test("a collector that was switched off stays so over a boot, until its next run", async () => {
  const { fake, clock, start, collectorAfter } = await openBed();
  expect(await collectorAfter(61)).toBe("stopped");
  await noteCollectorOff({ root: fake.root, clock });
  expect(await collectorAfter(1)).toBe("off");
  rmSync(`${fake.root}/run/cfs-disks`, { recursive: true });
  const booted = start();
  expect(await collectorAfter(61, booted)).toBe("off");
  await fake.collect();
  expect(await collectorAfter(61, booted)).toBe("stopped");
});

test("nobody misses a collector that has never read a disk", async () => {
  const { fake, start, collectorAfter } = await openBed();
  for (const path of ["one/disks.json", "two/disks.json", "run/cfs-disks", "usr/sbin"]) rmSync(`${fake.root}/${path}`, { recursive: true });
  const fresh = start();
  expect(await collectorAfter(61, fresh)).toBeUndefined();
  await fake.collect();
  expect(await collectorAfter(61, fresh)).toBeUndefined();
});
