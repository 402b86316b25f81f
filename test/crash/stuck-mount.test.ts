/** kill -9 ends a mount also while it invalidates pages that wait for an absent server. */
import { readdirSync, readFileSync } from "node:fs";
import { open, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Cluster } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

test.skipIf(whySkipped("a stuck mount") !== null)("a reader gets an error instead of waiting forever", { timeout: 90_000 }, async () => {
  await using cluster = await Cluster.start({ shards: 1 });
  const first = await cluster.mount();
  await writeFile(join(first.path, "file"), Buffer.alloc(100_000, 1));
  await first.umount();
  const mount = await cluster.mount();
  const file = await open(join(mount.path, "file"));
  await cluster.kill9Server();
  const reading = file.read().catch((reason: unknown) => reason);
  // The leases expire, and the mount invalidates the file.
  const tasks = `/proc/${mount.workerPid}/task`;
  const waits = (): string[] => readdirSync(tasks).map((task) => readFileSync(`${tasks}/${task}/wchan`, "utf8"));
  await expect.poll(waits, { timeout: 40_000 }).toContainEqual(expect.stringMatching(/folio|page/));
  await mount.kill9();
  expect(await reading).toBeInstanceOf(Error);
  await file.close().catch(() => undefined);
});
