/** A forced repair and the walk of a salvage, over a state with records that nobody can read. */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { fileRange, keyAfter, listSegments, KvState, locate, MemoryKv, regionBytes, regionKey, segmentKey } from "@cfs/namespace";
import type { Inode, KvReader } from "@cfs/namespace";
import { newProgress, recordPages } from "@cfs/tier/recovery";
import { expect, test } from "vitest";
import type { Finding } from "../remains/finding.ts";
import { pastDamagedKeys } from "../remains/past-damage.ts";
import type { KeyGap } from "../remains/past-damage.ts";
import { TreeRemains } from "../remains/tree-remains.ts";
import { LostData } from "./lost-data.ts";
import { mendTree } from "./mend-tree.ts";
import { NewShard } from "./new-shard.ts";
import { recordsFrom } from "./survivor-calls.ts";
import type { ShardSource } from "./survivor-calls.ts";
import { UsedCounts } from "./used-counts.ts";

/** As RocksDB: a read fails if it has to enter the damage, also one that begins before it. */
function damaged(kv: KvReader, gaps: readonly KeyGap[]): KvReader {
  const mustAvoid = (begin: string, end: string): void => {
    if (gaps.some((gap) => gap.begin < end && begin < gap.end)) throw new CfsError("CORRUPT", "a damaged block");
  };
  return {
    get: (key) => (mustAvoid(key, keyAfter(key)), kv.get(key)),
    scan: async (range) => {
      const page = await kv.scan(range);
      mustAvoid(range.begin, page.length < range.limit ? range.end : keyAfter(page.at(-1)?.key ?? ""));
      return page;
    },
  };
}

function sourceOf(kv: KvReader): ShardSource {
  return {
    records: ({ begin }) => recordsFrom(kv, begin),
    soundRecords: async ({ begin }) => {
      const gaps: KeyGap[] = [];
      return {
        records: await recordsFrom(
          pastDamagedKeys(kv, [], (gap) => void gaps.push(gap)),
          begin,
        ),
        gaps,
      };
    },
    payload: async () => null,
  };
}

async function copyOf(bed: EngineBed): Promise<MemoryKv> {
  const [kv, { machine }] = [new MemoryKv(), bed.engine.shards.first];
  machine.store();
  for await (const page of recordPages(machine.space, null)) kv.write(page);
  return kv;
}

/** Each list of gaps is one survivor. */
async function repair(kv: KvReader, ...survivors: KeyGap[][]) {
  const [shard, findings] = [new NewShard(new MemoryKv(), 0), [] as Finding[]];
  const job = { signal: new AbortController().signal, progress: newProgress() };
  const sources = survivors.map((gaps) => sourceOf(damaged(kv, gaps)));
  await shard.fill(sources, job);
  await shard.gatherPayloads(sources);
  const [data, used] = [new LostData(new Set([0])), new UsedCounts([shard.superblock])];
  await mendTree({ shards: [shard], data, used, job, report: (finding) => void findings.push(finding) });
  await shard.save();
  return { shard, state: shard.state, findings, losses: findings.filter(({ kind }) => kind !== "note") };
}

const only = (key: string): KeyGap => ({ begin: key, end: keyAfter(key) });
const keysOf = async (kv: KvReader, letter: string): Promise<string[]> =>
  (await Array.fromAsync(recordPages(kv, letter))).flat().map(({ key }) => key);

async function withFile(bed: EngineBed): Promise<InodeNumber> {
  const ino = await bed.create();
  for (const index of [0, 1, 3]) await bed.write({ ino, offsetBytes: index * regionBytes, lengthBytes: regionBytes });
  return ino;
}

/** For each region: its data is on drives, is lost, or is a hole. */
function fatesOf(state: KvState, ino: InodeNumber): string[] {
  return locate(state, state.inode(ino) as Inode, 0, 4 * regionBytes).map(({ source }) =>
    source.kind !== "chunk" ? source.kind : (state.segment(source.segment)?.places.length ?? 0) > 0 ? "data" : "lost",
  );
}

test("a lost region gives errors and no zeros, and its segment is not freed", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [ino, kv] = [await withFile(bed), await copyOf(bed)];
  const { state, losses, findings } = await repair(kv, [{ begin: regionKey(ino, 1), end: regionKey(ino, 3) }]);
  expect(fatesOf(state, ino)).toEqual(["data", "lost", "hole", "data"]);
  expect(losses).toMatchObject([{ kind: "incomplete", missingRanges: [[regionBytes, 2 * regionBytes]] }]);
  expect((await listSegments(state, 0, 9)).map(({ liveBytes }) => liveBytes / regionBytes)).toEqual([1, 1, 1, 1]);
  expect(findings.at(-1)?.reason).toContain("cfs fsck will report");
  const both = await repair(kv, [only(regionKey(ino, 1)), fileRange("M", ino)]);
  expect(fatesOf(both.state, ino).slice(0, 2)).toEqual(["data", "lost"]);
});

test("the data of a lost inode and the places of a lost segment stay", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [ino, kv] = [await withFile(bed), await copyOf(bed)];
  const withoutInode = await repair(kv, [only((await keysOf(kv, "I")).at(-1) ?? "")]);
  expect([withoutInode.losses.map(({ kind }) => kind), withoutInode.state.isZombie(ino)]).toEqual([["lost"], false]);
  const { shard, losses } = await repair(kv, [only(segmentKey((await bed.segments())[0].id))]);
  expect(losses).toMatchObject([{ kind: "incomplete", missingBytes: regionBytes }]);
  expect(await keysOf(shard.space, "p")).toEqual(await keysOf(kv, "p"));
});

test("a small file that has lost its bytes is incomplete", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [ino, kv] = [await bed.create(), await copyOf(bed)];
  const before = new KvState(kv);
  before.changeInode({ ...(before.inode(ino) as Inode), sizeBytes: 5, inlineBytes: 5 });
  before.setInline(ino, Buffer.from("bytes"));
  kv.write(before.encodeDirty());
  const { state, losses } = await repair(kv, [{ begin: "F", end: "G" }]);
  expect([fatesOf(state, ino), losses]).toMatchObject([["lost"], [{ kind: "incomplete", missingBytes: 5 }]]);
});

test("a snapshot with lost records never shows the present", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const ino = await withFile(bed);
  await bed.run({ type: "changeSnapshots", change: { kind: "keep", cut: 1 } });
  const old = structuredClone(bed.engine.shards.first.state.region(ino, 0));
  await bed.write({ ino, offsetBytes: 0, lengthBytes: regionBytes });
  const kv = await copyOf(bed);
  expect((await repair(kv, [{ begin: "Y", end: "Z" }])).state.at(1).region(ino, 0)).toEqual(old);
  const { state } = await repair(kv, [{ begin: "H", end: "I" }]);
  expect(() => state.at(1).region(ino, 0)).toThrow("STALE_HANDLE");
});

test("damaged names cost no other name, and another survivor stands in for them", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  await Promise.all(Array.from({ length: 600 }, () => bed.create()));
  const kv = await copyOf(bed);
  const [names, inodes] = [await keysOf(kv, "D"), await keysOf(kv, "I")];
  const [one, other] = [100, 400].map((at) => ({ begin: names[at], end: keyAfter(names[at + 9]) }));
  const { losses, state, findings } = await repair(kv, [one, other]);
  const [, top = "", name = ""] = losses[0]?.path?.split("/") ?? [];
  const folder = state.dirent(state.dirent(rootInode, top as Name)?.ino ?? rootInode, name as Name)?.ino ?? rootInode;
  expect([top, state.inode(folder), findings]).toEqual([
    "lost+found",
    expect.objectContaining({ uid: 0, mode: 0o700, entryCount: 20 }),
    losses,
  ]);
  expect([losses.map(({ kind }) => kind), state.inode(rootInode)?.entryCount]).toEqual([Array(20).fill("nameless"), 581]);
  expect((await repair(kv, [one], [other])).losses).toEqual([]);

  const tree = new TreeRemains([new KvState(damaged(kv, [one, other, only(inodes[5])]) as MemoryKv)]);
  const [paths, lost]: string[][] = [[], []];
  const visitor = { enter: async (_: unknown, path: string) => paths.push(path) > 0, lost: (path: string) => void lost.push(path) };
  await tree.walk(visitor);
  await tree.walkNameless(visitor, () => "/nameless");
  expect([paths.length, lost.filter((path) => !path.startsWith("/"))]).toEqual([600, ["", "shard 0"]]);
  expect(paths.filter((path) => path === "/nameless").length).toBeLessThanOrEqual(22);
});
