import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { DiskRegistry } from "@cfs/drives";
import { expect, test } from "vitest";
import { DiskExchange } from "./disk-exchange.ts";

const recordOf = (node: number, version: number) => ({ node, version, host: "", drives: [] });

test("a voter gets the disks of 200 servers in 13 reports, and then only what changes", () => {
  const registry = new DiskRegistry({ self: 1, open: [], clock: new ManualClock(), logger: silentLogger });
  const exchange = new DiskExchange(registry);
  const nodes = Array.from({ length: 200 }, (_, index) => index + 1);
  registry.merge(nodes.map((node) => recordOf(node, 5)));
  const report = (): number[] => {
    const question = exchange.question(2, nodes);
    exchange.answered(2, question, {});
    return question.otherDisks.map(({ node }) => node);
  };
  // This one gets no answer.
  exchange.question(2, nodes);
  expect(Array.from({ length: 13 }, report).flat()).toEqual(nodes.filter((node) => node !== 2));
  registry.merge([recordOf(8, 4)]);
  exchange.answered(9, exchange.question(9, null), { disks: recordOf(9, 4) });
  expect([report(), report()]).toEqual([[9], []]);
});
