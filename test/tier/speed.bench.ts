/**
 * Needs root and FUSE. Prints the figures of the S3 tier. CFS_S3_ENDPOINT names
 * a faster server than s3rver; it needs a bucket "bucket", and the credentials in the environment.
 */
import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { assert, inodeNumber, rootInode, shardKeyOf, systemClock, systemRandom } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { applyCommand, decodeInode, KvState, MemoryKv } from "@cfs/namespace";
import type { Command, Outcome } from "@cfs/namespace";
import { run, whyNoMounts } from "@cfs/testkit";
import { Bucket, Keyring, partKey, readChains, readOwner, readPart, recordsOf, sectionsOf, StreamWriter, unlock } from "@cfs/tier/bucket";
import type { ConsistentSet, Head, Owner } from "@cfs/tier/bucket";
import { expect, test } from "vitest";
import { withTierBed } from "./tier-bed.ts";

const isSkipped = whyNoMounts() !== null;
const bedOptions = { store: process.env["CFS_S3_ENDPOINT"] ?? "s3rver", drives: 6, shards: 256, driveMiB: null };
const MiB = 1 << 20;

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  await work();
  return (performance.now() - beganMs) / 1000;
}

async function writeLarge(path: string, sizeMiB: number): Promise<number> {
  const blocks = Array<Buffer>(sizeMiB).fill(randomBytes(MiB));
  return Math.round((sizeMiB * MiB) / 1e6 / (await secondsOf(() => writeFile(path, blocks, { flush: true }))));
}

test.skipIf(isSkipped)("foreground", { timeout: 900_000 }, () =>
  withTierBed(bedOptions, async (bed) => {
    await bed.setTier("--interval", "1s");
    await bed.must("admin", "tier", "pause");
    await writeLarge(join(bed.mnt, "backlog"), 2048);
    const rates = { pause: [] as number[], resume: [] as number[] };
    for (let at = 0; at < 16; at++) {
      const verb = at % 4 === 0 || at % 4 === 3 ? "pause" : "resume";
      await bed.must("admin", "tier", verb);
      const before = bed.proxy.passedBytes;
      rates[verb].push(await writeLarge(join(bed.mnt, "large"), 1024));
      console.log(`W1 after ${verb}: ${rates[verb].at(-1)} MB/s, with ${Math.round((bed.proxy.passedBytes - before) / 1e6)} MB uploaded`);
      await bed.must("admin", "tier", "pause");
      await rm(join(bed.mnt, "large"));
    }
    for (const [verb, all] of Object.entries(rates))
      console.log(`mean after ${verb}: ${all.reduce((sum, rate) => sum + rate) / all.length} MB/s`);
    expect((await bed.status()).bothBytes).toBeGreaterThan(0);
  }),
);

test.skipIf(isSkipped)("bandwidth", () =>
  withTierBed(bedOptions, async (bed) => {
    const [path, sizeMiB] = [join(bed.mnt, "large"), 768];
    Object.assign(bed.proxy, { latencyMs: 50, bytesPerSecond: 100e6 });
    await bed.setTier("--interval", "1h");
    await bed.flush();
    await writeLarge(path, sizeMiB);
    const show = (what: string, seconds: number): void =>
      console.log(`${what}: ${Math.round((sizeMiB * MiB) / 1e6 / seconds)} of 100 MB/s`);
    show("upload", await secondsOf(() => bed.flush()));
    await bed.loseEverything();
    await bed.repair();
    show(
      "cold read",
      await secondsOf(async () => expect((await run("dd", [`if=${path}`, "of=/dev/null", "bs=1M"], { timeoutMs: 120_000 })).code).toBe(0)),
    );
    console.log(await bed.must("admin", "tier", "status"));
  }),
);

const million = { directoryCount: 1_000, fileCount: 1_000 };
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };

/** The state machine makes the files itself, because a mount would need many minutes. */
function addFiles(state: KvState, parent: InodeNumber): void {
  const must = (command: Command): Outcome => {
    const outcome = applyCommand(state, command, { clientId: null, payloadIndex: null });
    assert(outcome.errno === 0, command.type);
    return outcome;
  };
  const clientId = "0".repeat(32) as ClientId;
  must({ type: "openSession", clientId });
  const { begin = 0 } = must({ type: "grantInodes", clientId, count: million.fileCount }).granted ?? {};
  for (let count = begin; count < begin + million.fileCount; count++) {
    const [name, ino] = [`file-${count}` as Name, inodeNumber(count, shardKeyOf(parent))];
    must({ type: "makeNode", parent, name, ino, kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null, ...change });
  }
  must({ type: "closeSession", clientId });
}

/** Fills the directories of a set that is one part. */
async function withFiles(bucket: Bucket, set: ConsistentSet): Promise<ConsistentSet> {
  const sections = sectionsOf(await readPart(bucket, partKey(set.streams[0]?.id ?? "", 0)));
  const stream = new StreamWriter(bucket);
  for (const { shard, index, term } of await readChains(bucket, set)) {
    const [kv, records] = [new MemoryKv(), [...recordsOf(sections.get(shard) as Uint8Array)]];
    kv.write(records);
    const state = new KvState(kv);
    const inodes = records.flatMap(({ key, value }) => (key.startsWith("I") && value ? decodeInode(value) : []));
    for (const { ino } of inodes) if (ino !== rootInode) addFiles(state, ino);
    stream.beginShard(shard, true);
    for (const { key, value } of [...records, ...state.encodeDirty()]) stream.add(key, value);
    stream.endShard({ index, term });
    if (stream.isFull) await stream.flush();
  }
  await stream.endCut();
  return { ...set, streams: [stream.end], snapshot: stream.end };
}

test.skipIf(isSkipped)("million", { timeout: 900_000 }, () =>
  withTierBed(bedOptions, async (bed) => {
    const paths = Array.from({ length: million.directoryCount }, (_, at) => join(bed.mnt, `d${at}`));
    await Promise.all(paths.map((path) => mkdir(path)));
    await bed.cluster.mounts.shift()?.umount();
    await bed.setTier("--interval", "1h");
    await bed.until(({ setCount }) => setCount > 0);
    await bed.loseEverything();
    const bucket = new Bucket({ store: bed.store, clock: systemClock(), random: systemRandom() });
    const owner = (await readOwner(bucket)) as Owner;
    bucket.keyring = new Keyring(unlock(bucket, owner, [(await readFile(bed.keyFile, "utf8")).trim()]).dataKeys, bucket.random);
    const head = (await bucket.readHead(owner.clusterId)) as Head;
    await bucket.writeHead(owner.clusterId, { ...head, sets: [await withFiles(bucket, head.sets[0] as ConsistentSet)] });
    Object.assign(bed.proxy, { latencyMs: 50, bytesPerSecond: 100e6 });
    const beganMs = performance.now();
    const show = (what: string): void =>
      console.log(`1,000,000 files: ${what} after ${((performance.now() - beganMs) / 1000).toFixed(1)} s`);
    await bed.beginRepair("--start", "--take-over");
    await bed.cluster.mount();
    for (const path of paths.slice(-10)) expect(await readdir(path)).toHaveLength(million.fileCount);
    show("ten directories are listed");
    await bed.whenRepaired();
    await bed.write("d0/new", randomBytes(100));
    show("a write is durable");
  }),
);
