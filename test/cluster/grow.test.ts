/**
 * A cluster grows from one server to six and shrinks again. Its data follows by itself, and the
 * status says at each step what may be lost. Needs root and /dev/fuse.
 */
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { bytesOn, Operator } from "./operator.ts";

const reason = whySkipped("a cluster that grows and shrinks");

test.skipIf(reason !== null)(
  "data of one server spreads over three and six, and then survives the loss of two",
  { timeout: 300_000 },
  async () => {
    await Operator.with({ nodes: 1, drives: 1 }, async (operator) => {
      const { cluster } = operator;
      const first = operator.node(1);
      await operator.write("one", 12);
      await cluster.join(first);
      expect((await operator.until(/losing server 1 would lose the file system/)).protection.nodes).toBe(0);
      await operator.write("two", 1);
      await cluster.join(first);
      expect(await operator.settled()).toMatchObject({ layout: { k: 2, m: 1 }, protection: { nodes: 1 } });
      expect(await operator.cfs("admin node drain 2")).toMatchObject({
        code: 1,
        stderr: expect.stringContaining("2 working servers") as string,
      });

      for (let count = 3; count < 6; count++) await cluster.join(first);
      await operator.settled(({ layout, protection }) => layout?.k === 4 && protection.nodes === 2);
      expect(await operator.must("admin status")).toMatch(/may fail now +2 drives, or 2 servers/);
      await Promise.all([first, operator.node(2)].map((node) => node.end("SIGKILL")));
      const { text } = await operator.until(
        /server 1 .* is down; in \d+ min .* the others begin to rebuild[^]*losing one server would lose data/,
      );
      expect(text).toMatch(/server 2 .* is down/);
      await operator.compare();

      // Five drives cannot hold six fragments, so the data gets another layout.
      await cluster.restart(operator.node(2));
      await operator.until(({ layout }) => layout?.k === 3);
      expect(await operator.must("admin node remove 1")).toContain("the others have its data");
      await operator.settled(({ protection }) => protection.nodes === 2);
      await operator.compare();
    });
  },
);

test.skipIf(reason !== null)("a drain of the serving server keeps the redundancy, also over a fail-over", async () => {
  const prepare = (node: TestNode): void => {
    node.flags = ["--label", `rack=${"abca"[node.number - 1]}`, "--rebuild-rate", "1M"];
  };
  await Operator.with({ nodes: 4, drives: 1, prepare }, async (operator) => {
    const first = operator.node(1);
    await operator.settled(({ drives }) => drives.length === 4 && drives.every(({ capacityBytes }) => capacityBytes > 0));
    await operator.write("before", 32);
    const before = await operator.settled(({ space }) => space.deadBytes === 0);
    // Each rack has one fragment of each segment.
    expect([bytesOn(before, 1) + bytesOn(before, 4), bytesOn(before, 3)]).toEqual([bytesOn(before, 2), bytesOn(before, 2)]);
    expect(before.protection).toMatchObject({ domainLabel: "rack", domains: 1 });
    expect((await operator.cfs("admin node drain 2")).stderr).toContain("2 failure domains would remain");
    expect((await operator.cfs("admin node remove 1")).stderr).toContain("drain it first");

    const drain = operator.must("admin node drain 1", first);
    await operator.until(({ drains }) => drains.length > 0);
    await operator.write("meanwhile", 2);
    const drained = await operator.until(({ drains, protection }) => {
      expect(protection).toMatchObject({ degradedBytes: 0, domainRiskBytes: 0 });
      return drains[0]?.isSafe === true;
    });
    expect(bytesOn(drained, 1)).toBe(0);
    // The roles come from the coordinator's last report, which may be older than the drain's end.
    await operator.until(({ nodes }) => nodes[0]?.role === "ROLE_LEARNS");
    expect(await drain).toContain("you can switch it off");
    await first.end("SIGKILL");
    await operator.settled(({ nodes, protection }) => nodes[0]?.state === "NODE_DOWN" && protection.nodes === 1);
    await operator.compare();

    await operator.cluster.restart(first);
    await operator.must("admin node undrain 1");
    await operator.settled();
    expect(await operator.must("admin rebalance")).toContain("the data is spread evenly");
    expect(bytesOn(await operator.settled(), 1)).toBeGreaterThan(0);
    expect(await operator.must("admin scrub")).toContain("all are correct");

    await Promise.all([1, 4].map((number) => operator.node(number).end("SIGKILL")));
    await operator.until(/lack redundancy[^]*rack a is down/);
    expect((await operator.cfs("admin status")).stdout).toMatch(
      /! rack a is down.*\n +- server 1 .*\n +- server 4 .*\n +- .*lack redundancy/,
    );
  });
});
