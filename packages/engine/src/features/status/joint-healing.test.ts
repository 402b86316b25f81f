import { progressOf } from "@cfs/core";
import { expect, test } from "vitest";
import { JointHealing } from "./joint-healing.ts";

test("the progress goes on while shards move to one node, and begins anew with the next work", () => {
  const healing = new JointHealing();
  const shown = (isCurrent: boolean, ...nodes: [number, number][]): string | null => {
    const sum = healing.update(new Map(nodes.map(([done, left], node) => [node, progressOf(done, left, 1)])), isCurrent);
    return sum && `${sum.doneBytes} of ${sum.totalBytes}`;
  };
  expect(shown(true, [10, 40], [20, 30])).toBe("30 of 100");
  expect(shown(false, [15, 35])).toBe("35 of 100");
  expect(shown(false, [15, 65], [20, 30])).toBe("35 of 100");
  expect(shown(true, [20, 60])).toBe("40 of 100");
  expect(shown(true)).toBeNull();
  expect(shown(true, [1, 9])).toBe("1 of 10");
});
