/**
 * A server stays away for longer than the grace time, and then comes back. Needs root and
 * /dev/fuse.
 */
import { globSync } from "node:fs";
import { run } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { bytesOn, Operator } from "./operator.ts";

const reason = whySkipped("the rebuild of a lost server");

/** Each term of a serving node begins a new container, so the first one may hold nothing. */
function containersOf({ data: [drive] }: TestNode): string[] {
  return globSync(`${drive}/segments/c*.cfs`);
}

/** Bytes of the files that are not zero. A file that is gone has none. */
async function writtenBytes(paths: readonly string[]): Promise<number> {
  return Number((await run("sh", ["-c", `cat "$@" | tr -d '\\0' | wc -c`, "sh", ...paths], { timeoutMs: 30_000 })).stdout);
}

test.skipIf(reason !== null)("all survivors rebuild its data, and it frees its old fragments when it is back", async () => {
  vi.stubEnv("NODE_OPTIONS", `--import=${new URL("healing-by-sums.ts", import.meta.url).href}`);
  const prepare = (node: TestNode): void => {
    node.flags = ["--rebuild-after", "2s", "--rebuild-rate", "2M"];
  };
  await Operator.with({ nodes: 4, drives: 1, prepare }, async (operator) => {
    const lost = operator.node(4);
    await operator.settled(({ drives }) => drives.length === 4 && drives.every(({ capacityBytes }) => capacityBytes > 0));
    await operator.write("before", 48);
    const heldBytes = bytesOn(await operator.settled(({ space }) => space.deadBytes === 0), 4);
    await lost.end("SIGKILL");
    const { text, healing } = await operator.until(/data is being rebuilt on other drives: .* of .* at .*\/s, about .* left/);
    expect(text).toMatch(/server 4 .* is down for so long that the others take over its data/);
    // Three servers take 2 MiB/s each.
    expect(healing?.bytesPerSecond).toBeLessThan(16 << 20);
    await operator.until((status) => status.healing === null && status.protection.degradedBytes === 0);
    const texts = await Promise.all([1, 2, 3].map((number) => operator.metrics(operator.node(number))));
    const rebuilt = texts.map((metrics) => Number(/^cfs_rebuilt_here_bytes_total (\d+)/m.exec(metrics)?.[1]));
    expect(rebuilt).not.toContain(0);
    expect(rebuilt.reduce((sum, bytes) => sum + bytes)).toBeGreaterThanOrEqual(heldBytes);
    expect(texts.join()).toMatch(/^cfs_node_up\{node="4".* 0$/m);

    const containers = containersOf(lost);
    expect(await writtenBytes(containers)).toBeGreaterThan(heldBytes * 0.9);
    await operator.cluster.restart(lost);
    await operator.settled();
    await expect.poll(() => writtenBytes(containers), { timeout: 30_000, interval: 500 }).toBe(0);
    await operator.node(2).end("SIGKILL");
    await operator.compare();
  });
});
