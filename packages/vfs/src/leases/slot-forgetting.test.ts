/** A slot is given back while programs read, with a model of the kernel's locked pages. */
import { inodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Attempts } from "../commands/attempts.ts";
import { idleParts } from "../testing/all-leased.ts";
import type { Invalidation } from "../vfs.ts";
import { Leases } from "./leases.ts";
import { PageGate } from "./page-gate.ts";
import { forgetAllSlots, forgetLease, invalidationsMax } from "./slot-forgetting.ts";
import type { SlotForgettingParts } from "./slot-forgetting.ts";

const ino = inodeNumber(9, 4);

test.each([
  { readMs: 30, stepBytes: 4096, lockBytes: 4096 },
  { readMs: 300, stepBytes: 4096, lockBytes: 4096 },
  { readMs: 30, stepBytes: 1024, lockBytes: 4096 },
  { readMs: 30, stepBytes: 4096, lockBytes: 32_768 },
])("the kernel forgets all pages although slow reads never end: %j", async ({ readMs, stepBytes, lockBytes }) => {
  const clock = new ManualClock();
  const pause = (delayMs: number): Promise<void> => new Promise((resolve) => void clock.after(delayMs, resolve));
  const [locks, cached] = [new Map<number, Promise<unknown>>(), new Set<number>()];
  let leftCount: number | null = null;
  const drop = async (what: Invalidation): Promise<void> => {
    for (const page of what.kind === "pages" ? [Math.floor(what.offsetBytes / lockBytes)] : [...locks.keys()]) {
      await locks.get(page);
      cached.delete(page);
    }
  };
  const leases: Leases = new Leases({
    ...idleParts(clock),
    forget: (slot, keep, gate) => forgetLease(parts, slot, keep, gate),
    release: () => (leftCount = cached.size),
  });
  const invalidate = (what: Invalidation, resolve: () => void): unknown => drop(what).then(resolve);
  const parts = { clock, leases, references: { openIn: () => [ino] }, invalidate } as unknown as SlotForgettingParts;
  const attempts = new Attempts(() => Promise.resolve(), leases);
  const read = async (reader: number): Promise<void> => {
    await pause((reader * readMs) / 3);
    for (let offsetBytes = reader << 24; leases.isHeld(ino); offsetBytes += stepBytes) {
      const page = Math.floor(offsetBytes / lockBytes);
      const fill = (): Promise<void> => {
        cached.add(page);
        return pause(readMs);
      };
      const pages = { kind: "pages", ino, offsetBytes, lengthBytes: stepBytes } as const;
      locks.set(page, Promise.resolve(attempts.run(() => leases.runForPages(pages, fill))));
      await locks.get(page);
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
  ["a recall", (parts: SlotForgettingParts) => forgetLease(parts, 4, "none", new PageGate(4096))],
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
  const parts = { clock: new ManualClock(), leases: { isTrusted: () => true }, references, invalidate };
  const forgetting = forget(parts as unknown as SlotForgettingParts);
  await expect.poll(() => forgotten.size).toBe(inodes.length + 1);
  unlocked.resolve();
  await forgetting;
  expect([forgotten.has(ino), forgotten.has("namesOf"), waitingMax <= invalidationsMax + 2]).toEqual([true, true, true]);
});

test("a release that cannot wait for locked pages still waits for the names", async () => {
  const clock = new ManualClock();
  let namesForgotten = (): void => undefined;
  const invalidate = (what: Invalidation, done: () => void): void => {
    if (what.kind === "attributes") done();
    if (what.kind === "namesOf") namesForgotten = done;
  };
  const parts = { clock, leases: { isTrusted: () => true, isBlocked: () => true }, references: { isOpen: () => true }, invalidate };
  let isReleased = false;
  const released = forgetLease(parts as unknown as SlotForgettingParts, ino, "none", new PageGate(4096)).then(() => (isReleased = true));
  await clock.run(100);
  expect(isReleased).toBe(false);
  namesForgotten();
  await released;
});
