/** The state machine judges each swap itself, whatever its sender has seen before. */
import { errnoByCode } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { expect, test } from "vitest";
import type { NewSegment, Swap } from "../commands.ts";
import { locate } from "../state/queries.ts";
import type { ExtentSource } from "../state/records.ts";
import { KeptCuts } from "../testing/kept-cuts.ts";
import { Shell } from "../testing/shell.ts";
import type { DedupeChange } from "./dedupe-records.ts";

const inLog: ExtentSource = { kind: "log", entryIndex: 4096, payloadOffsetBytes: 0 };
const inChunk = (chunkIndex: number, segment = 1, rawOffsetBytes = 0): ExtentSource => ({
  kind: "chunk",
  segment: segment as SegmentId,
  chunkIndex,
  rawOffsetBytes,
});
const swapOf = (ino: InodeNumber, to = inChunk(0)): Swap => ({ ino, offsetBytes: 0, lengthBytes: 100, from: inLog, to });

function segmentOf(id: number, rawBytes = 100): NewSegment {
  const places = [0, 1, 2].map((drive) => ({ drive, container: id, offsetBytes: 8192 }));
  const chunks = [0, 50].map((storedOffsetBytes) => ({ storedOffsetBytes, storedBytes: 50, rawBytes, codec: 1 }));
  return { id: id as SegmentId, k: 2, m: 1, fragmentBytes: 4096, segmentBytes: 100, places, chunks };
}

class Bed extends Shell {
  #count = 0;
  readonly ours = this.tenant(true);
  readonly fingerprints = [1, 2].map((hash) => ({ tenant: this.ours, hash }));

  tenant(dedupe: boolean): InodeNumber {
    const root = this.make(`d${++this.#count}`, "directory", 0o777);
    const tree = { root, outer: 0, path: "", uses: ["tenant"], isCounted: true, reduce: { dedupe } } as const;
    this.world.must({ type: "changeTrees", change: { kind: "table", number: this.#count, trees: [tree], dropped: [] } });
    this.world.must({ type: "changeTrees", change: { kind: "plant", directory: root } });
    return root;
  }

  file(parent = this.ours): InodeNumber {
    const ino = this.make(`f${++this.#count}`, "file", 0o666, { parent });
    this.write(ino, 0, "", { lengthBytes: 100, source: { kind: "payload" } });
    return ino;
  }

  dedupe(change: DedupeChange): number {
    return this.run({ type: "changeDedupe", change });
  }

  store(swaps: readonly Swap[], id = 1, fingerprints = this.fingerprints): number {
    return this.dedupe({ kind: "store", segment: segmentOf(id), fingerprints, swaps });
  }

  async users(): Promise<unknown[]> {
    return (await Array.fromAsync(this.world.server.references.usersOf(1 as SegmentId))).flat();
  }

  sourceOf(ino: InodeNumber): unknown {
    return locate(this.world.server, this.world.inode(ino), 0, 100)[0]?.source;
  }
}

test("no chunk of a tenant goes to another tenant, to a cache, or to a file without dedupe", () => {
  const bed = new Bed();
  const cache = bed.make("cache", "directory", 0o777, { parent: bed.ours });
  bed.world.must({ type: "changeKeep", change: { kind: "top", target: cache, use: "cache" } });
  const strangers = [bed.tenant(true), bed.tenant(false), cache].map((parent) => bed.file(parent));
  const [first, second] = [bed.file(), bed.file()];
  bed.store([first, ...strangers].map((ino) => swapOf(ino)));
  bed.dedupe({ kind: "share", swaps: [second, ...strangers].map((ino) => swapOf(ino)) });
  expect([first, second, ...strangers].map((ino) => bed.sourceOf(ino))).toEqual([inChunk(0), inChunk(0), inLog, inLog, inLog]);
});

test("a file keeps its bytes if the chunk is dead, missing or too short", () => {
  const bed = new Bed();
  const ino = bed.file();
  bed.store([swapOf(bed.file())]);
  const swaps = [inChunk(1), inChunk(2), inChunk(0, 9), inChunk(0, 1, 1)].map((to) => swapOf(ino, to));
  expect(bed.dedupe({ kind: "share", swaps: [...swaps, swapOf(bed.world.newInode())] })).toBe(0);
  expect(bed.sourceOf(ino)).toEqual(inLog);
});

test("a segment knows after a restart that several files use it", () => {
  const bed = new Bed();
  bed.store([swapOf(bed.file())]);
  bed.world.flush();
  bed.dedupe({ kind: "share", swaps: [swapOf(bed.file())] });
  bed.world.restart();
  expect(bed.world.server.segment(1 as SegmentId)).toMatchObject({ isShared: true, chunks: [{ refs: 2 }, { refs: 0 }] });
});

test("a new segment replaces no other, and revives no chunk of another", () => {
  const bed = new Bed();
  const ino = bed.file();
  expect([bed.store([]), bed.store([swapOf(ino)])]).toEqual([0, errnoByCode.EXISTS]);
  expect([bed.store([swapOf(ino)], 2), bed.store([], 2, bed.fingerprints.slice(1))]).toEqual([errnoByCode.INVALID, errnoByCode.INVALID]);
  expect(bed.sourceOf(ino)).toEqual(inLog);
});

test.each([
  [100, { segment: 2, chunkIndex: 0 }],
  [200, null],
])("when a chunk of 100 bytes moves into one of %i, the index has %j", (rawBytes, entry) => {
  const bed = new Bed();
  const ino = bed.file();
  bed.store([swapOf(ino)]);
  bed.world.must({ type: "publish", segment: segmentOf(2, rawBytes), swaps: [{ ...swapOf(ino, inChunk(0, 2)), from: inChunk(0) }] });
  bed.world.must({ type: "dropSegment", segment: 1 as SegmentId });
  expect(bed.fingerprints.map((one) => bed.world.server.dedupe.lookUp(one))).toEqual([entry, null]);
});

test("a segment knows the region of a snapshot that uses it, until the snapshot goes", async () => {
  const bed = new Bed();
  const [ino, cuts] = [bed.file(), new KeptCuts<null>(bed.world)];
  const users = () => bed.users();
  bed.store([swapOf(ino)]);
  cuts.keep(null);
  bed.set(ino, { sizeBytes: 0 });
  expect(await users()).toEqual([{ segment: 1, ino, index: 0 }]);
  await cuts.dropAll();
  expect(await users()).toEqual([]);
});

test("a chunk whose bytes have shifted in their copy loses its fingerprint", () => {
  const bed = new Bed();
  const ino = bed.file();
  bed.store([swapOf(ino)]);
  bed.world.must({
    type: "publish",
    segment: segmentOf(2),
    swaps: [{ ...swapOf(ino, inChunk(0, 2, 10)), lengthBytes: 90, from: inChunk(0) }],
  });
  expect(bed.sourceOf(ino)).toEqual(inChunk(0, 2, 10));
  expect(bed.world.server.dedupe.lookUp({ tenant: bed.ours, hash: 1 })).toEqual({ segment: 1, chunkIndex: 0 });
});

test("a repair spares a sound entry, and removes one that leads to another tenant", () => {
  const bed = new Bed();
  const fingerprints = [bed.ours, bed.tenant(true)].map((tenant) => ({ tenant, hash: 1 }));
  bed.store([swapOf(bed.file())]);
  const [{ dedupe }, entry] = [bed.world.server, { segment: 1 as SegmentId, chunkIndex: 0 }];
  for (const one of fingerprints) dedupe.setIndexEntry(one, entry);
  bed.world.must({ type: "mend", items: [...fingerprints, ...fingerprints].map((one) => ({ kind: "indexEntry", ...one })) });
  expect(fingerprints.map((one) => dedupe.lookUp(one))).toEqual([entry, null]);
});

test("a repair counts the users of each segment apart, and a list gives them", async () => {
  const bed = new Bed();
  const inos = [bed.file(), bed.file()];
  bed.store(inos.map((ino) => swapOf(ino)));
  bed.store([], 2);
  const { server } = bed.world;
  const references = [1, 2].flatMap((segment) => inos.map((ino) => ({ segment: segment as SegmentId, ino, index: 0 })));
  for (const one of references) server.references.setExtentCount(one, 7);
  bed.world.must({ type: "mend", items: references.map((one) => ({ kind: "backReference", ...one })) });
  expect(references.map((one) => server.references.extentCount(one))).toEqual([1, 1, 0, 0]);
  expect(await bed.users()).toEqual(references.slice(0, 2));
});
