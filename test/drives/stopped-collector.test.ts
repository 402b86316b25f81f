/** The verdict of a real server whose collector of disks has stopped. Needs root. */
import { readFile, writeFile } from "node:fs/promises";
import { FakeDisks, withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";

const patiently = { timeout: 90_000, interval: 2_000 };

test.skipIf(whySkipped("a stopped collector") !== null)(
  "the warning outlasts a restart, and cfs disks ignore ends it",
  { timeout: 300_000 },
  async () => {
    using disks = new FakeDisks();
    vi.stubEnv("CFS_DISKS_ROOT", disks.root);
    onTestFinished(() => void vi.unstubAllEnvs());
    const prepare = async ({ data }: TestNode): Promise<void> => {
      disks.add(data[0], { serial: "A" });
      await disks.collect();
    };
    await withNodes({ nodes: 1, drives: 1, serverFlags: ["--shards", "1"], prepare }, async (cluster) => {
      const [node] = cluster.nodes;
      const file = `${node.data[0]}/disks.json`;
      const status = async (): Promise<string> => (await cluster.cfs(["admin", "status", "--long", "--server", node.address])).stdout;
      await expect.poll(() => readFile(file, "utf8"), patiently).toContain("measuredMs");
      await node.end("SIGTERM");
      // As the server leaves it after an hour without a run.
      await writeFile(file, (await readFile(file, "utf8")).replace('"host":', '"collector":"stopped","host":'));
      await cluster.restart(node);
      await expect.poll(status, patiently).toMatch(/nothing has read the health of the disks of server 1 [^]*cfs disks ignore/);
      await cluster.cfsMust(["disks", "ignore"]);
      await expect.poll(status, patiently).toMatch(/^(?![^]*nothing has read)[^]*without redundancy/);
    });
  },
);
