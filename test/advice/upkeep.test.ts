/** Needs root, /dev/fuse and libfaketime. The advice for drives, scrubs and upgrades, followed. */
import { rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { ownVersion } from "@cfs/core";
import { FakeDisks, run, TestDrive } from "@cfs/testkit";
import type { MovableClock, TestNode } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import { Follower, patiently } from "./follower.ts";
import { giveClock, shortenLimits } from "./hurried-servers.ts";

const isSkipped = whySkipped("advice for upkeep") !== null;
const serverFlags = ["--shards", "1"];
const monthSec = 30 * 86_400;

const badSectors = (value: number): object => ({
  device: { protocol: "ATA" },
  ata_smart_attributes: { table: [{ id: 5, name: "Reallocated_Sector_Ct", raw: { value, string: String(value) } }] },
});

test.skipIf(isSkipped)("a full drive is cleared, then replaced, and so is a degrading disk", { timeout: 400_000 }, async () => {
  using disks = new FakeDisks();
  vi.stubEnv("CFS_DISKS_ROOT", disks.root);
  onTestFinished(() => void vi.unstubAllEnvs());
  const newDrive = async (base: string, name: string): Promise<string> => {
    const { path } = await TestDrive.make(base, name, "tmpfs", 512 << 20);
    disks.add(path, { serial: name });
    disks.answer(name, badSectors(0));
    await disks.collect();
    return path;
  };
  const prepare = async ({ data }: TestNode): Promise<void> => {
    for (const path of data) await newDrive(dirname(path), basename(path));
  };
  await Operator.with({ nodes: 1, drives: 4, prepare, serverFlags }, async (operator) => {
    const follower = new Follower(operator);
    const other = join(operator.node(1).data[0] ?? "", "other");
    const fill = (): Promise<unknown> =>
      run("sh", ["-c", 'fallocate -l $(($(df --output=avail -B1 "${0%/*}" | tail -1) - (8 << 20))) "$0"', other], { timeoutMs: 60_000 });
    await operator.write("first", 8);
    await operator.settled();
    await fill();
    expect((await follower.advice("drive-full")).head.advice).toContain("remove files of other programs");
    await rm(other);
    await follower.endsHealthy();

    await fill();
    await follower.follow(await follower.advice("drive-full"), { NEWDIR: await newDrive(operator.cluster.base, "roomy") });
    await follower.endsHealthy();

    disks.answer("n1d2", badSectors(40));
    const NEWDIR = await newDrive(operator.cluster.base, "sound");
    const advice = await follower.advice("drive-degrading");
    expect(advice.screen).toContain("n1d2");
    await follower.follow(advice, { NEWDIR });
    disks.pull("n1d2");
    await follower.endsHealthy();
  });
});

test.skipIf(isSkipped)("a late scrub is run, and an upgrade is finished", { timeout: 600_000 }, async () => {
  const clocks: MovableClock[] = [];
  const prepare = (node: TestNode): void => {
    shortenLimits(node);
    clocks.push(giveClock(node, clocks[0]));
  };
  await Operator.with({ nodes: 3, drives: 1, prepare, serverFlags }, async (operator) => {
    const [follower, { cluster }] = [new Follower(operator), operator];
    await operator.write("first", 8);
    await operator.settled();
    await operator.must("admin scrub");
    clocks[0]?.setAhead(monthSec);
    await follower.follow(await follower.advice("scrub-overdue"));
    await operator.settled();

    const serving = await cluster.serving();
    const away = cluster.nodes.findLast((node) => node !== serving) as TestNode;
    const shownAway = new RegExp(`^ *${away.number} +down`, "m");
    await away.end("SIGKILL");
    clocks[0]?.setAhead(2 * monthSec);
    expect(await follower.follow(await follower.advice("scrub-overdue", "server-down"))).toMatch(shownAway);
    await away.start(["start"], { ...cluster.environment, CFS_TEST_RELEASE: "0.4.99" });
    const nextOfScrub = async (): Promise<string | undefined> =>
      (await follower.reasons()).find(({ code }) => code === "scrub-overdue")?.command;
    await expect.poll(nextOfScrub, patiently).not.toBe("cfs admin node list");
    await cluster.untilOneMayFail();
    // The automatic scrub may have been quicker.
    await operator.must("admin scrub");

    const advice = await follower.advice("upgrade-unfinished");
    expect(advice.head.advice).toContain(`install cfs ${ownVersion()} on the others`);
    expect(await follower.follow(advice)).toMatch(new RegExp(`^ *${away.number} .* 0\\.4\\.99`, "m"));
    await away.end("SIGTERM");
    await cluster.restart(away);
    await follower.endsHealthy();
  });
});
