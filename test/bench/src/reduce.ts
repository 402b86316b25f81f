/**
 * What data reduction saves and costs on a new server, as root. README.md explains the modes:
 * `node --conditions=cfs-source reduce.ts size [VERSIONS] | speed [MiB] | scale [MiB]`.
 */
import { execFileSync } from "node:child_process";
import { randomFillSync } from "node:crypto";
import { closeSync, fsyncSync, mkdirSync, mkdtempDisposableSync, openSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { formatBytes } from "@cfs/core";
import type { NodeDetails } from "@cfs/server";
import { Cluster } from "@cfs/testkit";
import { versionIn, versionsMax } from "./reduce-data.ts";

const timeoutMs = 3_600_000;
const rounds = 3;
const dataDirectory = process.env["DATA"] ?? "/var/tmp/cfs-reduce-data";
const block = randomFillSync(Buffer.alloc(1 << 20));

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const shell = (script: string, ...args: string[]): string => execFileSync("sh", ["-ec", script, "sh", ...args], { encoding: "utf8" });

async function admin(cluster: Cluster, ...args: string[]): Promise<string> {
  return (await cluster.cfsMust(["admin", ...args, "--server", cluster.address], timeoutMs)).stdout;
}

async function detailsOf(cluster: Cluster): Promise<NodeDetails> {
  return (JSON.parse(await admin(cluster, "status", "--json")) as { details: NodeDetails }).details;
}

/**
 * All of the data fragments: also unused chunks, tables, padding and headers. Small files come on
 * top.
 */
async function settledBytes(cluster: Cluster): Promise<number> {
  const { storedBytes } = JSON.parse(await admin(cluster, "reduce", "status", "--wait", "--json")) as { storedBytes: number };
  for (let before = -1; ; await setTimeout(2_000)) {
    const { space, segments, layout } = await detailsOf(cluster);
    const [fragmentBytes, { k = 1, m = 0 }] = [space.liveBytes + space.deadBytes + space.parityBytes, { ...layout }];
    if (segments.dead === 0 && fragmentBytes === before) return (fragmentBytes * k) / (k + m) + storedBytes - space.liveBytes;
    before = fragmentBytes;
  }
}

function borgBytes(versions: readonly string[]): number {
  using home = mkdtempDisposableSync(join(tmpdir(), "cfs-borg-"));
  const script = `export BORG_BASE_DIR="$1" BORG_REPO="$1/repository"; shift; borg init --encryption none
    for one; do cd "$one"; borg create --compression zstd "::$(basename "$one")" .; done; du -sb "$BORG_REPO/data"`;
  return Number.parseInt(shell(script, home.path, ...versions), 10);
}

async function secondsToRead(cluster: Cluster): Promise<number> {
  const mount = await cluster.mount();
  const seconds = secondsOf(() => shell('cat "$1"/*/*.tar > /dev/null', mount.path));
  await mount.umount();
  return seconds;
}

async function size(count: number = versionsMax): Promise<void> {
  const versions = Array.from({ length: Math.min(count, versionsMax) }, (_, index) => versionIn(dataDirectory, index));
  const borg = borgBytes(versions);
  print(`borg with zstd: ${formatBytes(borg)}`);
  await using cluster = await Cluster.start();
  const report = (name: string, bytes: number): void => print(`${name}: ${formatBytes(bytes)}, ${(bytes / borg).toFixed(2)} times borg`);
  const isDaily = process.env["DAILY"] === "1";
  const cold = ["--compress", "zstd", "--after", "0"];
  const mount = await cluster.mount();
  await admin(cluster, "reduce", "set", "/", "--dedupe", "on", ...(isDaily ? cold : []));
  for (const version of versions) {
    shell('cp -r "$1" "$2"; sync "$2"', version, mount.path);
    if (isDaily) await admin(cluster, "reduce", "status", "--wait");
  }
  await mount.umount();
  if (!isDaily) report("cfs with dedupe and LZ4", await settledBytes(cluster));
  const warmSeconds = await secondsToRead(cluster);
  await admin(cluster, "reduce", "set", "/", ...cold);
  report("cfs with dedupe, zstd and deltas", await settledBytes(cluster));
  print(await admin(cluster, "reduce", "status"));
  if (!isDaily)
    print(`reading the tar files with zstd and deltas, against LZ4: ${(warmSeconds / (await secondsToRead(cluster))).toFixed(2)}`);
  const { path } = await cluster.mount();
  for (const version of versions) shell('diff -r "$1" "$2/$(basename "$1")"', version, path);
}

function secondsOf(work: () => unknown): number {
  const beginMs = performance.now();
  work();
  return (performance.now() - beginMs) / 1000;
}

/** A stamp in each page makes all chunks differ, at little cost. Returns the longest call in ms. */
function writeUnique(path: string, mebibytes: number): number {
  const file = openSync(path, "w");
  const callSeconds: number[] = [];
  for (let count = 0; count < mebibytes; count++) {
    for (let at = 0; at < block.length; at += 4096) block.writeDoubleLE(Math.random(), at);
    callSeconds.push(secondsOf(() => writeSync(file, block)));
  }
  callSeconds.push(secondsOf(() => fsyncSync(file)));
  closeSync(file);
  return 1000 * Math.max(...callSeconds);
}

const shiftedCopy = (from: string, to: string): string =>
  shell('(echo shift; cat "$1") | dd of="$2" bs=1M iflag=fullblock conv=fsync status=none', from, to);

async function speed(mebibytes: number = 512): Promise<void> {
  await using cluster = await Cluster.start();
  const { path } = await cluster.mount();
  for (const name of ["on", "off"]) mkdirSync(join(path, name));
  await admin(cluster, "reduce", "set", "/on", "--dedupe", "on");
  // Several files in a row, so that the worker runs beside the later ones.
  const write = (name: string): number => {
    const longestMs: number[] = [];
    const seconds = secondsOf(() => {
      for (let file = 0; file < 8; file++) longestMs.push(writeUnique(join(path, name, `${file}`), mebibytes));
    });
    print(`dedupe ${name}: ${((8 * mebibytes) / seconds).toFixed(0)} MiB/s, longest call ${Math.max(...longestMs).toFixed(0)} ms`);
    return seconds;
  };
  writeUnique(join(path, "off/warm-up"), mebibytes);
  print(`large writes of unique data with dedupe on, against off: ${(write("off") / write("on")).toFixed(2)}`);
  for (let file = 1; file < 8; file++) for (const name of ["on", "off"]) rmSync(join(path, name, `${file}`));
  shiftedCopy(join(path, "on/0"), join(path, "on/copy"));
  await settledBytes(cluster);
  const read = (name: string): number =>
    Math.min(
      ...Array.from({ length: rounds }, () =>
        secondsOf(() => shell('dd if="$1" of=/dev/null bs=1M iflag=direct status=none', join(path, name))),
      ),
    );
  const copySeconds = read("on/copy");
  print(`reading a deduplicated copy, against its original: ${(read("on/0") / copySeconds).toFixed(2)}`);
  print(`the same, against a file without dedupe: ${(read("off/0") / copySeconds).toFixed(2)}`);
}

async function scale(mebibytes: number = 64): Promise<void> {
  for (const fileCount of [1, 10]) {
    await using cluster = await Cluster.start();
    const { path } = await cluster.mount();
    for (let file = 0; file < fileCount; file++) {
      shell('base64 /dev/urandom | head -c "$2"M > "$1"', join(path, `${file}`), `${mebibytes / 2}`);
      shiftedCopy(join(path, `${file}`), join(path, `${file}.copy`));
    }
    const beginMs = performance.now();
    await admin(cluster, "reduce", "set", "/", "--dedupe", "on", "--compress", "zstd", "--after", "0");
    await admin(cluster, "reduce", "status", "--wait");
    const seconds = ((performance.now() - beginMs) / 1000).toFixed(1);
    print(
      `${fileCount * mebibytes} MiB: ${seconds} s; the server then has ${formatBytes((await detailsOf(cluster)).memory.residentBytes)}`,
    );
  }
}

const [mode = "size", amount] = process.argv.slice(2);
const measure = new Map(Object.entries({ size, speed, scale })).get(mode);
if (measure === undefined) throw new Error(`${mode} is none of size, speed and scale`);
await measure(amount === undefined ? undefined : Number(amount));
