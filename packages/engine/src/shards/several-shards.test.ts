/**
 * A real engine over three shards: what works in the background, and the check, serve all of them.
 */
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live, nameOfLost, rulesWithLostFolders, shardOfSegment } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { fsck } from "../upkeep/check/fsck.ts";
import { EngineBed } from "../testing/engine-bed.ts";

const mebi = 1 << 20;
const soon = { timeout: 25_000, interval: 50 };
const shardCount = 3;

async function bedWithFiles(driveCount = 6): Promise<{ readonly bed: EngineBed; readonly files: readonly InodeNumber[] }> {
  const bed = await EngineBed.start({ driveCount, shardCount });
  const files: InodeNumber[] = [];
  for (let shard = 0; shard < shardCount; shard++) {
    const ino = await bed.create(shard);
    await bed.write({ ino, offsetBytes: 0, lengthBytes: mebi });
    files.push(ino);
  }
  return { bed, files };
}

async function findingsOf(bed: EngineBed): Promise<string[]> {
  const found: string[] = [];
  const parts = { engine: bed.engine, drives: { members: [] }, clock: systemClock(), logger: silentLogger };
  for await (const { findings } of fsck(parts, { repair: true }, new AbortController().signal)) found.push(...findings);
  return found;
}

test("segments are numbered, compacted and dropped in the shard of their files", async () => {
  const { bed, files } = await bedWithFiles();
  await using _ = bed;
  const old = await bed.segments();
  expect(old.map(({ id }) => shardOfSegment(id))).toEqual([0, 1, 2]);
  const holes = Array.from({ length: 64 }, (_hole, index) => ({ offsetBytes: index * 16_384, lengthBytes: 12_288 }));
  for (const ino of files) for (const { offsetBytes, lengthBytes } of holes) await bed.punch(ino, offsetBytes, lengthBytes);
  await vi.waitFor(async () => {
    const ids = new Set((await bed.segments()).map(({ id }) => id));
    expect(old.filter(({ id }) => ids.has(id))).toEqual([]);
  }, soon);
  expect((await bed.segments()).map(({ id }) => shardOfSegment(id))).toEqual([0, 1, 2]);
  expect(await bed.check()).toEqual([]);
});

test("what a lost drive held is rebuilt in all shards", async () => {
  const { bed } = await bedWithFiles(7);
  await using _ = bed;
  const { segments } = bed.engine;
  const { repairer } = bed.work;
  const lost = (await bed.segments())[2]?.places[0]?.drive ?? 0;
  segments.removeDrive(lost);
  await repairer.addMissing();
  await repairer.drain();
  expect((await bed.segments()).flatMap(({ places }) => places.filter(({ drive }) => drive === lost))).toEqual([]);
  expect(await bed.check()).toEqual([]);
});

test("a check repairs each shard, and gives a lost directory a private name in another one", async () => {
  const { bed, files } = await bedWithFiles();
  await using _ = bed;
  const { shards } = bed.engine;
  const state = shards.list[2]?.state ?? expect.unreachable("there are three shards");
  const usage = state.usage();
  state.setUsage(usage);
  usage.inodes += 5;
  const top = shards.first.state;
  const lost = top.dirent(rootInode, "d1" as Name)?.ino ?? expect.unreachable("the bed made it");
  top.setDirent(rootInode, "d1" as Name, null);
  // A state that was stored a moment ago is stored again only after a command.
  for (const ino of files) await bed.punch(ino, 0, 4096);
  // Under earlier rules it could only get a name that everybody finds.
  const map = shards.map ?? expect.unreachable("the bed is formatted");
  const held = vi.spyOn(shards, "map", "get").mockReturnValue({ ...map, rulesVersion: rulesWithLostFolders - 1 });
  const findings = (await findingsOf(bed)).join("\n");
  expect(await bed.check()).toEqual([expect.stringContaining(`inode ${lost}: `)]);
  held.mockRestore();
  await findingsOf(bed);
  expect(findings).toContain("usage inodes: the sum is 7, but a recount gives 2");
  const { views } = bed.engine;
  const found = await views.inode(live, lost);
  const folder = await views.inode(live, found?.home?.parent ?? rootInode);
  expect([found?.home?.name, folder?.uid, folder?.mode]).toEqual([nameOfLost(lost), 0, 0o700]);
  expect(folder?.parent).toBe(top.dirent(rootInode, "lost+found" as Name)?.ino);
  expect(await bed.check()).toEqual([]);
});
