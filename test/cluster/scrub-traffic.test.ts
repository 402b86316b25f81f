/** Needs root, /dev/fuse and ss. A scrub sends no fragment from one node to another. */
import { run } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const dataMebibytes = 16;

/** In both directions of all open connections to the servers, as the kernel counts. */
async function networkBytes({ cluster }: Operator): Promise<number> {
  const { stdout } = await run("ss", ["-tinH", cluster.nodes.map(({ address }) => `src ${address}`).join(" or ")], { timeoutMs: 20_000 });
  return [...stdout.matchAll(/bytes_(?:acked|received):(\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0);
}

test.skipIf(whySkipped("the traffic of a scrub") !== null)("both scrubs verify on the nodes, also those without a shard", () =>
  Operator.with(
    { drives: 1, host: "127.0.0.2", serverFlags: ["--shards", "1"], prepare: (node) => void (node.flags = ["--scrub-every", "4s"]) },
    async (operator) => {
      const scrubbedBytes = async (): Promise<number> =>
        Number(/^cfs_scrub_read_bytes_total\S* (\d+)/m.exec(await operator.metrics(await operator.cluster.serving()))?.[1]);
      await operator.settled(({ layout }) => layout?.k === 2);
      await operator.write("docs", dataMebibytes);
      await operator.settled();
      const [sentBytes, readBytes] = [await networkBytes(operator), await scrubbedBytes()];
      expect(sentBytes).toBeGreaterThan(0);
      const report = JSON.parse(await operator.must("admin scrub --json")) as { bytesChecked: number };
      expect(report.bytesChecked).toBeGreaterThan(dataMebibytes << 20);
      await expect.poll(scrubbedBytes, { timeout: 60_000, interval: 500 }).toBeGreaterThan(readBytes + (dataMebibytes << 20));
      expect((await networkBytes(operator)) - sentBytes).toBeLessThan(2 << 20);
    },
  ),
);
