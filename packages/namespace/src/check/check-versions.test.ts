/** Each kind of damage to the records of snapshots is found and named. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import * as keys from "../format/keys.ts";
import type { KvWrite } from "../kv/ordered-kv.ts";
import { nameHash } from "../names/cookie.ts";
import { cutsCodec, encodeVersion, marksCodec, snapshotCodec } from "../snapshots/snapshot-format.ts";
import { noCuts } from "../snapshots/snapshot-records.ts";
import { root, World } from "../testing/world.ts";
import { checkState } from "./check.ts";

const cut = 5;
const snapshot = { name: "weekly" as Name, cut, root: rootInode, path: "/", timeMs: 1, isScheduled: false };
const garbage = Uint8Array.of(255, 255, 255);

/** A file with data in the log, which only the snapshot has. */
async function sample(): Promise<{ world: World; ino: InodeNumber }> {
  const world = new World();
  const ino = world.newInode();
  const change = { caller: root, time: world.time() };
  const entry = { parent: rootInode, name: "f" as Name, ...change };
  world.must({ type: "makeNode", ...entry, ino, kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null });
  const flags = { setTimes: true, killSetId: false, spill: false };
  world.must({ type: "write", ino, offsetBytes: 0, lengthBytes: 9000, source: { kind: "payload" }, ...flags, ...change }, 7);
  world.must({ type: "changeSnapshots", change: { kind: "keep", cut } });
  world.must({ type: "changeSnapshots", change: { kind: "add", snapshot } });
  world.must({ type: "unlink", ...entry, directory: false });
  world.must({ type: "reap", ino });
  await world.check();
  return { world, ino };
}

const version = (key: string, value: Uint8Array | null): KvWrite => ({ key: keys.versionKey(cut, key), value });
const marks = (key: string, value: Uint8Array | null): KvWrite => ({ key: keys.marksKey(key), value });
const [inode, region] = [keys.inodeKey, (ino: InodeNumber) => keys.regionKey(ino, 0)];
const nameKey = keys.direntKey(rootInode, nameHash("f" as Name), "f" as Name);

test.each<[string, (ino: InodeNumber) => KvWrite[], RegExp]>([
  ["a version without its list", (ino) => [marks(region(ino), null)], /^version E\/\d+: its version of cut 5 is not listed/],
  ["a list without its version", (ino) => [version(region(ino), null)], /^version E\/\d+: its version of cut 5 is missing/],
  ["a wrong mark", (ino) => [marks(region(ino), marksCodec.encode([{ cut, hasLog: false }]))], /wrong mark for data in the log/],
  ["a version that no sweep will find", () => [{ key: keys.cutsKey, value: cutsCodec.encode({ ...noCuts, kept: [6] }) }], /older than all/],
  [
    "a shard without the cut",
    () => [{ key: keys.cutsKey, value: cutsCodec.encode(noCuts) }],
    /^snapshot weekly: this shard does not keep it/,
  ],
  [
    "an old name without its inode",
    (ino) => [version(inode(ino), null), marks(inode(ino), null)],
    /a name leads to inode \d+, which is missing/,
  ],
  [
    "an old name whose inode counts as absent",
    (ino) => [version(inode(ino), encodeVersion("absent"))],
    /a name leads to inode \d+, which is missing/,
  ],
  [
    "a snapshot without its directory",
    (ino) => [{ key: keys.snapshotKey(snapshot.name), value: snapshotCodec.encode({ ...snapshot, root: (ino * 2) as InodeNumber }) }],
    /^snapshot weekly: its directory, inode \d+, is missing/,
  ],
  ["old extents that are lost", (ino) => [version(region(ino), null), marks(region(ino), null)], /^logRun/],
  ["an unreadable version", (ino) => [version(inode(ino), garbage)], /^record/],
  ["an unreadable old inode", (ino) => [version(inode(ino), encodeVersion(garbage))], /^record/],
  ["an unreadable old region", (ino) => [version(region(ino), encodeVersion(garbage))], /^record/],
  ["an unreadable old name", () => [version(nameKey, encodeVersion(garbage))], /^record/],
  ["an unreadable list", (ino) => [marks(inode(ino), garbage)], /^record/],
  ["unreadable cuts", () => [{ key: keys.cutsKey, value: garbage }], /^record/],
  ["an unreadable snapshot", () => [{ key: keys.snapshotKey(snapshot.name), value: garbage }], /^record/],
  ["an unreadable schedule", () => [{ key: keys.scheduleKey(rootInode), value: garbage }], /^record/],
])("%s", async (_what, damage, finding) => {
  const { world, ino } = await sample();
  world.kv.write(damage(ino));
  const problems = await checkState([world.kv]);
  expect(problems.map(({ what, id, message }) => `${what} ${id}: ${message}`)).toContainEqual(expect.stringMatching(finding));
});
