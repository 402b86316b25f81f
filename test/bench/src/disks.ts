/**
 * Measures six servers with one SSD and four modelled hard disks each:
 * `node --conditions=cfs-source disks.ts [SECONDS]`, as root. SECONDS is the length of each phase.
 *
 * It compares a write with fsync with that on SSDs only, and the slowest reads from the disks while
 * data moves between them with those at rest. The drive of the temporary directory is the SSD.
 */
import { randomBytes, randomInt } from "node:crypto";
import { constants, existsSync, fsyncSync, mkdirSync, readSync, writeSync } from "node:fs";
import { open, writeFile } from "node:fs/promises";
import { loadavg } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { adminService } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import { mountSeekingDisk, NodeCluster } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";

const seconds = Number(process.argv[2] ?? 15);
const mib = 1 << 20;
const block = randomBytes(4096);
const readBytes = 48 * mib;
/** Each server moves the files of its own directories. */
const directoryCount = 6;
/** On this address mounts use TCP, so the drive threads answer their reads. */
const shape = { nodes: 6, drives: 5, host: "127.0.0.2" };
const timeoutMs = 30_000;

function timesMs(durationMs: number, work: () => void): number[] {
  const times: number[] = [];
  for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
    const beginMs = performance.now();
    work();
    times.push(performance.now() - beginMs);
  }
  return times;
}

function percentile(times: readonly number[], share: number): number {
  return times.toSorted((one, other) => one - other)[Math.floor(share * times.length)] ?? Number.NaN;
}

function longestCalls(...sides: readonly (readonly number[])[]): string {
  return `longest calls ${sides.map((times) => times.reduce((one, other) => Math.max(one, other), 0).toFixed(1)).join(" and ")} ms`;
}

function serverOf(cluster: NodeCluster): string {
  return cluster.nodes[0]?.address ?? "";
}

async function mountWith(cluster: NodeCluster, diskCount: number): Promise<string> {
  const hdd = cluster.nodes.flatMap(({ data }) => data.slice(data.length - diskCount));
  const ssd = cluster.nodes.flatMap(({ data }) => data.filter((path) => !hdd.includes(path)));
  for (const [name, paths] of Object.entries({ ssd, hdd }))
    if (paths.length > 0) await cluster.cfsMust(["admin", "drive", "set", ...paths, "--class", name, "--server", serverOf(cluster)]);
  return (await cluster.mount()).path;
}

async function compareSyncs(mixedPath: string): Promise<void> {
  await using flash = await NodeCluster.start(shape);
  await using onFlash = await open(join(await mountWith(flash, 0), "synced"), "w");
  await using onMixed = await open(join(mixedPath, "synced"), "w");
  const turn = ({ fd }: { readonly fd: number }): number[] => {
    const write = (): void => {
      writeSync(fd, block);
      fsyncSync(fd);
    };
    return timesMs(500, write);
  };
  // They take turns, so that other load meets both. The first rounds warm up.
  const rounds = Array.from({ length: seconds + 3 }, () => [turn(onMixed), turn(onFlash)] as const).slice(3);
  const [mixedTurns, flashTurns] = [rounds.map(([one]) => one), rounds.map(([, other]) => other)];
  const rateOf = ({ length }: readonly number[]): number => 2 * length;
  const [mixed, base] = [percentile(mixedTurns.map(rateOf), 0.5), percentile(flashTurns.map(rateOf), 0.5)];
  process.stdout.write(
    `writes with fsync: ${(mixed / base).toFixed(2)} of SSDs only (goal: 0.9 or more); ${mixed} and ${base} in a second; ` +
      `${longestCalls(mixedTurns.flat(), flashTurns.flat())}\n`,
  );
}

async function compareReads(cluster: NodeCluster, root: string): Promise<void> {
  const moverBytes = async (name: "doneBytes" | "remainingBytes"): Promise<number> => {
    // The reads block this process, so a lasting connection would miss its pings.
    await using admin = await UnaryClient.open({ clock: systemClock() }, addressOf(serverOf(cluster)), { timeoutMs });
    const { workers } = await admin.call(adminService.workerList, {}, { timeoutMs });
    return workers.reduce((sum, one) => sum + (one.name === "mover" ? (one.progress?.[name] ?? 0) : 0), 0);
  };
  const [disks, moved] = [join(root, "disks"), join(root, "disks/moved")];
  mkdirSync(moved, { recursive: true });
  await cluster.cfsMust(["policy", "set", disks, "placement=hdd"]);
  await writeFile(join(disks, "read"), randomBytes(readBytes), { flush: true });
  for (let index = 0; index < directoryCount; index++) {
    mkdirSync(join(moved, `${index}`));
    await writeFile(join(moved, `${index}/file`), randomBytes(seconds * 4 * mib), { flush: true });
  }
  await using file = await open(join((await cluster.mount("reader")).path, "disks/read"), constants.O_RDONLY | constants.O_DIRECT);
  const read = (): void => void readSync(file.fd, block, 0, block.length, randomInt(readBytes / block.length) * block.length);
  // The first read of a fragment also fetches its header.
  for (let at = readBytes - block.length; at > 0; at -= mib / 4) readSync(file.fd, block, 0, block.length, at);
  const resting = timesMs(seconds * 1000, read);
  await cluster.cfsMust(["policy", "set", moved, "redundancy=copies:2", "redundancy.after=1s"]);
  for (const endMs = performance.now() + timeoutMs; (await moverBytes("remainingBytes")) === 0; await setTimeout(200))
    if (performance.now() > endMs) throw new Error(`no data has begun to move\n${cluster.report()}`);
  const [rounds, beforeBytes]: [number[][], number] = [[], await moverBytes("doneBytes")];
  while (rounds.length < seconds && (await moverBytes("remainingBytes")) > 0) rounds.push(timesMs(1000, read));
  const rate = ((await moverBytes("doneBytes")) - beforeBytes) / mib / rounds.length;
  const [movingMs, restingMs] = [percentile(rounds.flat(), 0.99), percentile(resting, 0.99)];
  process.stdout.write(
    `99th percentile of reads: ${(movingMs / restingMs).toFixed(2)} times that at rest (goal: at most 2); ` +
      `${movingMs.toFixed(1)} and ${restingMs.toFixed(1)} ms, while ${rate.toFixed(1)} MiB/s moved for ${rounds.length} s; ` +
      `${longestCalls(rounds.flat(), resting)}\n`,
  );
}

async function prepare({ data }: TestNode): Promise<void> {
  for (const path of data.slice(1)) await mountSeekingDisk(path);
}

async function measure(): Promise<void> {
  await using cluster = await NodeCluster.start({ ...shape, prepare });
  const root = await mountWith(cluster, shape.drives - 1);
  const disks = cluster.nodes.flatMap(({ data }) => data.slice(1));
  for (const endMs = performance.now() + 4 * timeoutMs; disks.some((path) => existsSync(join(path, "state/kv"))); await setTimeout(500))
    if (performance.now() > endMs) throw new Error(`journal and state have not left the disks\n${cluster.report()}`);
  await compareSyncs(root);
  await compareReads(cluster, root);
  process.stdout.write(`load: ${loadavg()[0]}\n`);
}

if (!Number.isInteger(seconds) || seconds < 1 || seconds > 120) throw new Error("SECONDS must be a whole number from 1 to 120");
await measure();
