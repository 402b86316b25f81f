import { loadRowsMax } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import type { Caller, Entry } from "../ports/vfs.ts";
import { LoadMeter } from "./load-meter.ts";

const user = (uid: number, pid = 1): Caller => ({ uid, gid: 0, pid, groups: null });
const inode = (number: number): InodeNumber => number as InodeNumber;

test("it counts only between a question and a few seconds of silence", () => {
  const clock = new ManualClock();
  const meter = new LoadMeter(clock);
  expect([meter.counting, meter.take().elapsedMs]).toEqual([null, 0]);
  meter.counting?.onFile(user(1), inode(5), 100);
  meter.counting?.inDirectory(user(1), inode(-1));
  clock.advance(1_000);
  expect(meter.take()).toMatchObject({
    elapsedMs: 1_000,
    total: { operations: 2, writtenBytes: 100 },
    directories: [],
    strays: [{ uid: 1, ino: 5 }],
  });
  clock.advance(6_000);
  expect(meter.counting).toBeNull();
});

test("a heavy directory is counted exactly among very many light ones", () => {
  const meter = new LoadMeter(new ManualClock());
  meter.take();
  for (let count = 2; count < 50_002; count++)
    meter.counting?.inDirectory(user(count % 100 === 0 ? 1 : count), inode(count % 100 === 0 ? 1 : count));
  const { total, directories, users } = meter.take();
  expect([total.operations, directories.length, directories[0]?.operations, users[0]?.uid]).toEqual([50_000, loadRowsMax, 500, 1]);
});

test("a lookup teaches the directory of a file, and an unnamed caller is found by its thread", async () => {
  const meter = new LoadMeter(new ManualClock());
  meter.hints = { directoryOf: () => undefined, userOf: (threadId) => (threadId === 7 ? 1_000 : undefined) };
  meter.take();
  const [caller, found] = [user(2 ** 32 - 1, 7), Promise.resolve({ attributes: { ino: inode(5) } } as Entry)];
  expect(meter.counting?.naming(caller, inode(2), found)).toBe(found);
  await found;
  meter.counting?.reading(caller, inode(5), { lengthBytes: 9, parts: [], release: () => undefined });
  expect(meter.take()).toMatchObject({
    directories: [{ uid: 1_000, ino: 2, operations: 2, readBytes: 9 }],
    files: [{ ino: 5 }],
    strays: [],
  });
});
