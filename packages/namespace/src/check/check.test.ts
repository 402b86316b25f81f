/** A sound state has no problems; every kind of damage to a record is found and named. */
import { inodeNumber, rootInode } from "@cfs/core";
import type { ClientId, InodeNumber, Name, SegmentId } from "@cfs/core";
import { describe, expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { decodeCommand, encodeCommand } from "../format/command-format.ts";
import { encodeRegion, encodeRuns, encodeSegment, logRunCodec } from "../format/content-format.ts";
import { encodeDirent, encodeInode, encodeOrphan } from "../format/record-format.ts";
import { encodeSession, encodeUsage } from "../format/system-format.ts";
import * as keys from "../format/keys.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { nameHash } from "../names/cookie.ts";
import { nameOfLost } from "../operations/mend.ts";
import { KvState } from "../state/kv-state.ts";
import { entriesPerRun, regionBytes } from "../state/records.ts";
import type { Extent, Inode, Region, Segment, Usage } from "../state/records.ts";
import { isSuspected } from "../testing/interrupted-pass.ts";
import { clientId, root, World } from "../testing/world.ts";
import { checkState } from "./check.ts";

const segment = 1 as SegmentId;

/**
 * A directory with a directory, a file with two names, a packed file, an inline file, an orphan, a
 * zombie.
 */
class Sample {
  readonly world = new World();
  readonly directory = this.#make("d", "directory");
  readonly child = this.#make("e", "directory", this.directory);
  readonly file = this.#make("f", "file");
  readonly packed = this.#make("p", "file");
  readonly inline = this.#make("i", "file");
  readonly orphan = this.#make("o", "file");
  readonly zombie = this.#make("z", "file");

  constructor() {
    const { world } = this;
    const change = { caller: root, time: world.time() };
    world.must({ type: "link", ino: this.file, parent: this.directory, name: "g" as Name, ...change });
    world.must({ type: "setXattr", ino: this.file, name: "user.a", value: Uint8Array.of(1), flags: 0, killSetGid: false, ...change });
    const write = { type: "write", setTimes: true, killSetId: false, spill: false, ...change } as const;
    world.must({ ...write, ino: this.inline, offsetBytes: 0, lengthBytes: 3, source: { kind: "inline", bytes: Uint8Array.of(1, 2, 3) } });
    world.must({ ...write, ino: this.file, offsetBytes: 0, lengthBytes: 100, source: { kind: "payload" } }, entriesPerRun);
    world.must({ ...write, ino: this.packed, offsetBytes: 10, lengthBytes: 100, source: { kind: "payload" } }, 4096);
    for (let index = 0; index < 12; index++) {
      world.must(
        { ...write, ino: this.zombie, offsetBytes: index * regionBytes, lengthBytes: 5, source: { kind: "payload" } },
        2 * entriesPerRun + index,
      );
    }
    world.must({ type: "allocate", ino: this.packed, action: "reserve", keepSize: true, offsetBytes: 5000, lengthBytes: 50, ...change });
    const places = [0, 1, 2].map((drive) => ({ drive, container: 0, offsetBytes: 0 }));
    const chunk = { storedBytes: 60, rawBytes: 100, codec: 1 };
    world.must({
      type: "publish",
      segment: {
        id: segment,
        k: 2,
        m: 1,
        fragmentBytes: 4096,
        segmentBytes: 200,
        places,
        chunks: [
          { ...chunk, storedOffsetBytes: 0 },
          { ...chunk, storedOffsetBytes: 60 },
        ],
      },
      swaps: [
        {
          ino: this.packed,
          offsetBytes: 10,
          lengthBytes: 100,
          from: { kind: "log", entryIndex: 4096, payloadOffsetBytes: 0 },
          to: { kind: "chunk", segment, chunkIndex: 0, rawOffsetBytes: 0 },
        },
      ],
    });
    for (const name of ["o", "z"]) world.must({ type: "unlink", parent: rootInode, name: name as Name, directory: false, ...change });
    world.must({ type: "reap", ino: this.zombie });
    world.flush();
  }

  #make(name: string, kind: "file" | "directory", parent: InodeNumber = rootInode): InodeNumber {
    const ino = this.world.newInode();
    this.world.must({
      type: "makeNode",
      parent,
      name: name as Name,
      ino,
      kind,
      mode: 0o755,
      umask: 0,
      rdev: 0,
      target: null,
      caller: root,
      time: this.world.time(),
    });
    return ino;
  }

  put(key: string, value: Uint8Array | null): void {
    this.world.kv.write([{ key, value }]);
  }

  changeInode(ino: InodeNumber, change: Partial<Inode>): void {
    this.put(keys.inodeKey(ino), encodeInode({ ...this.world.inode(ino), ...change }));
  }

  changeSegment(change: (segment: Segment) => Partial<Segment>): void {
    const known = this.world.server.segment(segment);
    if (known === null) throw new Error("no segment");
    this.put(keys.segmentKey(segment), encodeSegment({ ...known, ...change(known) }));
  }

  changeUsage(change: Partial<Usage>): void {
    this.put(keys.usageKey, encodeUsage({ ...this.world.server.usage(), ...change }));
  }

  region(ino: InodeNumber, index: number): Region {
    return this.world.server.region(ino, index) ?? { extents: [] };
  }

  dirent(parent: InodeNumber, name: string): string {
    return keys.direntKey(parent, nameHash(name as Name), name as Name);
  }
}

test("a sound state has no problems, whatever the size of the passes", async () => {
  const { world } = new Sample();
  expect(await checkState([world.kv])).toEqual([]);
  expect(await checkState([world.kv], { inodesPerPass: 1, chunksPerPass: 1 })).toEqual([]);
  expect(await isSuspected(world.kv)).toBe(false);
});

test("a store that was never formatted is one problem", async () => {
  expect(await checkState([new MemoryKv()])).toMatchObject([{ what: "superblock" }]);
});

test("problems are listed up to a limit and then counted", async () => {
  const sample = new Sample();
  for (let index = 0; index < 20; index++) sample.put(keys.orphanKey(inodeNumber(50 + index, 0)), encodeOrphan(clientId));
  const problems = await checkState([sample.world.kv], { problemsMax: 5 });
  expect(problems).toHaveLength(6);
  expect(problems.at(-1)?.message).toBe("15 more problems are not listed");
});

const nobody = inodeNumber(77, 0);
const damages: readonly [string, string, (sample: Sample) => void][] = [
  ["a link count of a file", "has the link count 3, but 2 names", (s) => s.changeInode(s.file, { nlink: 3 })],
  ["a link count of a directory", "has 5 links and should have 3", (s) => s.changeInode(s.directory, { nlink: 5 })],
  ["an entry count", "has the entry count 9, but 2 entries", (s) => s.changeInode(s.directory, { entryCount: 9 })],
  ["a parent", `its record says ${rootInode}`, (s) => s.changeInode(s.child, { parent: rootInode })],
  ["a lost entry", "a directory has 0 names and should have 1", (s) => s.put(s.dirent(s.directory, "e"), null)],
  [
    "an entry that leads nowhere",
    `leads to inode ${nobody}, which does not exist`,
    (s) => s.put(s.dirent(rootInode, "x"), encodeDirent({ ino: nobody, kind: "file" })),
  ],
  [
    "an entry of the wrong kind",
    "is a file, but its name says",
    (s) => s.put(s.dirent(rootInode, "i"), encodeDirent({ ino: s.inline, kind: "fifo" })),
  ],
  [
    "an entry under a wrong hash",
    "is stored under a wrong hash",
    (s) => s.put(keys.direntKey(rootInode, 5, "y" as Name), encodeDirent({ ino: s.inline, kind: "file" })),
  ],
  [
    "entries without a directory",
    "has entries but no inode",
    (s) => s.put(s.dirent(nobody, "x"), encodeDirent({ ino: s.inline, kind: "file" })),
  ],
  [
    "entries in a file",
    "has entries, but is not a directory",
    (s) => s.put(s.dirent(s.inline, "x"), encodeDirent({ ino: s.file, kind: "file" })),
  ],
  ["a circle of directories", "cannot be reached from the root", circle],
  ["a lost attribute", "extended attributes (1) differs from the stored ones (0)", (s) => s.put(keys.xattrKey(s.file, "user.a"), null)],
  [
    "an attribute without an inode",
    "has an extended attribute but no inode",
    (s) => s.put(keys.xattrKey(nobody, "user.a"), Uint8Array.of(1)),
  ],
  ["an orphan that is not listed", "is not listed as an orphan", (s) => s.put(keys.orphanKey(s.orphan), null)],
  ["an orphan with links", "is listed as an orphan but has links", (s) => s.put(keys.orphanKey(s.file), encodeOrphan(clientId))],
  ["an orphan without an inode", "is listed as deleted, but has no inode", (s) => s.put(keys.orphanKey(nobody), encodeOrphan(clientId))],
  ["allocated bytes", "records 7 allocated bytes, but has 4196", (s) => s.changeInode(s.packed, { allocatedBytes: 7 })],
  ["allocated bytes of inline data", "records 7 allocated bytes, but has 3 inline", (s) => s.changeInode(s.inline, { allocatedBytes: 7 })],
  ["inline data that is cut", "records 3 inline bytes, but 1 are stored", (s) => s.put(keys.inlineKey(s.inline), Uint8Array.of(1))],
  ["inline data of nobody", "has inline data but no inode", (s) => s.put(keys.inlineKey(nobody), Uint8Array.of(1))],
  ["inline data past the size", "has 3 inline bytes, but its size is 2", (s) => s.changeInode(s.inline, { sizeBytes: 2 })],
  ["data past the size", "has data up to 110, beyond its size of 20", (s) => s.changeInode(s.packed, { sizeBytes: 20 })],
  [
    "a number that was never given out",
    "its number was never assigned",
    (s) => s.put(keys.inodeKey(inodeNumber(2 ** 30, 0)), encodeInode({ ...s.world.inode(s.orphan), ino: inodeNumber(2 ** 30, 0) })),
  ],
  ["a lost region", "the list of regions names some that do not exist", (s) => s.put(keys.regionKey(s.packed, 0), null)],
  [
    "lost regions and runs",
    "records 4196 allocated bytes, but has no data",
    (s) => [keys.regionKey(s.packed, 0), keys.runsKey(s.packed)].forEach((key) => s.put(key, null)),
  ],
  ["runs that lie", "the list of regions is wrong", (s) => s.put(keys.runsKey(s.packed), encodeRuns({ runs: [{ begin: 0, end: 2 }] }))],
  [
    "runs without regions",
    "the list of regions names some that do not exist",
    (s) => s.put(keys.runsKey(nobody), encodeRuns({ runs: [{ begin: 0, end: 2 }] })),
  ],
  ["an empty region", "is empty and should not exist", (s) => s.put(keys.regionKey(s.packed, 0), encodeRegion({ extents: [] }))],
  ["content without an owner", "there is data without an inode", (s) => s.put(keys.zombieKey(s.zombie), null)],
  ["a zombie with an inode", "is listed as deleted, but has an inode", (s) => s.put(keys.zombieKey(s.packed), Uint8Array.of())],
  ["a zombie without content", "is listed as deleted, but has no data", (s) => s.put(keys.zombieKey(nobody), Uint8Array.of())],
  [
    "a counter of log entries",
    "a recount gives 1 of 100",
    (s) => s.put(keys.logRunKey(1), logRunCodec.encode({ run: 1, liveExtents: 2, liveBytes: 100 })),
  ],
  ["a lost counter of log entries", "is used by extents, but has no counter", (s) => s.put(keys.logRunKey(2), null)],
  [
    "a counter of log entries of nothing",
    "no extent uses it",
    (s) => s.put(keys.logRunKey(9), logRunCodec.encode({ run: 9, liveExtents: 0, liveBytes: 0 })),
  ],
  [
    "references",
    "1 chunks have wrong reference counts",
    (s) => s.changeSegment(({ chunks }) => ({ chunks: chunks.map((chunk, index) => ({ ...chunk, refs: index === 0 ? 2 : 0 })) })),
  ],
  [
    "bytes of references",
    "1 chunks have a wrong number of used bytes",
    (s) => s.changeSegment(({ chunks }) => ({ chunks: chunks.map((chunk, index) => ({ ...chunk, extentBytes: index === 0 ? 7 : 0 })) })),
  ],
  [
    "a mark of sharing",
    "1 extents share its chunks, but it is not marked as shared",
    (s) => {
      const [{ source }] = s.region(s.packed, 0).extents as [Extent];
      s.put(keys.regionKey(s.file, 0), encodeRegion({ extents: [{ offsetBytes: 0, lengthBytes: 100, source }] }));
    },
  ],
  [
    "a mark of sharing beside right counters",
    "but it is not marked as shared",
    (s) => {
      const [first, ...rest] = s.region(s.packed, 0).extents as [Extent];
      const twice = [10, 60].map((offsetBytes) => ({ ...first, offsetBytes, lengthBytes: 50 }));
      s.put(keys.regionKey(s.packed, 0), encodeRegion({ extents: [...twice, ...rest] }));
      s.changeSegment(({ chunks }) => ({ chunks: chunks.map((chunk) => ({ ...chunk, refs: 2 * chunk.refs })) }));
    },
  ],
  [
    "a list with 20,000 regions too many",
    "the list of regions is wrong",
    (s) => s.put(keys.runsKey(s.packed), encodeRuns({ runs: [{ begin: 0, end: 20_001 }] })),
  ],
  ["live bytes", "records 61 live bytes, but has 60", (s) => s.changeSegment(() => ({ liveBytes: 61 }))],
  ["a lost segment", "uses chunk 0 of segment 1, which is missing", (s) => s.put(keys.segmentKey(segment), null)],
  [
    "an extent past its chunk",
    "which is missing or too short",
    (s) => s.put(keys.regionKey(s.packed, 0), encodeRegion(shifted(s.region(s.packed, 0)))),
  ],
  ["a sum of usage", "the sum is 1, but a recount gives", (s) => s.changeUsage({ inodes: 1 })],
  ["reserved bytes", "the sum is 49, but a recount gives 4096", (s) => s.changeUsage({ reservedBytes: 49 })],
  [
    "a grant past the end",
    "that were never assigned",
    (s) => s.put(keys.sessionKey(clientId), encodeSession({ clientId, seq: 0, grants: [{ begin: 2, end: 2 ** 30 }], failures: [] })),
  ],
  [
    "two owners of a count",
    "has some inode numbers in common",
    (s) =>
      s.put(
        keys.sessionKey("ab".repeat(16) as ClientId),
        encodeSession({ clientId: "ab".repeat(16) as ClientId, seq: 0, grants: [{ begin: 5, end: 6 }], failures: [] }),
      ),
  ],
  ["a record that is not one", "ends early", (s) => s.put(keys.inodeKey(s.file), Uint8Array.of(1, 0))],
];

describe("damage is found:", () => {
  test.each(damages)("%s", async (_what, message, damage) => {
    const sample = new Sample();
    damage(sample);
    const messages = (await checkState([sample.world.kv])).map((problem) => problem.message);
    expect(
      messages.some((text) => text.includes(message)),
      messages.join("\n"),
    ).toBe(true);
    expect(await isSuspected(sample.world.kv), "by a screening").toBe(true);
  });
});

/** d holds e and e holds d; neither hangs on the root, and all counts are right. */
function circle(sample: Sample): void {
  sample.put(sample.dirent(rootInode, "d"), null);
  sample.put(sample.dirent(sample.child, "d"), encodeDirent({ ino: sample.directory, kind: "directory" }));
  sample.changeInode(sample.directory, { parent: sample.child });
  sample.changeInode(sample.child, { nlink: 3, entryCount: 1 });
  const top = sample.world.inode(rootInode);
  sample.changeInode(rootInode, { nlink: top.nlink - 1, entryCount: top.entryCount - 1 });
}

function shifted(region: Region): Region {
  return {
    extents: region.extents.map((extent) =>
      extent.source.kind === "chunk" ? { ...extent, source: { ...extent.source, rawOffsetBytes: 1 } } : extent,
    ),
  };
}

/**
 * What no recount can know: which of two contradicting records is right, or what was in one that is
 * gone.
 */
const onlyTold = new Set([
  "inline data that is cut",
  "inline data of nobody",
  "an entry that leads nowhere",
  "an entry of the wrong kind",
  "an entry under a wrong hash",
  "entries without a directory",
  "entries in a file",
  "a circle of directories",
  "inline data past the size",
  "data past the size",
  "a lost segment",
  "an extent past its chunk",
  "a grant past the end",
  "two owners of a count",
  "a record that is not one",
]);

/** Mends as fsck does: through commands, then counts again. */
async function mended(sample: Sample): Promise<string[]> {
  // A state of its own: the world's has records in memory that the damage did not reach.
  const state = new KvState(sample.world.kv);
  let problems = await checkState([sample.world.kv]);
  for (let pass = 0; pass < 3; pass++) {
    for (const mend of problems.flatMap(({ mends }) => mends)) {
      const command: Command = mend.kind === "reap" ? { type: "reap", ino: mend.ino } : { type: "mend", items: [mend] };
      expect(applyCommand(state, decodeCommand(encodeCommand(command)), { clientId: null, payloadIndex: null }).errno).toBe(0);
    }
    sample.world.kv.write(state.encodeDirty());
    problems = await checkState([sample.world.kv]);
  }
  return problems.map(({ what, id, message }) => `${what} ${id}: ${message}`);
}

describe("damage is mended:", () => {
  test.each(damages.filter(([what]) => !onlyTold.has(what)))("%s", async (_what, _message, damage) => {
    const sample = new Sample();
    damage(sample);
    expect(await mended(sample)).toEqual([]);
  });

  test("a file without a name comes back in the root, with its bytes", async () => {
    const sample = new Sample();
    sample.put(sample.dirent(rootInode, "p"), null);
    const top = sample.world.inode(rootInode);
    sample.changeInode(rootInode, { entryCount: top.entryCount - 1 });
    expect(await mended(sample)).toEqual([]);
    const state = new KvState(sample.world.kv);
    expect(state.dirent(rootInode, nameOfLost(sample.packed))).toEqual({ ino: sample.packed, kind: "file" });
    expect(state.region(sample.packed, 0)?.extents.length).toBe(2);
  });

  test("a file that has a name is not deleted, although it counts no link", async () => {
    const sample = new Sample();
    sample.changeInode(sample.packed, { nlink: 0, home: undefined });
    expect(await mended(sample)).toEqual([]);
    expect(new KvState(sample.world.kv).inode(sample.packed)?.nlink).toBe(1);
  });

  test.each(["packed", "file"] as const)("the data of an unreadable region (%s) stays for a sound replica of it", async (name) => {
    const sample = new Sample();
    const [{ kv }, key] = [sample.world, keys.regionKey(sample[name], 0)];
    const counters = (state = new KvState(kv)) => [state.segment(segment)?.chunks, state.logRun(1), state.usage().journalLiveBytes];
    const [sound, before] = [kv.get(key), counters()];
    sample.put(key, Uint8Array.of(99));
    await mended(sample);
    expect(counters()).toEqual(before);
    sample.put(key, sound);
    expect(await mended(sample)).toEqual([]);
  });

  test("a lost file that has got a name since the check keeps its count", async () => {
    const sample = new Sample();
    const { world, packed: ino } = sample;
    sample.put(sample.dirent(rootInode, "p"), null);
    const lost = (await checkState([world.kv])).find(({ id }) => id === `${ino}`) ?? expect.unreachable();
    world.must({ type: "link", ino, parent: sample.child, name: "new" as Name, caller: root, time: world.time() });
    world.must({ type: "mend", items: lost.mends.filter((mend) => mend.kind !== "reap") });
    expect([world.inode(ino).nlink, world.server.dirent(rootInode, nameOfLost(ino))]).toEqual([2, null]);
  });

  test("sums are mended by differences: what commands changed since the check stays", async () => {
    const sample = new Sample();
    sample.changeUsage({ inodes: 3, allocatedBytes: 7 });
    const state = new KvState(sample.world.kv);
    const items = (await checkState([sample.world.kv])).flatMap(({ mends }) => mends.filter((mend) => mend.kind !== "reap"));
    const context = { clientId: null, payloadIndex: null };
    applyCommand(
      state,
      { type: "unlink", parent: rootInode, name: "i" as Name, directory: false, caller: root, time: sample.world.time() },
      context,
    );
    applyCommand(state, { type: "mend", items }, context);
    sample.world.kv.write(state.encodeDirty());
    expect(await checkState([sample.world.kv])).toEqual([]);
  });
});
