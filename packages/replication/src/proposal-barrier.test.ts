import { expect, test } from "vitest";
import { ProposalBarrier } from "./proposal-barrier.ts";

test("proposals wait while it holds, and then pass in their order before any later one", async () => {
  const barrier = new ProposalBarrier();
  const passed: string[] = [];
  const propose = (name: string): Promise<number> => barrier.behind(async () => passed.push(name));
  const all = [propose("before")];
  barrier.hold();
  all.push(propose("first"));
  // The coordinator repeats a call whose answer is lost.
  barrier.hold();
  all.push(propose("second"));
  expect([barrier.isHolding, passed]).toEqual([true, ["before"]]);
  barrier.open();
  all.push(propose("later"));
  barrier.open();
  expect([barrier.isHolding, passed]).toEqual([false, ["before", "first", "second", "later"]]);
  expect(await Promise.all(all)).toEqual([1, 2, 3, 4]);
});

test("a proposal that fails gets its error, and stops no other", async () => {
  const barrier = new ProposalBarrier();
  barrier.hold();
  const both = [barrier.behind(() => Promise.reject(new Error("the epoch is over"))), barrier.behind(() => Promise.resolve(1))];
  barrier.open();
  expect(await Promise.allSettled(both)).toMatchObject([{ reason: { message: "the epoch is over" } }, { value: 1 }]);
});
