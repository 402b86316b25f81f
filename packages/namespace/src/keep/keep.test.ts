/** Locks and the marks of caches, on a server and on a mount's copy. */
import { errnoByCode, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import type { SnapshotChange } from "../snapshots/snapshot-records.ts";
import { Shell } from "../testing/shell.ts";
import { ada, root } from "../testing/world.ts";
import type { KeepChange } from "./keep-records.ts";
import { legalHoldName, retainUntilName, xattrLocks } from "./retention.ts";

const refused = errnoByCode.NOT_PERMITTED;
const at = (sec: number) => ({ sec, nsec: 0 });

/** The mount forgets its inodes, as after a recall. */
function byServer(shell: Shell, change: KeepChange): number {
  shell.world.client.inodes.clear();
  return shell.run({ type: "changeKeep", change });
}

function snapshot(shell: Shell, name: Name): void {
  const made = { name, cut: 1, root: rootInode, path: "/", timeMs: 0, isScheduled: false };
  const steps: SnapshotChange[] = [
    { kind: "reserve", cut: 1 },
    { kind: "keep", cut: 1 },
    { kind: "add", snapshot: made },
  ];
  for (const change of steps) shell.world.must({ type: "changeSnapshots", change });
}

function lock(shell: Shell, ino: InodeNumber, name: string, value: string): number {
  return shell.setXattr(ino, name, Buffer.from(value), { flags: xattrLocks });
}

test("root changes no locked file, although its clock is behind the date", async () => {
  const shell = new Shell();
  const [ino, other] = [shell.make("f", "file", 0o666), shell.make("g", "file", 0o666)];
  shell.write(ino, 0, "kept");
  expect(lock(shell.as(ada), ino, retainUntilName, "500")).toBe(refused);
  expect(lock(shell.as(root), ino, retainUntilName, "500")).toBe(0);
  shell.world.restart();
  const range = { lengthBytes: 2, caller: root, time: at(900) };
  const errnos = [
    shell.write(ino, 0, "lost"),
    shell.run({ type: "allocate", ino, action: "punch", keepSize: true, offsetBytes: 0, ...range }),
    shell.run({ type: "copyRange", source: other, sourceOffsetBytes: 0, target: ino, targetOffsetBytes: 0, ...range }),
    shell.run({ type: "intendTruncate", ino, sizeBytes: 0 }),
    shell.set(ino, { sizeBytes: 0 }),
    shell.set(ino, { mode: 0 }),
    shell.setFlags(ino, 0),
    shell.setXattr(ino, retainUntilName, null),
    lock(shell, ino, retainUntilName, "499"),
    shell.link(ino, "h"),
    shell.rename("f", "h"),
    shell.rename("g", "f"),
    shell.unlink("f"),
    byServer(shell, { kind: "date", target: ino, untilSec: 0, time: at(499) }),
  ];
  expect(errnos).toEqual(errnos.map(() => refused));
  expect(lock(shell, ino, legalHoldName, "1")).toBe(0);
  await shell.world.check();
  expect(byServer(shell, { kind: "date", target: ino, untilSec: 0, time: at(500) })).toBe(0);
  expect(shell.unlink("f")).toBe(refused);
  expect(byServer(shell, { kind: "hold", target: ino, isHeld: false, time: at(501) })).toBe(0);
  expect(shell.unlink("f")).toBe(0);
  await shell.world.check();
});

test("a step of the worker ends no arrival that it has not seen", async () => {
  const shell = new Shell();
  const [parent, old] = [shell.make("records", "directory", 0o777), shell.make("old", "file", 0o666)];
  byServer(shell, {
    kind: "settings",
    settings: { number: 1, caches: [], defaults: [{ root: parent, path: "", keepSec: 1, afterSec: 1 }] },
  });
  const ino = shell.make("f", "file", 0o666);
  const waiting = (one: InodeNumber) => shell.world.server.keep.waiting({ ino: one, dueSec: 0 });
  expect([waiting(old), waiting(ino)?.round]).toEqual([null, 1]);
  expect(shell.rename("f", "f", { newParent: parent })).toBe(0);
  byServer(shell, { kind: "wait", steps: [{ ino, dueSec: 0, round: 1, next: null }] });
  shell.world.restart();
  expect(waiting(ino)).toMatchObject({ directory: parent, round: 2 });
  await shell.world.check();
});

test("a locked snapshot stays until a server has ended its date", () => {
  const [shell, name] = [new Shell(), "s" as Name];
  const remove = (): number => shell.run({ type: "changeSnapshots", change: { kind: "remove", name } });
  snapshot(shell, name);
  expect(byServer(shell, { kind: "date", target: name, untilSec: 500, time: at(1) })).toBe(0);
  shell.world.restart();
  expect([remove(), byServer(shell, { kind: "date", target: name, untilSec: 0, time: at(499) })]).toEqual([refused, refused]);
  expect([byServer(shell, { kind: "date", target: name, untilSec: 0, time: at(500) }), remove()]).toEqual([0, 0]);
});

test("no snapshot and no trash has the files of a cache, and no name leaves it", async () => {
  const shell = new Shell();
  const parent = shell.make("kv", "directory", 0o777);
  expect(byServer(shell, { kind: "top", target: parent, use: "cache" })).toBe(0);
  const settings = { number: 1, roots: [{ root: rootInode, path: "/", keepMs: 1 }] };
  shell.world.must({ type: "changeTrash", change: { kind: "settings", settings } });
  const ino = shell.make("f", "file", 0o666, { parent });
  snapshot(shell, "s" as Name);
  const view = shell.world.server.at(1);
  expect([view.inode(ino), view.dirent(parent, "f" as Name), view.inode(parent)?.entryCount]).toEqual([null, null, 0]);
  expect([shell.link(ino, "g"), shell.rename("f", "g", { parent })]).toEqual([errnoByCode.CROSS_DEVICE, errnoByCode.CROSS_DEVICE]);
  expect(byServer(shell, { kind: "top", target: parent, use: "none" })).toBe(errnoByCode.NOT_EMPTY);
  expect([shell.unlink("f", parent), shell.rmdir("kv")]).toEqual([0, errnoByCode.BUSY]);
  expect([shell.world.server.trash.sums.entryCount, shell.world.server.at(1).dirent(parent, "f" as Name)]).toEqual([0, null]);
  await shell.world.check();
});
