/**
 * Needs root, FUSE and CFS_LONG=1. Prints the figures of docs/benchmarks.md. CFS_S3_ENDPOINT names
 * a faster server than s3rver; it needs a bucket "bucket", and the credentials in the environment.
 */
import { randomBytes } from "node:crypto";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { assert, inodeNumber, rootInode, systemClock, systemRandom } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { appliedKey, applyCommand, KvState, MemoryKv } from "@cfs/namespace";
import type { Command, FileKind } from "@cfs/namespace";
import { run, whyNoMounts } from "@cfs/testkit";
import { Bucket, Keyring, readOwner, StreamWriter, unlock } from "@cfs/tier";
import type { Head, Owner, StreamEnd } from "@cfs/tier";
import { expect, test } from "vitest";
import { withTierBed } from "./tier-bed.ts";

const isSkipped = process.env["CFS_LONG"] !== "1" || whyNoMounts() !== null;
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

test.skipIf(isSkipped)("foreground", () =>
  withTierBed(bedOptions, async (bed) => {
    await bed.setTier("--interval", "1s");
    await writeLarge(join(bed.mnt, "warm"), 256);
    for (const [at, verb] of ["pause", "resume", "resume", "pause", "pause", "resume"].entries()) {
      await bed.must("admin", "tier", verb);
      console.log(`W1 after ${verb}: ${await writeLarge(join(bed.mnt, `f${at}`), 1024)} MB/s`);
    }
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

/** The state machine makes the records itself, because a mount would need many minutes. */
async function uploadMillionFiles(bucket: Bucket): Promise<StreamEnd> {
  const stream = new StreamWriter(bucket);
  const state = new KvState(new MemoryKv());
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  const clientId = "0".repeat(32) as ClientId;
  const must = (command: Command): void =>
    assert(applyCommand(state, command, { clientId: null, payloadIndex: null }).errno === 0, command.type);
  must({ type: "format", clusterId: clientId, shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: change.time });
  must({ type: "openSession", clientId });
  for (const count of [1_000_000, 1_000]) must({ type: "grantInodes", clientId, count });
  let count = 2;
  const make = (parent: InodeNumber, name: string, kind: FileKind): InodeNumber => {
    const ino = inodeNumber(count++, 0);
    must({ type: "makeNode", parent, name: name as Name, ino, kind, mode: 0o755, umask: 0, rdev: 0, target: null, ...change });
    return ino;
  };
  for (let directory = 0; directory < 1_000; directory++) {
    const parent = make(rootInode, `d${directory}`, "directory");
    for (let file = 0; file < 1_000; file++) make(parent, `file-${count}`, "file");
    for (const { key, value } of state.encodeDirty()) stream.add(0, key, value);
    if (stream.isFull) await stream.flush();
  }
  stream.add(0, appliedKey, Uint8Array.of(1));
  await stream.flush();
  return stream.end;
}

test.skipIf(isSkipped)("million", () =>
  withTierBed({ ...bedOptions, shards: 1 }, async (bed) => {
    await bed.setTier();
    await bed.flush();
    await bed.loseEverything();
    const bucket = new Bucket({ store: bed.store, clock: systemClock(), random: systemRandom() });
    const owner = (await readOwner(bucket)) as Owner;
    bucket.keyring = new Keyring(unlock(bucket, owner, [(await readFile(bed.keyFile, "utf8")).trim()]).dataKeys, bucket.random);
    const sets = [{ number: 1, timeMs: Date.now(), streams: [await uploadMillionFiles(bucket)] }];
    await bucket.writeHead(owner.clusterId, { ...((await bucket.readHead(owner.clusterId)) as Head), sets });
    Object.assign(bed.proxy, { latencyMs: 50, bytesPerSecond: 100e6 });
    const seconds = await secondsOf(async () => {
      await bed.repair();
      expect(await readdir(join(bed.mnt, "d999"))).toHaveLength(1_000);
    });
    console.log(`1,000,000 files are restored and mounted after ${seconds.toFixed(1)} s`);
  }),
);
