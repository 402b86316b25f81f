import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import type { Tenure } from "../../shards/tenures.ts";
import { UnnamedSegments } from "./unnamed-segments.ts";

const newTenure = (): Tenure => ({ shard: { state: { superblock: () => null } } }) as Tenure;

test("a segment of an earlier tenure gets no record, also if this node has heard of no sweep", () => {
  let tenure = newTenure();
  const unnamed = new UnnamedSegments({ at: () => tenure }, new ManualClock());
  const write = (): (() => void) => {
    const id = unnamed.nextNumber(0);
    unnamed.add(id);
    return () => unnamed.vet({ type: "publish", segment: { id } } as never);
  };
  const publishOld = write();
  publishOld();
  tenure = newTenure();
  expect(publishOld).toThrow("before its shard left");
  write()();
  expect(publishOld).toThrow("before its shard left");
});
