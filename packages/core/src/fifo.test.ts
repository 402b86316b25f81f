import { expect, test } from "vitest";
import { Fifo } from "./fifo.ts";

test("gives back what it got, in order, over many pushes and shifts", () => {
  const queue = new Fifo<number>();
  let [next, expected] = [0, 0];
  for (let round = 0; round < 5000; round++) {
    for (let count = round % 4; count > 0; count--) queue.push(next++);
    if (round % 2 === 0) expect(queue.shift()).toBe(expected < next ? expected++ : undefined);
  }
  expect(queue.length).toBe(next - expected);
  expect([queue.first, queue.last]).toEqual([expected, next - 1]);
  expect([...queue].slice(0, 3)).toEqual([expected, expected + 1, expected + 2]);
  queue.unshift([-2, -1]);
  expect(queue.takeAll().slice(0, 3)).toEqual([-2, -1, expected]);
  expect([queue.length, queue.first, queue.last, queue.shift()]).toEqual([0, undefined, undefined, undefined]);
});
