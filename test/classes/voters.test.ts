/** Servers with flash vote, and each reports its budget. Needs root and /dev/fuse. */
import type { HostListReply } from "@cfs/api";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("voters with flash");

test.skipIf(reason !== null)("a coordinator without flash gives away its office and its votes", async () => {
  const prepare = (node: TestNode) => void (node.flags = [...node.flags, "--memory", "1G"]);
  await Operator.with({ nodes: 4, drives: 1, prepare }, async (operator) => {
    const { cluster } = operator;
    await operator.write("before", 1);
    const slow = await cluster.serving();
    await operator.must(`admin drive set ${cluster.nodes.flatMap((node) => (node === slow ? [] : node.data)).join(" ")} --class ssd`);
    await operator.must(`admin drive set ${slow.data[0]} --class hdd`);
    await cluster.until((nodes) =>
      nodes.every(({ number, replicas, leads }) => (number === slow.number ? replicas + leads === 1 : replicas === 4)),
    );
    await operator.write("after", 1);
    await operator.compare();

    expect(await operator.must("admin status --long")).toMatch(
      /resident, of a budget of 1.00 GiB; the cache of the state has .* of 272 MiB/,
    );
    expect(await operator.metrics(slow)).toContain(`cfs_memory_budget_bytes ${2 ** 30}`);
    const hosts = async () => (JSON.parse(await operator.must("admin host list --json")) as HostListReply).hosts;
    await expect.poll(hosts, { timeout: 60_000 }).toMatchObject([{ serverMemory: { budgetBytes: 2 ** 32 } }]);
  });
});
