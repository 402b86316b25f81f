/** Nothing voids the answer to a read that shows a cut, and nothing waits for it without an end. */
import type { InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { CutReads } from "./cut-reads.ts";
import { allPagesOf, KernelPages } from "./kernel-pages.ts";
import type { PageRequest } from "./kernel-pages.ts";

const [ino, pageBytes, sizeBytes] = [5 as InodeNumber, 4096, 70_000];

function requestOf(first: number, count: number): PageRequest {
  return { kind: "read", hasRun: false, pages: { kind: "pages", ino, offsetBytes: first * pageBytes, lengthBytes: count * pageBytes } };
}

function open() {
  const clock = new ManualClock();
  const kernelPages = new KernelPages({ invalidate: (_, done) => done(), isOpen: () => true }, { pageBytes });
  const [leases, state] = [{ hold: () => () => undefined, isLeaving: () => false }, { peekInode: () => ({ inode: { sizeBytes } }) }];
  const cuts = new CutReads({ kernelPages, clock, leases, state } as never);
  const read = (first: number, count: number, answer: unknown = "short") =>
    cuts.run(requestOf(first, count), sizeBytes, sizeBytes, () => answer);
  const directWaitMs = async (): Promise<number> => {
    const [beginMs, direct] = [clock.monotonicMs(), { isAnswered: false }];
    const answered = Promise.resolve(cuts.whenHarmless(ino, 0)).then(() => (direct.isAnswered = true));
    for (let step = 0; step < 500; step++, clock.advance(10)) {
      await new Promise(setImmediate);
      if (direct.isAnswered) break;
    }
    await answered;
    return clock.monotonicMs() - beginMs;
  };
  kernelPages.mayKeepSize(ino, 200_000);
  return { clock, kernelPages, read, directWaitMs };
}

test("each read-ahead fails, and its repetition does not", () => {
  const { read } = open();
  expect(() => read(24, 4)).toThrow("has cut");
  expect(() => read(16, 4)).toThrow("has cut");
  expect([read(16, 4), read(17, 1)]).toEqual(["short", "short"]);
});

test.each([
  ["no", "short"],
  ["a", "has cut"],
])("the last page beside a drop, after a stat that has met %s drop: %s", async (drop, result) => {
  const { kernelPages, read } = open();
  const onSize = kernelPages.asksForSize(ino);
  if (drop === "a") await kernelPages.drop(allPagesOf(ino));
  onSize?.(sizeBytes);
  const dropped = kernelPages.drop(allPagesOf(ino));
  expect(await Promise.try(() => read(17, 1)).catch(String)).toContain(result);
  await dropped;
});

test("a write is read back beside a drop, and its last page does not stay", async () => {
  const { kernelPages, read } = open();
  kernelPages.filled({ kind: "write", pages: { ...allPagesOf(ino), offsetBytes: 60_000, lengthBytes: 10_000 } });
  const dropped = kernelPages.drop(allPagesOf(ino));
  const drop = vi.spyOn(kernelPages, "drop");
  expect(await read(17, 1)).toBe("short");
  expect(drop.mock.calls).toEqual([[requestOf(17, 1).pages]]);
  await dropped;
});

test("a direct answer waits for the hold that ends last", async () => {
  const { clock, read, directWaitMs } = open();
  expect(await directWaitMs()).toBe(0);
  void read(17, 1, new Promise<void>((resolve) => clock.after(150, resolve)));
  expect(() => read(18, 4)).toThrow("has cut");
  expect(await directWaitMs()).toBe(250);
});

test("a direct answer does not wait forever for a read that the full queue of the kernel blocks", async () => {
  const { kernelPages, directWaitMs } = open();
  kernelPages.hold(requestOf(17, 1), new Promise(() => undefined));
  expect(await directWaitMs()).toBe(1_000);
});
