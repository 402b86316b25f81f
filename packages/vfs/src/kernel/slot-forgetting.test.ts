/** A slot is given back while programs read, with a model of the kernel's locked pages. */
import { inodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Durability } from "../backlog/durability.ts";
import { Attempts } from "../commands/attempts.ts";
import { Leases } from "../leases/leases.ts";
import { PageGate } from "../leases/page-gate.ts";
import type { Invalidation } from "../ports/vfs.ts";
import { idleParts } from "../testing/all-leased.ts";
import { allPagesOf, KernelPages } from "./kernel-pages.ts";
import type { PageRequest } from "./kernel-pages.ts";
import { forgetAllSlots, forgetLease, givingBack, invalidationsMax } from "./slot-forgetting.ts";
import type { SlotForgettingParts } from "./slot-forgetting.ts";

const ino = inodeNumber(9, 4);

/** A drop goes up the file, and waits at each locked page. */
class PageCache {
  readonly locks: Map<number, Promise<unknown>> = new Map();
  readonly valid: Set<number> = new Set();
  readonly pages: KernelPages;
  readonly #pageBytes: number;

  constructor(pageBytes = 4096, folioBytesMax = 0) {
    this.#pageBytes = pageBytes;
    this.pages = new KernelPages(
      { invalidate: (what, resolve) => void this.#drop(what).then(resolve), isOpen: () => true },
      { pageBytes, folioBytesMax },
    );
  }

  async #drop(what: Invalidation): Promise<void> {
    const { offsetBytes, lengthBytes, lane } = what.kind === "pages" ? what : allPagesOf(ino);
    const isInside = (page: number): boolean =>
      (page + 1) * this.#pageBytes > offsetBytes && (lengthBytes === 0 || page * this.#pageBytes < offsetBytes + lengthBytes);
    for (const page of [...this.locks.keys(), ...this.valid].filter(isInside).toSorted((one, other) => one - other)) {
      if (lane === "unlessLocked" && this.locks.has(page)) return;
      await this.locks.get(page);
      this.valid.delete(page);
    }
  }

  /** For a request that is never answered. */
  hold(kind: PageRequest["kind"], offsetBytes: number, lengthBytes: number, locked: readonly number[]): void {
    const { promise } = Promise.withResolvers();
    for (const page of locked) this.valid.delete(page);
    for (const page of locked) this.locks.set(page, promise);
    this.pages.hold({ kind, pages: { kind: "pages", ino, offsetBytes, lengthBytes }, hasRun: false }, promise);
  }
}

test.each([
  { readMs: 30, stepBytes: 4096, lockBytes: 4096 },
  { readMs: 300, stepBytes: 4096, lockBytes: 4096 },
  { readMs: 30, stepBytes: 1024, lockBytes: 4096 },
  { readMs: 30, stepBytes: 4096, lockBytes: 32_768 },
])("the kernel forgets all pages although slow reads never end: %j", async ({ readMs, stepBytes, lockBytes }) => {
  const [clock, cache] = [new ManualClock(), new PageCache(lockBytes)];
  const pause = (delayMs: number): Promise<void> => new Promise((resolve) => void clock.after(delayMs, resolve));
  let leftCount: number | null = null;
  const leases: Leases = new Leases({
    ...idleParts(clock),
    forget: (slot, keep, gate) => forgetLease(parts, slot, keep, gate),
    release: () => (leftCount = [...cache.valid].filter((page) => !cache.locks.has(page)).length),
  });
  const parts = { clock, leases, references: { openIn: () => [ino] }, kernelPages: cache.pages } as unknown as SlotForgettingParts;
  const attempts = new Attempts(() => Promise.resolve(), leases);
  const read = async (reader: number): Promise<void> => {
    await pause((reader * readMs) / 3);
    for (let offsetBytes = reader << 24; leases.isHeld(ino); offsetBytes += stepBytes) {
      const page = Math.floor(offsetBytes / lockBytes);
      const request: PageRequest = { kind: "read", pages: { kind: "pages", ino, offsetBytes, lengthBytes: stepBytes }, hasRun: false };
      const fill = (): Promise<unknown> => {
        request.hasRun = true;
        cache.pages.filled(request);
        return pause(readMs).then(() => cache.valid.add(page));
      };
      const answer = Promise.resolve(attempts.run(() => leases.runForPages(ino, false, fill)));
      cache.locks.set(page, answer);
      cache.pages.hold(request, answer);
      await answer;
      cache.locks.delete(page);
    }
  };
  leases.granted([{ key: 4, mode: "read", number: 1 }]);
  const reading = Promise.all([0, 1, 2].map(read));
  await clock.run(readMs);
  leases.recall({ key: 4, mode: "none", number: 1 });
  await clock.run(100 * readMs);
  expect(leftCount).toBe(0);
  await reading;
});

test.each([
  ["a write that has locked its last page", "write", [3]],
  ["a write into valid pages", "write", []],
  ["a read", "read", [1, 2, 3]],
] as const)("a drop leaves no valid page beside %s", async (_what, kind, locked) => {
  for (const isLate of [false, true]) {
    const cache = new PageCache();
    for (let page = 0; page < 6; page++) cache.valid.add(page);
    const early = isLate ? cache.pages.drop(allPagesOf(ino)) : null;
    cache.hold(kind, 5_000, 8_000, locked);
    await (early ?? cache.pages.drop(allPagesOf(ino)));
    expect([...cache.valid]).toEqual([]);
  }
});

test.each([
  ["write", [20, 21, 22, 23]],
  ["read", [16, 17, 18, 19, 20, 21, 22, 23]],
] as const)("a drop passes a %s that has locked a large folio", async (kind, locked) => {
  const cache = new PageCache(4096, 16 * 4096);
  for (let page = 0; page < 50; page++) cache.valid.add(page);
  cache.hold(kind, 21 * 4096, 100, locked);
  await cache.pages.drop(allPagesOf(ino));
  expect([...cache.valid]).toEqual([]);
});

test("a drop waits for a read that fetches a record, until that needs more", async () => {
  const [cache, { promise }] = [new PageCache(), Promise.withResolvers()];
  const request: PageRequest = { kind: "read", pages: { kind: "pages", ino, offsetBytes: 0, lengthBytes: 4096 }, hasRun: false };
  cache.locks.set(0, promise);
  cache.pages.waits(request, true);
  cache.pages.hold(request, promise);
  const dropped = cache.pages.drop(allPagesOf(ino));
  await new ManualClock().run(1);
  expect(cache.pages.isDropping(ino)).toBe(true);
  cache.pages.waits(request, false);
  await dropped;
  // The file had 768 bytes when the request came.
  expect([256, 768, 900].map((sizeBytes) => cache.pages.cutShownBy(request.pages, sizeBytes, 768))).toEqual(["yes", "no", "no"]);
  expect(request.hasMetDrop).toBe(true);
  cache.pages.mayKeepSize(ino, 1_000);
  expect(cache.pages.cutShownBy(request.pages, 900, 0), "a size under an earlier lease").toBe("yes");
  cache.pages.knowsEnd(ino);
  expect(cache.pages.cutShownBy(request.pages, 900, 0)).toBe("no");
});

test("a write learns that a drop and a read may have replaced its bytes", async () => {
  const { pages } = new PageCache();
  const some = { kind: "pages", ino, offsetBytes: 0, lengthBytes: 9 } as const;
  pages.filled({ kind: "read", pages: some });
  expect(pages.mayLack(some)).toBe(false);
  await pages.drop(allPagesOf(ino));
  pages.filled({ kind: "read", pages: some });
  expect([pages.mayLack(some), pages.mayLack(some)]).toEqual([true, false]);
});

test.each([
  ["nobody has dropped the pages", true, "a release leaves no valid page"],
  ["the cache has forgotten a write", false, "a release passes no write"],
])("a release fails its assertion if %s", (_what, hasPages, message) => {
  const [{ pages }, durability] = [new PageCache(), new Durability({ memoryBytesMax: 1 << 20 })];
  if (hasPages) pages.filled({ kind: "read", pages: allPagesOf(ino) });
  else durability.submit(1, 1, false, "payload", 0, ino);
  const state = { inUse: () => [], peekInode: () => undefined, dropUnleased: () => undefined };
  const parts = { state, durability, kernelPages: pages, leases: { isHeld: () => false }, references: { isOpen: () => true } };
  const { release } = givingBack(() => parts as unknown as SlotForgettingParts);
  expect(() => release({ key: ino, mode: "none", number: 1 }, { kept: [], isAhead: true })).toThrow(message);
});

test.each([
  ["a recall", (parts: SlotForgettingParts) => forgetLease(parts, 4, "none", new PageGate())],
  ["the end of all leases", forgetAllSlots],
])("after %s, few invalidations of 100,000 inodes wait at a time, and a locked page stops no other", async (_what, forget) => {
  const inodes = Array.from({ length: 100_000 }, (_, count) => inodeNumber(count + 10, 4));
  const [forgotten, unlocked] = [new Set<number | string>(), Promise.withResolvers<void>()];
  let [waiting, waitingMax] = [0, 0];
  const invalidate = async (what: Invalidation, resolve: () => void): Promise<void> => {
    waitingMax = Math.max(waitingMax, ++waiting);
    await (what.kind === "inode" ? unlocked.promise : Promise.resolve());
    forgotten.add(what.kind === "namesOf" ? what.kind : "ino" in what ? what.ino : 0);
    waiting--;
    resolve();
  };
  const references = { open: () => [ino], openIn: () => [ino], isOpen: () => false, lookedUp: () => inodes, lookedUpIn: () => inodes };
  const kernelPages = new KernelPages({ invalidate: (what, done) => void invalidate(what, done), isOpen: () => true }, { pageBytes: 4096 });
  const parts = { clock: new ManualClock(), leases: { isTrusted: () => true }, references, invalidate, kernelPages };
  const forgetting = forget(parts as unknown as SlotForgettingParts);
  await expect.poll(() => forgotten.size).toBe(inodes.length + 1);
  unlocked.resolve();
  await forgetting;
  expect([forgotten.has(ino), forgotten.has("namesOf"), waitingMax <= invalidationsMax + 2]).toEqual([true, true, true]);
});
