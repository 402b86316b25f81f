/** Which invalidations wait for each other. */
import { setImmediate } from "node:timers/promises";
import { inodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { Invalidator, pageThreadsMax } from "./invalidate.ts";

/** Each write to this kernel waits until the test ends it. */
function opened(): { readonly invalidator: Invalidator; readonly writes: (() => void)[] } {
  const writes: (() => void)[] = [];
  return { invalidator: new Invalidator({ notify: () => new Promise((resolve) => writes.push(() => resolve([0]))) }), writes };
}

test("locked pages of one file hold up neither other files nor attributes", async () => {
  const { invalidator, writes } = opened();
  const locked = invalidator.invalidate({ kind: "inode", ino: inodeNumber(9, 1) });
  await setImmediate();
  const others = [
    invalidator.invalidate({ kind: "inode", ino: inodeNumber(10, 1) }),
    invalidator.invalidate({ kind: "attributes", ino: inodeNumber(9, 1) }),
  ];
  await setImmediate();
  expect(writes).toHaveLength(3);
  for (const end of writes) end();
  await Promise.all([locked, ...others]);
});

test("many files take turns with the threads", async () => {
  const { invalidator, writes } = opened();
  const all = Array.from({ length: 2 * pageThreadsMax }, (_, slot) => invalidator.invalidate({ kind: "inode", ino: inodeNumber(9, slot) }));
  for (let round = 0; round < 2; round++) {
    await setImmediate();
    expect(writes).toHaveLength(pageThreadsMax);
    for (const end of writes.splice(0)) end();
  }
  await Promise.all(all);
});
