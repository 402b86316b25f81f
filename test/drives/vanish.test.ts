/** Any two of six drives fail under a write load: reads and writes go on, byte for byte. Needs root, /dev/fuse and, where said, loop devices. */
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { StatusReply } from "@cfs/api";
import type { NodeDetails } from "@cfs/server";
import { type DriveKind, type TestDrive, whyNoDrives } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { expectCleanFsck } from "../crash/workload.ts";
import { replayCommand, whySkipped } from "../settings.ts";
import { DrivesRun } from "./drives-run.ts";

const reason = whySkipped("losing drives");
const loopReason = await whyNoDrives("loop");
if (loopReason !== null) console.warn(`drives that fail with EIO are not tested: ${loopReason}`);
const replay = replayCommand("test/drives/vanish.test.ts");
const timeout = 300_000;
/** Each look starts a program. */
const patiently = { timeout: 60_000, interval: 1_000 };
/** One drive alone fails after 8 s, a copy of the state after 10 s, one of the journal after 5 s. */
const longerThanDeadlinesMs = 12_000;

interface Failure {
  readonly name: string;
  readonly kind: DriveKind;
  fail(drive: TestDrive): Promise<void>;
}

const foreignIdentity = { formatVersion: 1, clusterId: "f".repeat(32), nodeId: "e".repeat(32), driveId: "d".repeat(32) };

const failures: readonly Failure[] = [
  { name: "every access fails with EIO", kind: "loop", fail: (drive) => drive.shutDown() },
  { name: "they become read-only", kind: "loop", fail: (drive) => drive.makeReadOnly() },
  { name: "an empty file system stands in their place", kind: "directory", fail: (drive) => drive.hideBehindTmpfs() },
  { name: "their directories are moved away", kind: "directory", fail: async (drive) => void (await drive.moveAway()) },
  // The server moves its journal from the first drive to the second, while that is being removed.
  { name: "their directories are removed", kind: "directory", fail: (drive) => rm(drive.path, { recursive: true, maxRetries: 5 }) },
  {
    name: "their identity is another cluster's",
    kind: "directory",
    fail: (drive) => writeFile(join(drive.path, "identity.json"), JSON.stringify(foreignIdentity)),
  },
];

describe.skipIf(reason !== null)("two drives fail under a write load", () => {
  for (const { name, kind, fail } of failures) {
    test.skipIf(kind === "loop" && loopReason !== null)(`${name}: all goes on`, { timeout }, async () => {
      await DrivesRun.with({ driveKind: kind, replay }, async (run) => {
        const [one, two] = run.pickTwo();
        await run.workload.begin(run.mount);
        await run.workload.untilProgress(60);
        await fail(one);
        await run.workload.untilProgress(60);
        await fail(two);
        await run.workload.untilProgress(100);
        await run.workload.endWell();
        await run.workload.expectAll(run.mount, "with two drives gone");
        await run.compareCold();
        await run.work(60, "a new load with two drives gone");
        await run.compareCold();
        expect(run.workload.counts.certainFiles).toBeGreaterThan(10);
      });
    });
  }
});

describe.skipIf(reason !== null || loopReason !== null)("drives that hang under a write load", () => {
  test(
    "all of them: everything waits and none fails; two: all goes on without them until they are back; and what follows when all fail",
    { timeout },
    async () => {
      await DrivesRun.with({ driveKind: "loop", replay }, async (run) => {
        const { drives } = run.cluster;
        const status = async (): Promise<StatusReply> => {
          const { stdout } = await run.cluster.cfs(["admin", "status", "--json", "--server", run.cluster.address]);
          return JSON.parse(stdout) as StatusReply;
        };
        const silentMs = async (): Promise<number> => ((await status()).details as unknown as NodeDetails).io.silentMs ?? 0;
        const online = async (): Promise<number> => (await status()).drives.filter(({ state }) => state === "DRIVE_ONLINE").length;
        await run.workload.begin(run.mount);
        await run.workload.untilProgress(60);

        await Promise.all(drives.map((drive) => drive.freeze()));
        await expect.poll(silentMs, patiently).toBeGreaterThan(longerThanDeadlinesMs);
        expect((await status()).warnings[0]).toMatch(/^no drive has answered for \d+ s/);
        await Promise.all(drives.map((drive) => drive.thaw()));
        await run.workload.untilProgress(60);
        expect([await online(), await silentMs()]).toEqual([6, 0]);

        const two = run.pickTwo();
        await Promise.all(two.map((drive) => drive.freeze()));
        await expect.poll(online, patiently).toBe(4);
        await run.workload.untilProgress(200);
        await Promise.all(two.map((drive) => drive.thaw()));
        await expect.poll(online, patiently).toBe(6);
        await run.workload.untilProgress(60);
        await run.workload.endWell();
        await run.workload.expectAll(run.mount, "with all drives back");
        await run.compareCold();
        await expectCleanFsck(run.cluster);

        // All of them fail for good: the server ends with its reason, and the next start goes on with what was there.
        await run.workload.begin(run.mount);
        await run.workload.untilProgress(60);
        await Promise.all(drives.map((drive) => drive.shutDown()));
        await expect.poll(() => run.cluster.isServerRunning, { timeout: 60_000 }).toBe(false);
        expect(await run.cluster.stopServer()).toBe(1);
        expect(await readFile(run.cluster.serverLog, "utf8")).toMatch(/"the server cannot continue".*\n(?:.*\n)*cfs: [A-Z_]+: /);
        for (const drive of drives) await drive.bringBack();
        await run.cluster.startServer();
        await run.workload.untilProgress(60);
        await run.workload.endWell();
        await run.workload.expectAll(run.mount, "after all drives had failed");
      });
    },
  );
});

describe.skipIf(reason !== null)("a server that starts without two of its drives", () => {
  test("has everything, takes new data, and has that too when the drives are back", { timeout }, async () => {
    await DrivesRun.with({ replay }, async (run) => {
      const missing = run.pickTwo();
      const rest = run.others(missing).map(({ path }) => path);
      await run.work(200, "with six drives");
      await run.mount.umount();
      await run.restartServer(rest);
      run.mount = await run.cluster.mount();
      await run.workload.settle(run.mount);
      await run.work(100, "with four drives");
      await run.compareCold();
      await run.mount.umount();
      await run.restartServer();
      run.mount = await run.cluster.mount();
      await run.workload.settle(run.mount);
      await run.work(60, "with six drives again");
      await run.compareCold();
      expect(run.workload.counts.certainFiles).toBeGreaterThan(10);
    });
  });

  test("after a kill -9 under load as well", { timeout }, async () => {
    await DrivesRun.with({ replay }, async (run) => {
      const missing = run.pickTwo();
      const rest = run.others(missing).map(({ path }) => path);
      await run.workload.begin(run.mount);
      await run.workload.untilProgress(200);
      await run.cluster.kill9Server();
      for (const drive of missing) await drive.moveAway();
      await run.cluster.startServer(rest);
      await run.workload.untilProgress(60);
      await run.workload.endWell();
      await run.workload.expectAll(run.mount, "with four drives");
      await run.compareCold();
      expect(run.workload.counts.certainFiles).toBeGreaterThan(10);
    });
  });
});
