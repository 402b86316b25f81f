/** A check reads the same for each file at any size, also when it has something to find. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import type { KvReader } from "../kv/ordered-kv.ts";
import { clientId, root, World } from "../testing/world.ts";
import { checkState } from "./check.ts";
import { isSuspect, sieve } from "./sieve.ts";

/** Each file has a segment. */
function filled(fileCount: number): { world: World; ino: InodeNumber } {
  const world = new World();
  const change = { caller: root, time: world.time() };
  const run = (command: Command): unknown => applyCommand(world.server, command, { clientId, payloadIndex: 5 });
  let ino = rootInode;
  for (let id = 1 as SegmentId; id <= fileCount; id++) {
    ino = world.newInode();
    const range = { ino, offsetBytes: 0, lengthBytes: 100 };
    run({
      type: "makeNode",
      parent: rootInode,
      name: `${id}` as Name,
      ino,
      kind: "file",
      mode: 0,
      umask: 0,
      rdev: 0,
      target: null,
      ...change,
    });
    run({ type: "write", ...range, source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false, ...change });
    const places = [0, 1].map((drive) => ({ drive, container: id, offsetBytes: 0 }));
    const chunks = [{ storedOffsetBytes: 0, storedBytes: 60, rawBytes: 100, codec: 1 }];
    const from = { kind: "log", entryIndex: 5, payloadOffsetBytes: 0 } as const;
    const swaps = [{ ...range, from, to: { kind: "chunk", segment: id, chunkIndex: 0, rawOffsetBytes: 0 } as const }];
    world.must({ type: "publish", segment: { id, k: 1, m: 1, fragmentBytes: 4096, segmentBytes: 60, places, chunks }, swaps });
  }
  return { world, ino };
}

async function costOf(world: World): Promise<{ perFile: number; problemCount: number }> {
  world.flush();
  let count = 0;
  const kv: KvReader = {
    get: (key) => (count++, world.kv.get(key)),
    scan: (range) => world.kv.scan(range).then((page) => ((count += page.length), page)),
  };
  const problems = await checkState([kv], { inodesPerPass: 20, chunksPerPass: 20, recordsPerStep: 20 });
  return { perFile: Math.round(count / world.server.usage().inodes), problemCount: problems.length };
}

test("ten times the files cost ten times the reads, in the memory of twenty", async () => {
  const costs = [];
  for (const { world, ino } of [100, 1000].map(filled)) {
    const sound = await costOf(world);
    const [inode, segment] = [world.inode(ino), world.server.segment(9 as SegmentId) ?? expect.unreachable()];
    world.server.changeInode({ ...inode, nlink: 2 });
    world.server.setSegment(segment.id, { ...segment, chunks: segment.chunks.map((chunk) => ({ ...chunk, refs: 2 })) });
    costs.push([sound, await costOf(world)]);
  }
  expect(costs[0]).toMatchObject([{ problemCount: 0 }, { problemCount: 2 }]);
  expect(costs[1]).toEqual(costs[0]);
  expect(costs[1]?.[0]?.perFile).toBeLessThan(18);
});

test("the sieve keeps each of many wrong ones in exactly one group, and clears most others", async () => {
  const ids = Array.from({ length: 100_000 }, (_, at) => at * 65_536);
  const groups = await sieve(1_000, async (cells) => ids.forEach((id, at) => cells.add(id, 0, 0, at % 50 === 0 ? 2 ** 32 : 0)));
  const counts = ids.map((id) => groups.filter((suspects) => isSuspect(suspects, id)).length);
  expect(counts.filter((count, at) => at % 50 === 0 && count !== 1)).toEqual([]);
  for (const suspects of groups) expect(ids.filter((id) => isSuspect(suspects, id)).length).toBeLessThan(1_200);
});
