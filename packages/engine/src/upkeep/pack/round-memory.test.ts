/** Who owns the memory of the packer's rounds, and when it goes back. */
import { invariants } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { RoundMemory } from "./round-memory.ts";
import type { TakeBytes } from "./round-memory.ts";

invariants.enabled = true;

/** A round that has filled what it has taken, and runs until `end`. */
function begin(memory: RoundMemory, sizes: readonly number[], value: number) {
  const gate = Promise.withResolvers<void>();
  const takes: TakeBytes[] = [];
  const ended = memory.lend((take) => {
    takes.push(take);
    return gate.promise;
  });
  const take = takes[0] as TakeBytes;
  const end = (): Promise<void> => {
    gate.resolve();
    return ended;
  };
  return { views: sizes.map((sizeBytes, at) => take(sizeBytes).fill(value + at)), take, end };
}

const valuesOf = (views: readonly Uint8Array[]): number[][] => views.map((view) => [...new Set(view)]);

test("rounds share no byte, also beyond the size of an arena", async () => {
  const memory = new RoundMemory(new ManualClock(), 1 << 16);
  const [first, second] = [begin(memory, [100, 50_000, 50_000], 1), begin(memory, [100], 7)];
  expect(valuesOf([...first.views, ...second.views])).toEqual([[1], [2], [3], [7]]);
  await Promise.all([first.end(), second.end()]);
});

test("what a round returns is poisoned, and the next round uses it", async () => {
  const memory = new RoundMemory(new ManualClock(), 1 << 16);
  const first = begin(memory, [100], 1);
  await first.end();
  expect(valuesOf(first.views)).toEqual([[0xdb]]);
  expect(() => first.take(1)).toThrow("only a running round");
  const second = begin(memory, [100], 2);
  expect(second.views[0]?.buffer).toBe(first.views[0]?.buffer);
  await second.end();
});

test("idle memory goes back, but not that of a slow round", async () => {
  const clock = new ManualClock();
  const memory = new RoundMemory(clock, 1 << 16);
  const [slow, quick] = [begin(memory, [100], 1), begin(memory, [100], 2)];
  await quick.end();
  clock.advance(11_000);
  expect(quick.views[0]?.buffer.byteLength).toBe(0);
  expect(valuesOf(slow.views)).toEqual([[1]]);
  await slow.end();
  memory.close();
  expect(slow.views[0]?.buffer.byteLength).toBe(0);
});
