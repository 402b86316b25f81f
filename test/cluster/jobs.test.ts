/** Jobs of an administrator that change the coordinator or lose it. Needs root and /dev/fuse. */
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const isSkipped = whySkipped("jobs of an administrator") !== null;

test.skipIf(isSkipped)("a replacement outlives the coordinator, whichever server was asked", async () => {
  await Operator.with({ nodes: 3, drives: 1 }, async (operator) => {
    const { cluster } = operator;
    await operator.write("before", 4);
    for (const isAsked of [false, true]) {
      const { drives } = await operator.settled();
      const serving = await cluster.serving();
      const other = cluster.nodes.find((node) => node !== serving) ?? expect.unreachable();
      const old = drives.find(({ node }) => node === other.number) ?? expect.unreachable();
      const path = join(cluster.base, `new-${isAsked}`);
      await mkdir(path, { mode: 0o700 });
      const replacing = operator.cfs(`admin drive replace ${old.path} ${path}`, isAsked ? serving : other);
      // The new drive is being added, and the old one does not leave yet.
      await expect.poll(() => existsSync(join(path, "identity.json")), { interval: 2, timeout: 60_000 }).toBe(true);
      await serving.end("SIGKILL");
      await cluster.restart(serving);
      expect(await replacing).toMatchObject({ code: 0, stdout: expect.stringContaining("has replaced the old drive") as string });
      expect((await operator.settled()).drives.filter(({ node }) => node === other.number)).toMatchObject([{ path }]);
    }
    await operator.compare();
  });
});

test.skipIf(isSkipped)("three servers shrink to one after a confirmation, and that one starts alone", async () => {
  await Operator.with({ nodes: 3, drives: 2 }, async (operator) => {
    await operator.write("before", 8);
    await operator.settled();
    expect((await operator.cfs("admin node drain 1")).stderr).toContain("cfs admin node shrink");
    expect(await operator.cfs("admin node shrink --keep 3")).toMatchObject({ code: 2, stderr: expect.stringContaining("--yes") as string });
    expect((await operator.status()).drains).toEqual([]);

    const shrinking = operator.must("admin node shrink --keep 3 --yes --json", operator.node(1));
    await Promise.race([shrinking, operator.until(({ drains, nodes }) => drains.length === 2 || nodes.length === 1)]);
    await operator.write("meanwhile", 2);
    expect(JSON.parse(await shrinking)).toMatchObject({ node: 3, removed: [1, 2], isDone: true });
    await Promise.all(operator.cluster.nodes.map((node) => node.end("SIGKILL")));
    await operator.cluster.restart(operator.node(3));
    await operator.write("after", 2);
    await operator.settled(({ protection }) => protection.drives === 1);
    await operator.compare();
    await operator.must("fsck");
  });
});
