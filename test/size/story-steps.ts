/** A bed loses a disk, rebuilds it, deletes half its data and passes fsck, while a mount works. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { adminService } from "@cfs/api";
import type { FsckProgress } from "@cfs/api";
import { costOf } from "./cost.ts";
import type { Cost } from "./cost.ts";
import { flat, prompt } from "./figures.ts";
import type { Figure } from "./figures.ts";
import { heldFile, snapshotName } from "./history.ts";
import { files, filesPerAlbum, width } from "./layout.ts";
import type { BedServer, SizeBed } from "./size-bed.ts";

/** No step deletes these, outside of `doomed`. */
const lastingFiles = [files.small, files.medium, files.large + 3, files.directory - 1];
const userPauseMs = 1_000;
/** About what a whole check reads. */
const recordsPerFile = 30;

export async function verifySamples(bed: SizeBed): Promise<void> {
  await bed.mount();
  for (const file of [...lastingFiles, files.clone]) await bed.verify(0, file);
  await bed.verify(0, files.small, join(bed.mountpoint, "archive/s0/a0/link"));
  await bed.verify(0, heldFile, join(bed.mountpoint, `archive/.snapshots/${snapshotName}/s0/a0/f${heldFile}`));
}

/** Meanwhile a user reads old files, and writes new ones. */
async function costUnderUser(bed: SizeBed, work: () => Promise<unknown>): Promise<Cost & { readonly wait: Figure }> {
  const albums = bed.layout.albumsOf("kept");
  const ended = new AbortController();
  let longestMs = 0;
  const use = async (): Promise<void> => {
    for (let round = 0; !ended.signal.aborted; round++) {
      const [path, bytes, beganMs] = [join(bed.mountpoint, `kept/new${round % 16}`), randomBytes(1_024 << (round % 11)), performance.now()];
      await bed.verify(albums[(round * 7_919) % albums.length] ?? 0, lastingFiles[round % lastingFiles.length] ?? 0);
      await writeFile(path, bytes, { flush: true });
      if (!bytes.equals(await readFile(path))) throw new Error(`${path} has wrong bytes`);
      longestMs = Math.max(longestMs, performance.now() - beganMs);
      await setTimeout(userPauseMs);
    }
  };
  await bed.mount();
  const cost = await costOf(bed, () => Promise.all([use(), work().finally(() => ended.abort())]));
  return { ...cost, wait: { name: "longest round of a user", unit: "s", value: longestMs / 1000 } };
}

function figuresFor(cost: Cost & { readonly wait: Figure }, count: number, item: string): Figure[] {
  return [
    { name: `read for a ${item}`, unit: "records each", value: cost.recordCount / count, goal: flat },
    { name: `CPU time for a ${item}`, unit: "µs", value: (1e6 * cost.cpuSec) / count },
    { name: "duration", unit: "s", value: cost.seconds },
    cost.wait,
    cost.memory,
  ];
}

/** A hollow drive counts only fragments that are right in each byte. */
export async function rebuild(bed: SizeBed): Promise<Figure[]> {
  const { tally, layout } = bed;
  const server = bed.servers[0] as BedServer;
  // A new copy of the state would share no table with the others.
  const [lost = "", newPath = ""] = [server.drives.findLast((path) => !existsSync(join(path, "state/kv"))), bed.drives.at(-1)];
  const index = bed.drives.indexOf(lost);
  const [lostCount, before] = [layout.slotCountOf(index) - tally.get("freed", index), tally.sum("added")];
  const count = Math.min(lostCount, bed.options.sampleCount ?? Infinity);
  const listed = async () => (await bed.call(adminService.driveList, {})).drives.find(({ path }) => path === lost);
  await bed.mount();
  const first = tally.watch("added", "read");
  const cost = await costUnderUser(bed, async () => {
    await rename(lost, `${lost}.lost`);
    await bed.until("losing a disk", async () => (await listed())?.state === "DRIVE_FAILED");
    await bed.call(adminService.driveReplace, { oldDriveId: lost, newPath });
    server.drives = server.drives.map((path) => (path === lost ? newPath : path));
    await bed.until("rebuilding fragments", () => [tally.sum("added") - before, count]);
    bed.isSpent = count < lostCount;
  });
  return [
    { name: "read before the first fragment", unit: "records", value: first() ?? NaN, goal: prompt },
    ...figuresFor(cost, Math.min(lostCount, tally.sum("added") - before), "segment"),
  ];
}

/** Fails too if more is freed. */
async function whenFreed(bed: SizeBed, before: number, segmentCount: number): Promise<void> {
  const freedCount = (): number => (bed.tally.sum("freed") - before) / width;
  await bed.until("freeing segments", () => [Math.floor(freedCount()), segmentCount]);
  if (freedCount() > segmentCount) throw new Error(`${freedCount()} segments were freed, and only ${segmentCount} deleted`);
}

export async function free(bed: SizeBed): Promise<Figure[]> {
  const { tally, layout } = bed;
  const album = layout.albumsOf("kept").at(-1) ?? 0;
  const figures: Figure[] = [];
  await bed.mount();
  for (const [kind, doomed] of Object.entries({ file: [files.large + 2], clone: [files.large, files.clone] })) {
    const [first, before] = [tally.watch("freed", "read"), tally.sum("freed")];
    for (const file of doomed) await rm(join(bed.mountpoint, layout.pathOf(album, file)));
    await whenFreed(bed, before, layout.pieces.filter(([piece]) => piece?.file === doomed[0]).length);
    figures.push({ name: `read before the first byte of a ${kind}`, unit: "records", value: first() ?? NaN, goal: prompt });
  }
  await bed.settle();
  return figures;
}

export async function deleteHalf(bed: SizeBed): Promise<Figure[]> {
  const { tally, layout } = bed;
  const { shardCount, segmentsPerAlbum } = layout.shape;
  // In the order of `rm -r`, which empties one shard after the other.
  const all = layout.albumsOf("doomed").sort((one, other) => (one % shardCount) - (other % shardCount));
  const albums = all.slice(0, Math.ceil((bed.options.sampleCount ?? Infinity) / segmentsPerAlbum));
  const paths = albums.length < all.length ? albums.map((album) => dirname(layout.pathOf(album, 0))) : ["doomed"];
  const count = albums.length * segmentsPerAlbum;
  const [first, before] = [tally.watch("freed", "readByWorkers"), tally.sum("freed")];
  const cost = await costUnderUser(bed, async () => {
    const removal = bed.spawn(["env", "-C", bed.mountpoint, "rm", "-r", ...paths]);
    await bed.until("freeing segments", () => removal.code !== null || [Math.floor((tally.sum("freed") - before) / width), count]);
    await bed.finish("rm", removal);
    await whenFreed(bed, before, count);
  });
  await whenFreed(bed, before, count);
  return [
    {
      name: "the reclaimer read for a segment",
      unit: "records each",
      value: (cost.byWorker.get("reclaimer") ?? NaN) / count,
    },
    { name: "workers read before the first byte", unit: "records", value: first() ?? NaN, goal: prompt },
    ...figuresFor(cost, count, "segment"),
  ];
}

/** Fails at the first problem. `seen.cursor` follows it, as in `cfs fsck`. */
export async function mustBeClean(bed: SizeBed, seen: { cursor?: FsckProgress["cursor"] } = {}, isQuiet = false): Promise<void> {
  await using client = await bed.connect();
  const request = { repair: false, ...(seen.cursor && { cursor: seen.cursor }) };
  for await (const step of client.stream(adminService.fsck, request, { timeoutMs: bed.options.patienceMs })) {
    if (step.problemsFound > 0) throw new Error(`fsck has found problems:\n${step.findings.slice(0, 10).join("\n")}`);
    if (step.isDone) return;
    seen.cursor = step.cursor;
    if (!isQuiet) bed.options.progress.show(`fsck: ${step.phase}`, step.itemsChecked, step.itemsTotal);
  }
  throw new Error("fsck has ended without a result");
}

/** A check takes the kinds of records in turn, so its beginning has no cost for a file. */
async function fsckSample(bed: SizeBed, fileCount: number): Promise<Figure[]> {
  const cost = await costUnderUser(bed, async () => {
    const before = bed.tally.sum("read");
    let isOver = false;
    const check = mustBeClean(bed, {}, true).finally(() => (isOver = true));
    await Promise.race([check, bed.until("fsck", () => isOver || [bed.tally.sum("read") - before, fileCount * recordsPerFile])]);
    await bed.call(adminService.fsckStop, {});
  });
  return [{ name: "CPU time for a record", unit: "µs", value: (1e6 * cost.cpuSec) / cost.recordCount }, cost.wait, cost.memory];
}

export async function fsck(bed: SizeBed): Promise<Figure[]> {
  const { layout, mountpoint, options } = bed;
  if (options.sampleCount !== undefined) return fsckSample(bed, options.sampleCount);
  const cost = await costUnderUser(bed, () => mustBeClean(bed));
  await verifySamples(bed);
  const albumCount = layout.shape.albumCount - (existsSync(join(mountpoint, "doomed")) ? 0 : layout.albumsOf("doomed").length);
  return figuresFor(cost, albumCount * filesPerAlbum, "file");
}

/** All servers are killed when a check has read half of its records. */
export async function killedFsck(bed: SizeBed): Promise<Figure[]> {
  const whole = await costOf(bed, () => mustBeClean(bed));
  const [before, seen] = [bed.tally.sum("read"), {}];
  const broken = Promise.allSettled([mustBeClean(bed, seen, true)]);
  await bed.until("fsck: the first half", () => [bed.tally.sum("read") - before, whole.recordCount / 2], 10);
  await bed.stop("SIGKILL");
  await broken;
  await bed.start();
  await bed.settle();
  await mustBeClean(bed, seen);
  return [
    {
      name: "read, against one without a kill",
      unit: "times",
      value: (bed.tally.sum("read") - before) / whole.recordCount,
      goal: { max: 1.2 },
    },
  ];
}
