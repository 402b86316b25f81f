/**
 * Measures the cache of a mount against ext4, rclone and a mount without it:
 * `node --conditions=cfs-source cache.ts [FILES [PART…]]`, as root.
 */
import { join } from "node:path";
import { withSite } from "../../troubles/site.ts";
import { CacheBed } from "./cache-bed.ts";
import type { DataSet, Epoch } from "./cache-bed.ts";

const [files = "100000", ...named] = process.argv.slice(2);
const parts = named.length > 0 ? named : ["large", "small"];
const large: DataSet = { name: "large", fileCount: 8, fileBytes: 256 << 20, readerCount: 1 };
const small: DataSet = { name: "small", fileCount: Number(files), fileBytes: 100 << 10, readerCount: 8 };
const roundCount = 3;

function print(set: DataSet, what: string, own: Epoch, other: Epoch): void {
  const rate = ({ seconds, longestMs }: Epoch): string =>
    `${((set.fileCount * set.fileBytes) / seconds / 1e6).toFixed(0)} (${longestMs.toFixed(1)} ms)`;
  const ratio = (other.seconds / own.seconds).toFixed(2);
  const received = (100 * own.received).toFixed(2);
  process.stdout.write(`${set.name}, ${what}: ${rate(own)} against ${rate(other)} MB/s, ratio ${ratio}; received ${received} %\n`);
}

/** The median of each path, from epochs in turns, with the longest call of all. */
async function inTurns(bed: CacheBed, set: DataSet, paths: readonly string[]): Promise<[Epoch, Epoch, ...Epoch[]]> {
  const epochs = paths.map((): Epoch[] => []);
  for (let round = 0; round < roundCount; round++)
    for (const [at, path] of paths.entries()) epochs[at]?.push(await bed.epoch(path, set, 2 + round));
  return epochs.map((list) => ({
    ...list.toSorted((one, other) => one.seconds - other.seconds)[roundCount >> 1],
    longestMs: Math.max(...list.map(({ longestMs }) => longestMs)),
  })) as [Epoch, Epoch];
}

/** A part of the data set that is twice the cache, in one order and shuffled. */
async function measureLoops(bed: CacheBed, whole: DataSet, path: string): Promise<void> {
  const set = { ...whole, fileCount: Math.min(whole.fileCount, Math.floor(2 ** 30 / whole.fileBytes)) };
  await bed.remount("--cache-dir", `${bed.local}-half-${set.name}`, "--cache-size", `${(set.fileCount * set.fileBytes) >> 21}M`);
  const hits: string[] = [];
  for (const seed of [0, 0, 0, 1, 2]) hits.push((100 - 100 * (await bed.epoch(path, set, seed)).received).toFixed(0));
  process.stdout.write(`${set.name}, twice the cache, % not received in two more loops and two shuffles: ${hits.slice(1).join(", ")}\n`);
}

async function measure(bed: CacheBed, set: DataSet): Promise<void> {
  const snapshot = await bed.make(set);
  const local = join(bed.local, set.name);
  const live = join(bed.mountpoint, set.name);
  const flags = ["--cache-dir", `${bed.local}-cache`, "--cache-size", "100G"];
  await bed.remount();
  const plain = await bed.epoch(snapshot, set, 1);
  const plainBytes = (await bed.status()).residentBytes;
  await bed.remount(...flags);
  print(set, "first epoch, against no cache", await bed.epoch(snapshot, set, 1), plain);
  process.stdout.write(`${set.name}, memory: ${(await bed.status()).residentBytes >> 20} against ${plainBytes >> 20} MiB\n`);
  // On a virtual disk, the first read of new data can be much slower than later ones.
  print(set, "second epoch, against the first read of ext4", await bed.epoch(snapshot, set, 9), await bed.epoch(local, set, 9));
  const [ext4, later, lived = later] = await inTurns(bed, set, [local, snapshot, live]);
  print(set, "later epochs, against ext4", later, ext4);
  print(set, "the same by the live path", lived, ext4);
  await bed.remount(...flags);
  print(set, "after a new mount, against ext4", await bed.epoch(snapshot, set, 1), ext4);
  if (set === small && parts.includes("rclone")) {
    const rclone = join(await bed.mountRclone(), set.name);
    await bed.epoch(rclone, set, 1);
    print(set, "second epoch, against rclone", await bed.epoch(snapshot, set, 2), await bed.epoch(rclone, set, 2));
  }
  await measureLoops(bed, set, snapshot);
}

await withSite(async (site) => {
  const bed = await CacheBed.start(site);
  for (const set of [large, small]) if (parts.includes(set.name)) await measure(bed, set);
});
