/** The same changes free as much space in the large segments of a stream as in small ones. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { superuser } from "../mount/mount-user.ts";
import { GarbageBed } from "./garbage-bed.ts";
import type { KnownFile } from "./garbage-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const [mebi, fileMib, readWrite, punchHole] = [1 << 20, 32, 0o2, 3];
const driveBytes = 2 ** 31;
const plain = { killSetId: false, fromPageCache: false, appends: false } as const;

interface Scene {
  readonly bed: GarbageBed;
  readonly file: KnownFile;
  readonly handle: number;
  /** The place of each large segment in the file, in MiB. */
  readonly large: readonly { readonly begin: number; readonly end: number }[];
}

/** One file in 4+2. A sync after each 2 MiB keeps its segments small. */
async function written(size: "small" | "large"): Promise<Scene> {
  const bed = await GarbageBed.open(
    { serverCount: 6, hasUsualSizes: true, keepsSessions: true, hasSendWindow: true, driveBytes },
    1,
    driveBytes,
  );
  const file = await bed.finish("create", bed.create(bed.places[0] ?? expect.unreachable()));
  const { vfs } = file.mounted;
  const { handle } = await bed.finish("open", Promise.resolve(vfs.open(file.ino, readWrite, superuser)));
  file.bytes = bed.noise(fileMib * mebi);
  const write = async (): Promise<void> => {
    for (let at = 0; at < fileMib; at++) {
      await vfs.write(handle, at * mebi, file.bytes.subarray(at * mebi, (at + 1) * mebi), plain);
      if (size === "small" && at % 2 === 1) await vfs.sync(handle, false);
    }
    await vfs.sync(handle, false);
  };
  await bed.finish("writes", write());
  const ids = Array.from({ length: fileMib }, (_, at) => {
    const source = bed.engine.shards.first.state.region(file.ino, at)?.extents[0]?.source;
    return source?.kind === "chunk" ? source.segment : expect.unreachable();
  });
  const large = Array.from(new Set(ids), (id) => ({ begin: ids.indexOf(id), end: ids.lastIndexOf(id) + 1 })).filter(
    ({ begin, end }) => end - begin > 6,
  );
  expect(large.length > 0, ids.join()).toBe(size === "large");
  return { bed, file, handle, large };
}

const garbageMibOf = ({ bed }: Scene): number => {
  const { segmentStoredBytes, segmentLiveBytes } = bed.engine.shards.usage();
  return (segmentStoredBytes - segmentLiveBytes) / mebi;
};
const usedBytesOf = ({ bed }: Scene): number => bed.servers.list.reduce((sum, { fragmentBytes }) => sum + fragmentBytes, 0);

async function punch({ bed, file, handle }: Scene, atMib: number, mib: number): Promise<void> {
  file.bytes.fill(0, atMib * mebi, (atMib + mib) * mebi);
  await bed.finish("punch", Promise.resolve(file.mounted.vfs.allocate(handle, punchHole, atMib * mebi, mib * mebi, superuser)));
}

async function overwrite({ bed, file }: Scene, atMib: number, mib: number): Promise<void> {
  for (let at = atMib; at < atMib + mib; at++) expect(await bed.finish("write", bed.write(file, at * mebi, bed.noise(mebi)))).toBe(true);
}

async function truncate({ bed, file }: Scene, mib: number): Promise<void> {
  file.bytes = file.bytes.subarray(0, mib * mebi);
  await bed.finish("truncate", Promise.resolve(file.mounted.vfs.setAttributes(file.ino, { sizeBytes: mib * mebi }, superuser)));
}

test.each<[string, (scene: Scene, endMib: number) => Promise<void>]>([
  ["a truncate", (scene, endMib) => truncate(scene, endMib - 3)],
  ["a hole", (scene, endMib) => punch(scene, endMib - 4.5, 3)],
  ["an overwrite", (scene, endMib) => overwrite(scene, endMib - 4, 3)],
])("%s leaves no more on the drives than with small segments", async (_name, change) => {
  const [large, small] = [await written("large"), await written("small")];
  const { begin, end } = large.large[0] ?? expect.unreachable();
  for (const scene of [large, small]) {
    await change(scene, end);
    await scene.bed.pass(30);
  }
  // The copies can have one more set of headers.
  expect(usedBytesOf(large)).toBeLessThanOrEqual(usedBytesOf(small) + (64 << 10));
  expect([garbageMibOf(large), large.bed.movedBytes / mebi]).toEqual([0, end - begin - 3]);
  await large.bed.check();
});

test("a slow overwrite from end to end copies nothing", async () => {
  const scene = await written("large");
  for (let at = 0; at < fileMib; at++) {
    await overwrite(scene, at, 1);
    await scene.bed.pass(2);
  }
  await scene.bed.pass(5);
  expect([garbageMibOf(scene), scene.bed.movedBytes]).toEqual([0, 0]);
});

test("scattered garbage stays as in small segments, until a hole joins it", async () => {
  const scene = await written("large");
  const { begin, end } = scene.large[0] ?? expect.unreachable();
  for (let at = begin; at < end; at++) await punch(scene, at, 0.25);
  await scene.bed.pass(30);
  expect([garbageMibOf(scene), scene.bed.movedBytes]).toEqual([(end - begin) / 4, 0]);
  await punch(scene, begin, 2);
  await scene.bed.pass(30);
  expect(garbageMibOf(scene)).toBe(0);
});

test("a hole is freed when its snapshot goes, and a clone goes on sharing the rest", async () => {
  const scene = await written("large");
  const { bed, file, handle } = scene;
  const [{ vfs }, { snapshots, shards }, name] = [file.mounted, bed.engine, "before" as Name];
  await bed.finish(
    "snapshot",
    snapshots.create({ name, isScheduled: false }, async () => ({ root: rootInode, path: "/" })),
  );
  await punch(scene, scene.large[0]?.begin ?? 0, 2);
  const clone = async (): Promise<void> => {
    const { ino } = Object.assign(await bed.create(file), { bytes: file.bytes });
    await vfs.copyRange(handle, 0, (await vfs.open(ino, readWrite, superuser)).handle, 0, fileMib * mebi, superuser);
  };
  await bed.finish("clone", clone());
  await bed.pass(25);
  expect(bed.movedBytes).toBe(0);
  await bed.finish("its removal", snapshots.remove(name));
  await bed.pass(35);
  expect(shards.usage().segmentStoredBytes).toBe((fileMib - 2) * mebi);
  await bed.check();
});

test("drives that have only their reserve left free the holes too", async () => {
  const scene = await written("large");
  const { bed, large } = scene;
  for (const { disk } of bed.servers.list) disk.limit(bed.engine.capacity.report.drives[0]?.reserveBytes ?? 0);
  await bed.until(() => (bed.engine.capacity.availableBytes === 0 ? null : "space is left"));
  for (const { begin } of large) await punch(scene, begin, 2);
  await bed.pass(30);
  expect([garbageMibOf(scene), bed.movedBytes > 0]).toEqual([0, true]);
  await bed.check();
});
