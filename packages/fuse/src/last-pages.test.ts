/** The page that may hold bytes behind the kernel's size goes before that size rises. */
import { inodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { LastPages } from "./last-pages.ts";

const ino = inodeNumber(2, 1);
const turn = () => new Promise(setImmediate);

function made() {
  const [dropped, passed] = [[] as number[], Promise.withResolvers<void>()];
  const pages = new LastPages({
    clock: new ManualClock(),
    pageBytes: 4096,
    invalidator: {
      passWrites: () => passed.promise,
      invalidate: (what) => Promise.resolve(void dropped.push("offsetBytes" in what ? what.offsetBytes : -1)),
    },
  });
  return { pages, dropped, pass: passed.resolve };
}

test("a write behind the size drops the last page that was read, also if it fails", async () => {
  const { pages, dropped } = made();
  pages.reading(ino, 8192);
  await expect(pages.writing(ino, 20_000, false, Promise.reject(new Error("quota")))).rejects.toThrow("quota");
  expect(await pages.writing(ino, 20_000, false, 10)).toBe(10);
  expect(dropped).toEqual([4096, 4096]);
});

test("writes before the size, at it, or without a read wait for nothing", () => {
  const { pages, dropped } = made();
  expect(pages.writing(ino, 5_000, false, 10)).toBe(10);
  pages.reading(ino, 8192);
  for (const offsetBytes of [0, 5_010, 5_020]) expect(pages.writing(ino, offsetBytes, false, 10)).toBe(10);
  expect([pages.beforeRaise(ino, 5_030), dropped]).toEqual([null, []]);
});

test.each(["ends", "sends its request"])("a raise drops that page when the write under way %s", async (event) => {
  const { pages, dropped, pass } = made();
  pages.reading(ino, 8192);
  const raising = pages.beforeRaise(ino, 6_000);
  await turn();
  expect(dropped).toEqual([]);
  if (event === "ends") pass();
  else void pages.holding(ino, new Promise(() => undefined));
  await raising;
  expect(dropped).toEqual([4096]);
});

test("the first write after a raise drops the page of the old size", async () => {
  const { pages, dropped } = made();
  pages.reading(ino, 8192);
  pages.raised(ino, 30_000);
  await pages.writing(ino, 20_000, false, 10);
  expect([pages.writing(ino, 20_000, false, 10), dropped]).toEqual([10, [4096]]);
});
