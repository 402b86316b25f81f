/** Operations at once over a cache that is too small for all of them: each has its turn. */
import { setImmediate } from "node:timers/promises";
import { inodeNumber, systemClock } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Missing } from "@cfs/namespace";
import { expect, test } from "vitest";
import { Leases } from "../leases/leases.ts";
import { lackOf, missRecord, mustWait } from "../ports/miss.ts";
import { allLeased, idleParts } from "../testing/all-leased.ts";
import { Attempts } from "./attempts.ts";

/** Holds so many inodes, the ones that were fetched last; a fetch takes a turn of the loop. */
class SmallCache {
  readonly attempts: Attempts = new Attempts((missing) => this.#fetch(missing), allLeased());
  readonly #countMax: number;
  readonly #known = new Set<InodeNumber>();
  fetches = 0;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  async #fetch(missing: Missing): Promise<void> {
    await setImmediate();
    if (missing.kind !== "inode") throw new Error("only inodes are fetched here");
    this.fetches++;
    this.#known.delete(missing.ino);
    this.#known.add(missing.ino);
    for (const ino of this.#known) if (this.#known.size > this.#countMax) this.#known.delete(ino);
  }

  need(inodes: readonly InodeNumber[]): void {
    for (const ino of inodes) if (!this.#known.has(ino)) missRecord({ kind: "inode", ino, withInline: false });
  }
}

function inodes(first: number, count: number): InodeNumber[] {
  return Array.from({ length: count }, (_, index) => inodeNumber(first + index, 0));
}

test("three that need more than there is room for are all done", async () => {
  const cache = new SmallCache(5);
  const wanted = [1, 11, 21].map((first) => inodes(first, 4));
  const done = wanted.map(async (ones, index) =>
    cache.attempts.run(() => {
      cache.need(ones);
      return index;
    }),
  );
  expect(await Promise.all(done)).toEqual([0, 1, 2]);
  expect(cache.fetches).toBeLessThan(2_000);
});

test("one that waits for something else lets others fetch meanwhile, also for what it runs itself", async () => {
  const cache = new SmallCache(5);
  let isReady = false;
  const stepOf = (ones: readonly InodeNumber[]) => (): Promise<string> => {
    cache.need(ones);
    if (!isReady) {
      mustWait(async () => {
        await cache.attempts.run(() => cache.need(inodes(31, 4)));
        isReady = true;
      });
    }
    return Promise.resolve(cache.attempts.run(() => (cache.need(inodes(41, 4)), "done")));
  };
  const both = [inodes(1, 4), inodes(11, 4)].map(async (ones) => cache.attempts.run(stepOf(ones)));
  expect(await Promise.all(both)).toEqual(["done", "done"]);
});

test("what one operation needs and the cache never holds is an error, and the next has its turn", async () => {
  const cache = new SmallCache(3);
  const tooMuch = cache.attempts.run(() => cache.need(inodes(1, 4)));
  const next = cache.attempts.run(() => cache.need(inodes(11, 3)));
  await expect(tooMuch).rejects.toThrow("gave up after 10000 attempts");
  await next;
  await expect(
    cache.attempts.run(() => {
      cache.need(inodes(21, 1));
      throw new Error("of the step");
    }),
  ).rejects.toThrow("of the step");
});

test("an operation that has leases takes the others in their order before it fetches what they are for", async () => {
  const log: string[] = [];
  const leases: Leases = new Leases({
    ...idleParts(systemClock()),
    take: async (wanted) => {
      log.push(`take ${wanted.map(({ key }) => key % 65_536).join()}`);
      leases.granted(wanted.map((one) => ({ ...one, number: log.length })));
    },
  });
  const attempts = new Attempts((missing) => {
    log.push(`fetch ${missing.kind}`);
    return Promise.resolve();
  }, leases);
  const steps = [
    lackOf({ kind: "xattr", ino: inodeNumber(1, 5), name: "user.x" }, "write"),
    // Leased when the step ran, and given back right after it.
    lackOf({ kind: "inode", ino: inodeNumber(1, 2), withInline: false }, null),
    lackOf({ kind: "inode", ino: inodeNumber(1, 2), withInline: false }, null),
  ];
  await attempts.run(() => {
    const reason = steps.shift();
    if (reason !== undefined) missRecord(reason.record, reason.mode);
  });
  expect(log).toEqual(["take 5", "take 2", "fetch inode"]);
});
