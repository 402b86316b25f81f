/** Which logs are compacted when all of them together are too long. */
import { expect, test, vi } from "vitest";
import { compactLongest, LogMemory } from "./compact-longest.ts";

test("the longest logs give memory back until half of it is free", () => {
  const compacted: number[] = [];
  const logs = [10, 40, 5, 30, 20].map((keptBytes) => ({ keptBytes, compact: () => void compacted.push(keptBytes) }));
  compactLongest(logs, 105);
  expect(compacted).toEqual([]);
  compactLongest(logs, 100);
  expect(compacted).toEqual([40, 30]);
});

test("an awake log counts at once, and the others are read only now and then", () => {
  const [awake, asleep] = [
    { keptBytes: 10, compact: vi.fn<() => void>() },
    { keptBytes: 40, compact: vi.fn<() => void>() },
  ];
  const memory = new LogMemory([awake]);
  const look = (): void => memory.look([awake, asleep], 100);
  look();
  awake.keptBytes = 70;
  look();
  expect(awake.compact).toHaveBeenCalledOnce();
  [awake.keptBytes, asleep.keptBytes] = [0, 200];
  for (let count = 1; count < 20; count++) look();
  expect(asleep.compact).not.toHaveBeenCalled();
  look();
  expect(asleep.compact).toHaveBeenCalledOnce();
});
