/** The state machine keeps the holes of an origin apart from zeros, whatever a client sends. */
import { errnoByCode } from "@cfs/core";
import { expect, test } from "vitest";
import { chargedBytes } from "../quotas/charges.ts";
import { seekAt } from "../snapshots/snapshot-scans.ts";
import { locate, seek, seekData, seekHole } from "../state/queries.ts";
import { Shell } from "../testing/shell.ts";
import { clientId, root } from "../testing/world.ts";
import { isUnlisted } from "./origin-marks.ts";
import type { ImportedFile, OriginChange, RemovedFile } from "./origin-records.ts";
import { originMarkOf } from "./origin-state.ts";

const id = 7;

class Bed extends Shell {
  readonly top = this.make("data", "directory", 0o777);
  readonly own = this.make("own", "file", 0o666);
  readonly file = this.world.newInode();

  constructor() {
    super();
    this.must({ kind: "top", directory: this.top, mark: { id, key: "set/", etag: "", serial: 0 } });
    this.files([], [{ name: "f", ino: this.file, sizeBytes: 300, mtime: { sec: 5, nsec: 0 }, etag: "e" }]);
  }

  /** The client gives its lease back first. */
  must(change: OriginChange) {
    this.world.client.inodes.clear();
    this.world.must({ type: "changeOrigin", change });
  }

  files(removed: RemovedFile[], added: ImportedFile[]) {
    this.must({ kind: "files", directory: this.top, removed, added, uid: 1, gid: 2, time: this.world.time() });
  }

  fill(segment: number, offsetBytes: number, ino = this.file) {
    const places = [0, 1, 2].map((drive) => ({ drive, container: segment, offsetBytes: 8192 }));
    const chunks = [{ storedOffsetBytes: 0, storedBytes: 100, rawBytes: 100, codec: 0 }];
    const pieces = [
      { ino, offsetBytes, lengthBytes: 100, serial: 0, source: { kind: "chunk", segment, chunkIndex: 0, rawOffsetBytes: 0 } },
    ];
    this.must({ kind: "fill", id, segment: { id: segment, k: 2, m: 1, fragmentBytes: 4096, segmentBytes: 100, places, chunks }, pieces });
  }

  kinds(cut = 0) {
    const view = cut === 0 ? this.world.server : this.world.server.at(cut);
    return locate(view, view.inode(this.file), 0, 1000).map(({ lengthBytes, source }) => `${lengthBytes} ${source.segment ?? source.kind}`);
  }
}

test("holes are bytes of the object, and a fill takes only holes", async () => {
  const bed = new Bed();
  const { world, file } = bed;
  expect(originMarkOf(world.server, world.inode(file))).toEqual({ id, key: "set/f", etag: "e", serial: 0 });
  expect([seekData, seekHole].map((whence) => seek(world.server, world.inode(file), 10, whence))).toEqual([10, 300]);
  bed.fill(1, 100);
  bed.fill(2, 150);
  expect(bed.kinds()).toEqual(["100 origin", "100 1", "50 2", "50 origin"]);
  expect([world.inode(file), chargedBytes(world.inode(file))]).toMatchObject([{ mtimeSec: 5, allocatedBytes: 150 }, 300]);
  world.restart();
  expect(world.server.origins.sums(id)).toMatchObject({ fileCount: 1, sizeBytes: 300, cachedBytes: 150, queuedBytes: 200 });
  const [oldest] = await world.server.origins.listFills(id, 10);
  bed.must({ kind: "evict", id, ranges: oldest.ranges, fills: [oldest.number] });
  expect(bed.kinds()).toEqual(["200 origin", "50 2", "50 origin"]);
  await world.check();
});

test("a fill and an eviction leave other files alone", async () => {
  const bed = new Bed();
  bed.write(bed.own, 0, "", { lengthBytes: 50, source: { kind: "payload" } });
  bed.set(bed.own, { sizeBytes: 200 });
  bed.fill(1, 100, bed.own);
  bed.must({ kind: "evict", id, ranges: [{ ino: bed.own, offsetBytes: 0, lengthBytes: 50 }], fills: [] });
  expect(locate(bed.world.server, bed.world.inode(bed.own), 0, 200).map(({ source }) => source.kind)).toEqual(["log", "hole"]);
  await bed.world.check();
});

test("a snapshot keeps fetched bytes, and has the rest in the bucket", async () => {
  const bed = new Bed();
  const { world, file } = bed;
  bed.fill(1, 0);
  world.must({ type: "changeSnapshots", change: { kind: "keep", cut: 1 } });
  bed.fill(2, 100);
  bed.files([{ name: "f", ino: file, heir: null }], []);
  expect(bed.kinds(1)).toEqual(["100 1", "200 origin"]);
  expect(await seekAt(world.server, 1, file, 0, seekHole)).toBe(300);
  expect(world.server.origins.sums(id)).toMatchObject({ fileCount: 0, sizeBytes: 0, cachedBytes: 0 });
  await world.check();
});

test("a replaced file stays for the session that has it open", async () => {
  const bed = new Bed();
  const ino = bed.world.newInode();
  bed.files([{ name: "f", ino: bed.file, heir: clientId }], [{ name: "f", ino, sizeBytes: 1, mtime: { sec: 6, nsec: 0 }, etag: "g" }]);
  expect([bed.world.server.dirent(bed.top, "f")?.ino, bed.world.server.orphan(bed.file), bed.kinds()]).toEqual([
    ino,
    clientId,
    ["300 origin"],
  ]);
  await bed.world.check();
});

test("no client changes an origin, or shares its holes", () => {
  const bed = new Bed();
  const { top, file, own, world } = bed;
  world.client.fetch({ kind: "dirent", parent: top, name: "f" }, world.server);
  const refused = [
    bed.write(file, 0, "", { lengthBytes: 1, source: { kind: "payload" } }),
    bed.set(file, { sizeBytes: 0 }),
    bed.setFlags(file, 0),
    bed.unlink("f", top),
    bed.makeError("g", "file", 0o666, { parent: top }),
    bed.link(own, "g", top),
  ];
  expect(new Set(refused)).toEqual(new Set([errnoByCode.READ_ONLY]));
  const copy = {
    source: file,
    sourceOffsetBytes: 0,
    target: own,
    targetOffsetBytes: 0,
    lengthBytes: 300,
    caller: root,
    time: world.time(),
  };
  expect([bed.run({ type: "copyRange", ...copy }), bed.link(file, "g")]).toEqual([errnoByCode.CROSS_DEVICE, errnoByCode.CROSS_DEVICE]);
  expect([bed.rmdir("data"), bed.set(top, { mode: 0o700 })]).toEqual([errnoByCode.BUSY, 0]);
  expect(isUnlisted(world.inode(top))).toBe(true);
});
