import type { InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { FilePlan, FilePlans } from "@cfs/vfs";
import { expect, test } from "vitest";
import { encodePlannedFiles } from "../format/plan-format.ts";
import { KeptPlans } from "./kept-plans.ts";

const ino = 7 as InodeNumber;

function take(kept: KeptPlans, ticketBytes = 16): FilePlan {
  const places = [{ drive: 0, address: "node:1", ticket: new Uint8Array(ticketBytes) }];
  const segment = { id: 1, generation: 1, k: 1, m: 0, fragmentBytes: 4096, places };
  const plans: FilePlans = new Map();
  kept.take(encodePlannedFiles([{ ino, pieces: [{ kind: "plain", lengthBytes: 1, segment, storedOffsetBytes: 0 }] }]), plans);
  return plans.get(ino) ?? expect.unreachable();
}

test("a plan ends long before its tickets do, and when all are cleared", () => {
  const clock = new ManualClock();
  const kept = new KeptPlans(clock);
  const old = take(kept);
  clock.advance(200_000);
  const young = take(kept);
  clock.advance(200_000);
  expect([old.isUsable, young.isUsable]).toEqual([false, true]);
  kept.clear();
  expect(young.isUsable).toBe(false);
});

test("the oldest plans make room for new ones", () => {
  const kept = new KeptPlans(new ManualClock());
  const plans = Array.from({ length: 4 }, () => take(kept, 5 << 20));
  expect(plans.map(({ isUsable }) => isUsable)).toEqual([false, false, true, true]);
});
