/** What is taken at a time: whole batches, in order, and no more than the copies of the engine should hold in memory. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { PendingWrites } from "./pending-writes.ts";
import type { TakenWrites } from "./pending-writes.ts";

const mebibyte = 1024 * 1024;

test("whole batches are taken until they are large, and a large one alone", () => {
  const pending = new PendingWrites();
  const sizes = [1.5, 1.5, 0.5, 5, 0.5];
  sizes.forEach((size, at) => pending.write([{ key: `k${at}`, value: new Uint8Array(size * mebibyte) }]));
  const taken: string[][] = [];
  for (let one = pending.take(); one !== null; one = pending.take()) {
    taken.push(one.writes.map(({ key }) => key));
    pending.done(one);
  }
  expect(taken).toEqual([["k0", "k1"], ["k2", "k3"], ["k4"]]);
  expect(pending.sizeBytes).toBe(0);
  expect(pending.entryCount).toBe(0);
});

test("a read finds the newest value, in any order of writes, reads and flushes", () => {
  expect.hasAssertions();
  const step = fc.tuple(fc.constantFrom("write", "read", "flush"), fc.constantFrom("a", "b"));
  fc.assert(
    fc.property(fc.array(step, { minLength: 40 }), (steps) => {
      const pending = new PendingWrites();
      const newest = new Map<string, Uint8Array>();
      const engine = new Map<string, Uint8Array | null>();
      let taken: TakenWrites | null = null;
      for (const [at, [action, key]] of steps.entries()) {
        if (action === "write") {
          newest.set(key, Uint8Array.of(at));
          pending.write([{ key, value: Uint8Array.of(at) }]);
        } else if (action === "read") expect(pending.get(key) ?? engine.get(key)).toEqual(newest.get(key));
        else if (taken === null) taken = pending.take();
        else {
          for (const write of taken.writes) engine.set(write.key, write.value);
          pending.done(taken);
          taken = null;
        }
      }
    }),
  );
});

test("a flush leaves out the long values that it also replaces", () => {
  const pending = new PendingWrites();
  for (const size of [200, 0, 300, 1]) pending.write([{ key: "a", value: size === 0 ? null : new Uint8Array(size) }]);
  expect(pending.take()?.writes.map(({ value }) => value?.length)).toEqual([undefined, 300, 1]);
});
