import fc from "fast-check";
import { expect, test } from "vitest";
import { HandOver, handOverAreas } from "./hand-over.ts";
import type { MapMemory } from "./hand-over.ts";

function newFile(): MapMemory {
  const parts = new Map<number, ArrayBuffer>();
  return (offsetBytes, lengthBytes) => {
    const memory = parts.get(offsetBytes) ?? new ArrayBuffer(lengthBytes);
    parts.set(offsetBytes, memory);
    return { memory, release: (from, length) => void new Uint8Array(memory, from, length).fill(0) };
  };
}

const step = fc.record({
  kind: fc.constantFrom("put", "put", "delete", "look up", "forget", "restart"),
  key: fc.nat(9),
  length: fc.constantFrom(0, 7, 80, 4_000, 3 << 20),
});

test("each worker finds what the one before has kept", () => {
  const property = fc.property(fc.array(step, { minLength: 60, maxLength: 80 }), (steps) => {
    const [file, records, counts] = [newFile(), new Map<number, number[]>(), new Map<number, number>()];
    let handOver = new HandOver(file);
    for (const [index, { kind, key, length }] of steps.entries()) {
      if (kind === "restart") handOver = new HandOver(file);
      else if (kind === "put") {
        handOver.shelf("requests").put(key, [index], new Uint8Array(length).fill(index));
        records.set(key, [index, length, length && index]);
      } else if (kind === "delete") {
        handOver.shelf("requests").delete(key);
        records.delete(key);
      } else {
        for (let ino = 1; ino <= 200 * key; ino++) {
          handOver.lookups[kind === "forget" ? "subtract" : "add"](ino, 1);
          counts.set(ino, Math.max(0, (counts.get(ino) ?? 0) + (kind === "forget" ? -1 : 1)));
        }
      }
    }
    const last = new HandOver(file);
    const found = last.shelf("requests").all();
    expect(new Map(found.map(({ key, values, bytes }) => [key, [...values, bytes.length, bytes.at(-1) ?? 0]]))).toEqual(records);
    expect([...counts].filter(([ino, count]) => last.lookups.get(ino) !== count)).toEqual([]);
    expect(last.lookups.size).toBe([...counts.values()].filter(Boolean).length);
  });
  fc.assert(property, { numRuns: 10, seed: 1 });
});

test("of a record that was being replaced, the newer one counts", () => {
  const file = newFile();
  const shelf = new HandOver(file).shelf("facts");
  for (const value of [1, 2, 3]) shelf.put(7, [value]);
  // The second record is on its shelf again, and lies behind the third.
  new Float64Array(file(handOverAreas.shelves, 0).memory)[9] = 1;
  expect(new HandOver(file).shelf("facts").all()).toMatchObject([{ key: 7, values: [3] }]);
});

test("a hand-over of a later release is refused", () => {
  const file = newFile();
  new Float64Array(file(handOverAreas.header, 4096).memory)[0] = 99;
  expect(() => new HandOver(file)).toThrow("in version 99");
});
