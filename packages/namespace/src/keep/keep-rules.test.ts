/** The edges of locks and caches: what must not end a lock, escape one, or become evictable. */
import { errnoByCode, rootInode } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { expect, test } from "vitest";
import { inodeFlag } from "../state/records.ts";
import { Shell } from "../testing/shell.ts";
import { isCached, isCacheOnly, isKeptTop } from "./cache-marks.ts";
import { dateSecMax } from "./keep-records.ts";
import type { KeepChange, TopUse } from "./keep-records.ts";
import { isOpenElsewhere, legalHoldName, lockOf, openElsewhereName, openElsewhereValue, retainUntilName, xattrLocks } from "./retention.ts";

const { INVALID, IS_DIRECTORY, NOT_DIRECTORY, NOT_EMPTY, NOT_FOUND, NOT_PERMITTED, NOT_SUPPORTED } = errnoByCode;
const time = { sec: 1, nsec: 0 };
const defaults = [{ root: rootInode, path: "/", keepSec: 1, afterSec: 1 }];

class Bed extends Shell {
  readonly file = this.make("f", "file", 0o666);

  /** The mount forgets its inodes, as after a recall. */
  keep(change: KeepChange): number {
    this.world.client.inodes.clear();
    return this.run({ type: "changeKeep", change });
  }

  top(target: InodeNumber, use: TopUse): number {
    return this.keep({ kind: "top", target, use });
  }

  lock(name: string, value: string | null, ino = this.file): number {
    return this.setXattr(ino, name, value === null ? null : Buffer.from(value), { flags: xattrLocks });
  }
}

test.each([
  [retainUntilName, "500"],
  [legalHoldName, "1"],
])("%s alone keeps root from ending the lock", (name, value) => {
  const bed = new Bed();
  expect([bed.lock(name, value), bed.lock(name, value)]).toEqual([0, 0]);
  expect([bed.setFlags(bed.file, 0), bed.lock(name, null), bed.unlink("f")]).toEqual([NOT_PERMITTED, NOT_PERMITTED, NOT_PERMITTED]);
});

test("only a proper date or hold locks a file, and no copy of an attribute does", () => {
  const bed = new Bed();
  for (const date of ["", "0", "-5", "1e3", "05", String(dateSecMax + 1)]) expect(bed.lock(retainUntilName, date), date).toBe(INVALID);
  expect([bed.lock(legalHoldName, "2"), bed.lock("system.cfs.cache", "1")]).toEqual([INVALID, INVALID]);
  bed.setXattr(bed.file, legalHoldName, Buffer.from("1"));
  expect(bed.world.inode(bed.file)).toMatchObject({ flags: 0, xattrNames: [] });
  expect(bed.lock(retainUntilName, String(dateSecMax))).toBe(0);
  expect(lockOf(bed.world.server, bed.world.inode(bed.file))).toEqual({ untilSec: dateSecMax, isHeld: false });
});

test("a lock is refused where it would protect nothing", () => {
  const bed = new Bed();
  const parent = bed.make("cache", "directory", 0o777);
  bed.top(parent, "cache");
  const targets = [rootInode, bed.make("pipe", "fifo", 0o666), bed.make("f", "file", 0o666, { parent }), bed.file, bed.world.newInode()];
  bed.unlink("f");
  const errnos = [IS_DIRECTORY, INVALID, NOT_SUPPORTED, NOT_FOUND, NOT_FOUND];
  expect(targets.map((target) => bed.keep({ kind: "hold", target, isHeld: true, time }))).toEqual(errnos);
  expect(targets.slice(0, 4).map((target) => bed.lock(legalHoldName, "1", target))).toEqual(errnos.slice(0, 4));
});

test("a server extends a running date, and the file is immutable afterwards if it was before", async () => {
  const bed = new Bed();
  const target = bed.file;
  bed.setFlags(target, inodeFlag.immutable);
  for (const untilSec of [500, 500, 600]) expect(bed.keep({ kind: "date", target, untilSec, time })).toBe(0);
  expect(await bed.world.server.keep.list("locked", null, 9)).toEqual([{ ino: target, dueSec: 600 }]);
  expect(bed.keep({ kind: "date", target, untilSec: 0, time: { sec: 600, nsec: 0 } })).toBe(0);
  expect([bed.unlink("f"), bed.setFlags(target, 0), bed.unlink("f")]).toEqual([NOT_PERMITTED, 0, 0]);
  await bed.world.check();
});

test("a default outlasts late settings and a restart, and each arrival waits for its lock", async () => {
  const bed = new Bed();
  const [full, newParent] = [bed.make("full", "directory", 0o777), bed.make("records", "directory", 0o777)];
  bed.make("f", "file", 0o666, { parent: full });
  bed.keep({ kind: "settings", settings: { number: 2, defaults, caches: [] } });
  for (const number of [1, 2]) bed.keep({ kind: "settings", settings: { number, defaults: [], caches: [] } });
  bed.world.restart();
  bed.make("empty", "directory", 0o777);
  bed.rename("full", "full", { newParent });
  bed.keep({ kind: "arrive", directory: rootInode, inos: [bed.file] });
  bed.keep({ kind: "wait", steps: [{ ino: bed.file, dueSec: 0, round: 1, next: { dueSec: 7, stamp: "s", sinceSec: 6 } }] });
  const [first, second] = [
    { ino: full, dueSec: 0 },
    { ino: bed.file, dueSec: 7 },
  ];
  expect(await bed.world.server.keep.list("waiting", null, 9)).toEqual([first, second]);
  expect(await bed.world.server.keep.list("waiting", first, 9)).toEqual([second]);
});

test("a copy of the mark of an open file does not put off a lock", () => {
  const bed = new Bed();
  const marked = [bed.file, bed.make("copy", "file", 0o666)];
  for (const ino of marked) bed.setXattr(ino, openElsewhereName, openElsewhereValue(bed.file));
  expect([...marked, rootInode].map((ino) => isOpenElsewhere(bed.world.server, bed.world.inode(ino)))).toEqual([true, false, false]);
});

test("only an empty directory becomes a cache, and only when it is asked to", () => {
  const bed = new Bed();
  const parent = bed.make("d", "directory", 0o777);
  bed.setXattr(parent, "user.other", Buffer.from("1"));
  expect([bed.top(rootInode, "cache"), bed.top(bed.file, "cache"), bed.top(rootInode, "retention")]).toEqual([NOT_EMPTY, NOT_DIRECTORY, 0]);
  for (const use of ["retention", "cache", "none", "cache"] as const) {
    expect(bed.top(parent, use)).toBe(0);
    bed.world.restart();
    expect([isCached(bed.world.inode(parent)), isKeptTop(bed.world.inode(parent))]).toEqual([use === "cache", use !== "none"]);
  }
  expect(bed.top(bed.make("inner", "directory", 0o777, { parent }), "retention")).toBe(INVALID);
});

test("a use counts only for files of a cache", () => {
  const bed = new Bed();
  const parent = bed.make("d", "directory", 0o777);
  bed.top(parent, "cache");
  const inos = [bed.make("f", "file", 0o666, { parent }), bed.file];
  bed.world.flush();
  bed.keep({ kind: "used", uses: [bed.world.newInode(), ...inos].map((ino) => ({ ino, time })) });
  bed.world.restart();
  expect(inos.map((ino) => bed.world.inode(ino).atimeSec === time.sec)).toEqual([true, false]);
});

test("a tier leaves out no segment that a file outside a cache may use", () => {
  const plain = { id: 1 as SegmentId, generation: 1, k: 1, m: 0, fragmentBytes: 0, segmentBytes: 0, places: [], chunks: [], liveBytes: 0 };
  const marks = [{ isShared: false }, { isOfCache: true, isShared: true }, { isOfCache: true, isShared: false }] as const;
  expect(marks.map((mark) => isCacheOnly({ ...plain, ...mark }))).toEqual([false, false, true]);
});
