/**
 * Needs root, /dev/fuse and network namespaces. New nodes get a large file system by
 * snapshots under load, and a voter that stays away is replaced.
 */
import { join } from "node:path";
import { expect, test } from "vitest";
import { isLong } from "../settings.ts";
import { Load, report } from "./load.ts";
import { isSkipped, testTimeoutMs, withSite } from "./site.ts";

/** A new node gets a snapshot only after the log has passed 8 MiB and was compacted. */
const fileCount = isLong ? 40_000 : 10_000;
/** Files of 3,000 bytes lie in their inodes. Half of them are in one shard. */
const fill = `mkdir "$0"; cd "$0"; head -c ${(fileCount / 2) * 3000} /dev/urandom | split -a 4 -b 3000
for name in $(seq 100); do mkdir $name; head -c ${(fileCount / 200) * 3000} /dev/urandom | split -b 3000 - $name/; done; sync .`;
const digest = 'tar -c --sort=name -C "$0" . | sha256sum';

test.skipIf(isSkipped())("replicas move to new nodes, and away from a lost one", { timeout: 2 * testTimeoutMs }, async () => {
  await withSite(async (site) => {
    site.flags = ["--rebuild-after", "10s"];
    await site.growTo(1);
    const mount = await site.mount();
    const tree = join(mount.path, "tree");
    await site.must("sh", "-ec", fill, tree);
    const before = await site.must("sh", "-c", digest, tree);
    const load = new Load(site, mount, ["small"]);
    for (const count of [3, 6]) {
      const beginMs = performance.now();
      report(`stall while the cluster grows to ${count}`, await load.stallMs(() => site.growTo(count)));
      report("that took", performance.now() - beginMs);
    }
    const first = site.serving;
    await first.end("SIGKILL");
    await site.settled();
    const isReplaced = (): boolean => site.followers.filter(({ isRunning }) => isRunning).length === 4;
    report("stall while a voter is replaced", await load.stallMs(() => site.until("the sixth node votes", isReplaced)));
    // The first node comes back with old replicas, in which it still votes.
    await first.start();
    await site.settled();
    expect(site.followers).not.toContain(first);
    await load.stallMs(() => site.serving.end("SIGKILL"));
    await load.verify();
    expect(await site.must("sh", "-c", digest, tree)).toBe(before);
  });
});
