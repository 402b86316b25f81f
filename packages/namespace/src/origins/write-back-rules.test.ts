/** What the state machine records for write-back, and what it refuses. */
import { errnoByCode } from "@cfs/core";
import { expect, test } from "vitest";
import { locate } from "../state/queries.ts";
import { Shell } from "../testing/shell.ts";
import { root } from "../testing/world.ts";
import { isBacked } from "./origin-marks.ts";
import type { OriginChange } from "./origin-records.ts";
import { frozenStepBytes } from "./write-back-records.ts";
import type { WriteBackStep } from "./write-back-records.ts";

const id = 7;
const payload = { lengthBytes: 100, source: { kind: "payload" } };

class Bed extends Shell {
  readonly top = this.make("data", "directory", 0o777);
  readonly file = this.world.newInode();

  constructor() {
    super();
    const added = [{ name: "f", ino: this.file, sizeBytes: 300, mtime: { sec: 5, nsec: 0 }, etag: "e" }];
    this.must({ kind: "top", directory: this.top, mark: { id, key: "set/", etag: "", serial: 0 }, hasWriteBack: true });
    this.must({ kind: "files", directory: this.top, removed: [], added, uid: 0, gid: 0, time: this.world.time() });
    this.world.client.fetch({ kind: "dirent", parent: this.top, name: "f" }, this.world.server);
  }

  get sums() {
    return this.world.server.origins.sums(id);
  }

  /** The client gives its lease back first. */
  must(change: OriginChange) {
    this.world.client.inodes.clear();
    this.world.must({ type: "changeOrigin", change });
  }

  step(step: WriteBackStep) {
    this.must({ kind: "step", id, step });
  }

  /** `meanwhile` runs while the upload is under way. */
  send(etag: string, meanwhile = (): unknown => null) {
    const [{ serial }, place] = [this.sums, { ino: this.file, key: "set/f" }];
    this.step({ kind: "begin", ...place, token: "t", uploadId: "" });
    meanwhile();
    this.step({ kind: "sent", ...place, etag, serial, time: this.world.time() });
    this.step({ kind: "release", inos: [this.file], time: this.world.time() });
  }
}

test("a file that lacks bytes takes no write, unless it is cut to nothing first", async () => {
  const bed = new Bed();
  const { file, world } = bed;
  expect([bed.write(file, 0, "", payload), bed.set(file, { sizeBytes: 10 })]).toEqual([errnoByCode.STALE_HANDLE, errnoByCode.STALE_HANDLE]);
  expect([bed.set(file, { sizeBytes: 0 }), bed.write(file, 50, "", payload)]).toEqual([0, 0]);
  expect(locate(world.server, world.inode(file), 0, 150).map(({ source }) => source.kind)).toEqual(["hole", "log"]);
  world.restart();
  expect([bed.sums, world.server.origins.unsent.key(id, "set/f")]).toMatchObject([
    { fileCount: 0, dirtyCount: 1, dirtyBytes: 150 },
    { etag: "e" },
  ]);
  await world.check();
});

test("a write during the upload keeps the file local, so no eviction drops it", async () => {
  const bed = new Bed();
  const { file, world } = bed;
  const evicted = () => {
    bed.must({ kind: "evict", id, ranges: [{ ino: file, offsetBytes: 0, lengthBytes: 100 }], fills: [] });
    return [isBacked(world.inode(file)), world.inode(file).allocatedBytes, bed.sums.recordCount];
  };
  bed.set(file, { sizeBytes: 0 });
  bed.send("g", () => bed.write(file, 0, "", payload));
  expect(evicted()).toEqual([false, 100, 2]);
  bed.send("h");
  expect(evicted()).toEqual([true, 0, 0]);
  await world.check();
});

test("only a client makes a key go", () => {
  const [byClient, byServer] = [new Bed(), new Bed()];
  byClient.unlink("f", byClient.top);
  byServer.must({
    kind: "files",
    directory: byServer.top,
    removed: [{ name: "f", ino: byServer.file, heir: null }],
    added: [],
    ...root,
    time: byServer.world.time(),
  });
  expect([byClient.sums.goneCount, byServer.sums.goneCount]).toEqual([1, 0]);
});

test("a frozen copy of several steps keeps its bytes, and needs no name", async () => {
  const bed = new Bed();
  const [{ file, world }, copy] = [bed, bed.world.newInode()];
  bed.set(file, { sizeBytes: 0 });
  bed.write(file, frozenStepBytes + 5, "", payload);
  bed.set(file, { sizeBytes: 2 * frozenStepBytes + 1 });
  for (const at of [0, 1, 2]) bed.step({ kind: "freeze", ino: file, copy, offsetBytes: at * frozenStepBytes, time: world.time() });
  bed.set(file, { sizeBytes: 0 });
  expect(world.inode(copy)).toMatchObject({ sizeBytes: 2 * frozenStepBytes + 1, allocatedBytes: 100 });
  await world.check();
  bed.step({ kind: "thaw", copy });
  expect(world.server.inode(copy)).toBeNull();
  await world.check();
});
