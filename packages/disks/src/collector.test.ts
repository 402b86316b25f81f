import { rmSync } from "node:fs";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { FakeDisks } from "./testing/fake-disks.ts";
import { collectHealth, smartctlTimeoutMs } from "./collector.ts";
import { readReadings } from "./readings.ts";

const known = { health: { temperatureCelsius: 35 } };

test("a suspended or idle disk is not opened, and keeps its values", async () => {
  using fake = new FakeDisks();
  for (const serial of ["suspended", "idle", "busy"]) {
    const name = fake.add(null, { serial });
    fake.write(`sys/block/${name}/queue/rotational`, "1\n");
    fake.write(`sys/block/${name}/device/vendor`, "ATA     \n");
    fake.write(`sys/block/${name}/stat`, "  1 0 8 0 1 0 8 0\n");
  }
  await fake.collect();
  fake.write("sys/block/sda/device/power/runtime_status", "suspended\n");
  fake.write("sys/block/sdc/stat", "  1 0 8 0 2 0 16 0\n");
  fake.write("asked", "");
  expect(await fake.collect()).toMatchObject(["the disk sleeps", "the disk is idle", ""].map((whyUnread) => ({ ...known, whyUnread })));
  expect(fake.read("asked")).toMatch(/^.*--device=sat --nocheck=standby.*sdc\n$/);
});

test("a smartctl that hangs is given up, and gets no second one beside it", async () => {
  using fake = new FakeDisks();
  fake.add(null, { serial: "A" });
  await fake.collect();
  fake.write("dev/sda", "exec sleep 600");
  fake.write("asked", "");
  const clock = new ManualClock();
  const collecting = collectHealth({ root: fake.root, clock });
  await expect.poll(() => fake.read("asked"), { timeout: 20_000 }).not.toBe("");
  clock.advance(smartctlTimeoutMs);
  expect(await collecting).toMatchObject([{ ...known, whyUnread: "smartctl did not answer within 30 s" }]);
  fake.write(`proc/${(await readReadings(fake.root))?.readings[0]?.stuckPid}/comm`, "smartctl\n");
  expect(await fake.collect()).toMatchObject([{ ...known, whyUnread: "an earlier smartctl still hangs" }]);
});

test("without smartctl a disk has its label, and not the failure of the last one with its name", async () => {
  using fake = new FakeDisks();
  fake.add(null, { serial: "OLD" });
  await fake.announceFailure("OLD");
  fake.add(null, { serial: "NEW", name: "sda" });
  rmSync(`${fake.root}/usr/sbin/smartctl`);
  expect(await fake.collect()).toMatchObject([{ serial: "NEW", model: "ACME D1", health: null, whyUnread: "smartctl is not installed" }]);
});
