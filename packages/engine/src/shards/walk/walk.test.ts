/** The pace, the progress and the end of a walk, and its pages. */
import { rootInode } from "@cfs/core";
import { decodeCommand, encodeCommand, keepItemsMax, live } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { namePages, pagesOf } from "./pages.ts";
import { Rest, Walk } from "./walk.ts";

const numbers = [1, 2, 3, 4, 5, 6];

function numbersAfter(cursor: number, onRead?: () => unknown) {
  return pagesOf<number>(2, async (last) => {
    onRead?.();
    return numbers.filter((one) => one > (last ?? cursor)).slice(0, 2);
  });
}

test("a run ends at its limit or a failure, and the next one goes on at the stored cursor", async () => {
  const walk = new Walk();
  const seen: number[] = [];
  const lasts: boolean[] = [];
  const run = (pagesMax: number, failsAt = 0): Promise<boolean> =>
    walk.run({
      pages: numbersAfter(seen.at(-1) ?? 0),
      step: async ({ items, isLast }) => {
        if (items.includes(failsAt)) throw new Error("no leader");
        seen.push(...items);
        lasts.push(isLast);
      },
      pagesMax,
    });
  expect([await run(1), walk.doneCount]).toEqual([false, 2]);
  await expect(run(9, 5)).rejects.toThrow("no leader");
  expect([await run(9), walk.doneCount, seen, lasts]).toEqual([true, 6, numbers, [false, false, false, true]]);
});

test.each(["closed", "unwanted"])("a walk that is %s reads no further page", async (why) => {
  const walk = new Walk();
  let readCount = 0;
  const isWhole = await walk.run({
    pages: numbersAfter(0, () => readCount++),
    step: async () => why === "closed" && walk.close(),
    isWanted: () => why === "closed" || readCount === 0,
  });
  expect([isWhole, readCount]).toEqual([false, 1]);
});

test("one turn holds the read and the step of a page", async () => {
  let story = "";
  await new Walk().run({
    pages: numbersAfter(0, () => (story += "r")),
    step: async () => (story += "s"),
    inTurn: (work) => {
      story += "(";
      return work().finally(() => (story += ")"));
    },
    pagesMax: 2,
  });
  expect(story).toBe("(rs)(rs)");
});

test("the rest grows with the time of the reads, and not with that of the steps", async () => {
  let nowMs = 0;
  const rest = new Rest({ monotonicMs: () => nowMs }, 9);
  await new Walk().run({ pages: rest.after(numbersAfter(0, () => (nowMs += 10))), step: async () => (nowMs += 1_000) });
  nowMs += 9 * 40 - 1;
  expect(rest.isOver).toBe(false);
  nowMs++;
  expect(rest.isOver).toBe(true);
});

test("each name comes once, over pages and shards, and only from directories that are entered", async () => {
  await using bed = await EngineBed.start({ shardCount: 3 });
  const files = await Promise.all(Array.from({ length: 600 }, (_, at) => bed.create(at % 2)));
  await bed.create(2);
  const seen: number[] = [];
  for await (const { items, enter } of namePages(bed.engine.views, live, { ino: rootInode })) {
    enter.push(...items.filter(({ name }) => name === "d1"));
    seen.push(...items.filter(({ kind }) => kind === "file").map(({ ino }) => ino));
  }
  expect(seen.toSorted((one, other) => one - other)).toEqual(files.toSorted((one, other) => one - other));
});

test("a page that names with one hash have made longer fits the commands of retention", async () => {
  await using bed = await EngineBed.start();
  const { keep, shards } = bed.engine;
  const files = await Promise.all(Array.from({ length: keepItemsMax + 1 }, () => bed.create()));
  keep.retention.walk.close();
  const run = vi.spyOn(shards.first, "run");
  await keep.defaults.arrive(rootInode, files);
  expect(keep.retention.ownSums.waitingCount).toBe(files.length);
  // A replica has only the bytes of a command.
  for (const [command] of run.mock.calls) expect(decodeCommand(encodeCommand(command))).toEqual(command);
});
