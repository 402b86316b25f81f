/** Which invalidations wait for each other, and which are sent twice. */
import { setImmediate } from "node:timers/promises";
import { inodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { Invalidator, notifyThreadsMax } from "./invalidate.ts";

/** Each write to this kernel waits until the test ends it. */
function opened(): { readonly invalidator: Invalidator; readonly writes: (() => void)[] } {
  const writes: (() => void)[] = [];
  return { invalidator: new Invalidator({ notify: () => new Promise((resolve) => writes.push(() => resolve([0]))) }), writes };
}

test("locked pages of one slot hold up neither other slots nor names", async () => {
  const { invalidator, writes } = opened();
  const locked = invalidator.invalidate({ kind: "inode", ino: inodeNumber(9, 1) });
  await setImmediate();
  const others = [invalidator.invalidate({ kind: "inode", ino: inodeNumber(9, 2) }), invalidator.invalidate({ kind: "names" })];
  await setImmediate();
  expect(writes).toHaveLength(3);
  for (const end of writes) end();
  await Promise.all([locked, ...others]);
});

test("many slots take turns with the threads", async () => {
  const { invalidator, writes } = opened();
  const all = Array.from({ length: 2 * notifyThreadsMax }, (_, slot) =>
    invalidator.invalidate({ kind: "inode", ino: inodeNumber(9, slot) }),
  );
  for (let round = 0; round < 2; round++) {
    await setImmediate();
    expect(writes).toHaveLength(notifyThreadsMax);
    for (const end of writes.splice(0)) end();
  }
  await Promise.all(all);
});

test("names are invalidated once more when the kernel was reading a listing meanwhile", async () => {
  const { invalidator, writes } = opened();
  invalidator.listed(7, true);
  const first = invalidator.invalidate({ kind: "names" });
  for (const isOpen of [true, true, false]) {
    await setImmediate();
    writes.at(-1)?.();
    invalidator.listed(7, isOpen);
  }
  await first;
  expect(writes).toHaveLength(2);
});
