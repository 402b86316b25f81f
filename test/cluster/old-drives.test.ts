/** Servers that start from backups of their drives. Needs root and /dev/fuse. */
import { readFile, rename } from "node:fs/promises";
import { run } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const isSkipped = whySkipped("old drives") !== null;

async function restore({ data: [drive = ""] }: TestNode): Promise<void> {
  await rename(drive, `${drive}.current`);
  await rename(`${drive}.backup`, drive);
}

test.skipIf(isSkipped)("one restored server stops, and a restored cluster starts on demand", { timeout: 300_000 }, async () => {
  await Operator.with({ nodes: 3, drives: 1 }, async (operator) => {
    const { cluster } = operator;
    const [first, second, third] = [operator.node(1), operator.node(2), operator.node(3)];
    const killAll = (): Promise<unknown> => Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
    await operator.write("before", 2);
    await killAll();
    for (const drive of cluster.nodes.flatMap(({ data }) => data)) await run("cp", ["-a", drive, `${drive}.backup`], { timeoutMs: 60_000 });
    // A server reports its mark when it connects, and a clean stop stores the marks of the others.
    for (let round = 0; round < 2; round++) {
      await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
      await operator.settled();
      await Promise.all(cluster.nodes.map((node) => node.end("SIGTERM")));
    }

    // No leader remembers anything, and the two would be a majority.
    await restore(third);
    await cluster.restart(third);
    await cluster.restart(first);
    await expect.poll(() => third.isRunning, { timeout: 60_000 }).toBe(false);
    expect(await readFile(third.logPath, "utf8")).toContain("these drives are an old copy");
    await killAll();
    await expect(cluster.restart(third)).rejects.toThrow("Old copies of drives");

    for (const node of [first, second]) await restore(node);
    await Promise.all(cluster.nodes.map((node) => node.start(["start", "--accept-old-drives"], cluster.environment)));
    await operator.settled();
    await operator.compare();
  });
});
