/** A cluster with more nodes than metadata nodes. Needs root and /dev/fuse. */
import { readFile } from "node:fs/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { bytesOn, Operator } from "./operator.ts";

const isSkipped = whySkipped("storage nodes") !== null;
const patience = { timeout: 90_000, interval: 500 };

test.skipIf(isSkipped)(
  "a storage node stands in for a metadata node, and frees its replicas after that",
  { timeout: 400_000 },
  async () => {
    vi.stubEnv("NODE_OPTIONS", `--import=${new URL("five-metadata-nodes.ts", import.meta.url).href}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    await Operator.with({ nodes: 8, drives: 1, serverFlags: ["--shards", "8"] }, async (operator) => {
      const { cluster } = operator;
      const haveShards = (numbers: string): Promise<unknown> =>
        cluster.until((nodes) => nodes.flatMap(({ number, replicas }) => (replicas > 1 ? number : [])).join() === numbers);
      const hasFreed = (number: number): Promise<void> =>
        expect.poll(() => readFile(operator.node(number).logPath, "utf8"), patience).toContain('freed former replicas","left":1}');
      await haveShards("1,2,3,4,5");
      await operator.settled(({ drives }) => drives.length === 8 && drives.every(({ capacityBytes }) => capacityBytes > 0));
      for (const name of "abcd") await operator.write(name, 8);
      await operator.settled((status) => [6, 7, 8].every((number) => bytesOn(status, number) > 0));

      // Membership alone shows one storage node the others.
      await operator.node(8).end("SIGKILL");
      await cluster.restart(operator.node(8));
      await expect.poll(() => operator.must("admin node list"), patience).not.toMatch(/down/);

      await operator.must("admin node drain 2");
      await haveShards("1,3,4,5,6");
      await hasFreed(2);
      await operator.node(2).end("SIGKILL");
      await cluster.restart(operator.node(2));
      await operator.write("later", 8);
      await operator.must("admin node undrain 2");
      await haveShards("1,2,3,4,5");
      await hasFreed(6);
      await operator.settled();
      await Promise.all([1, 3].map((number) => operator.node(number).end("SIGKILL")));
      await operator.write("without two", 1);
      await operator.compare();
    });
  },
);
