/** The page that may hold bytes behind the kernel's size goes before that size rises. */
import { inodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import type { Notice } from "./invalidate.ts";
import { LastPages } from "./last-pages.ts";

const ino = inodeNumber(2, 1);
const turn = () => new Promise<void>((resolve) => setImmediate(resolve));
const shown = (what: Notice) => ("offsetBytes" in what ? what.offsetBytes : what.kind);

function made() {
  const [dropped, passed] = [[] as unknown[], Promise.withResolvers<void>()];
  const pages = new LastPages({
    clock: new ManualClock(),
    pageBytes: 4096,
    invalidator: {
      passWrites: () => passed.promise,
      invalidate: (what) => turn().then(() => void dropped.push(shown(what))),
      inOrder: (notices) => turn().then(() => void dropped.push(notices.map(shown))),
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
  expect([pages.areHidden(ino, 5_030), dropped]).toEqual([false, []]);
});

test.each(["ends", "sends its request"])("a raise waits until the write under way %s", async (event) => {
  const { pages, pass } = made();
  pages.reading(ino, 8192);
  const passing = pages.passWrites(ino).then(() => "passed");
  expect([pages.areHidden(ino, 6_000), await Promise.race([passing, turn()])]).toEqual([true, undefined]);
  if (event === "ends") pass();
  else void pages.holding(ino, new Promise(() => undefined));
  expect(await passing).toBe("passed");
});

test("the next write cannot begin between the drop and the raise", async () => {
  const { pages, dropped } = made();
  const answer = Promise.withResolvers<number>();
  pages.reading(ino, 8192);
  const written = pages.writing(ino, 0, false, answer.promise);
  const raising = pages.uncover(ino, 6_000);
  answer.resolve(10);
  await written;
  expect(dropped).toEqual([4096, "size"]);
  await raising;
});

test("without a write, one thread sends both", async () => {
  const { pages, dropped } = made();
  pages.reading(ino, 8192);
  await pages.uncover(ino, 6_000);
  expect(dropped).toEqual([[4096, "size"]]);
});

test("a write hears once of a read that has followed the drop", async () => {
  const { pages } = made();
  pages.reading(ino, 8192);
  expect(pages.wasRefilled(ino)).toBe(false);
  await pages.uncover(ino, 6_000);
  pages.reading(ino, 8192);
  expect([pages.wasRefilled(ino), pages.wasRefilled(ino)]).toEqual([true, false]);
});

test("the first write after a raise drops the page of the old size", async () => {
  const { pages, dropped } = made();
  pages.reading(ino, 8192);
  pages.raised(ino, 30_000);
  await pages.writing(ino, 20_000, false, 10);
  expect([pages.writing(ino, 20_000, false, 10), dropped]).toEqual([10, [4096]]);
});
