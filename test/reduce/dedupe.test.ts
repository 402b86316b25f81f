/** Needs root and FUSE. Copies take their space once, on the drives and in a bucket. */
import { createHash, hash } from "node:crypto";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { WorkerListReply } from "@cfs/api";
import { run, whyNoMounts } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { patiently, withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const mebi = 1 << 20;
const slowly = { ...patiently, interval: 1_000 };
const days = [1, 2, 3, 4, 5, 6, 7];
/** It does not compress, so all that is saved is saved by dedupe. */
const noise = (seed: string, outputLength: number): Buffer => createHash("shake128", { outputLength }).update(seed).digest();

async function shell(script: string, ...args: string[]): Promise<void> {
  const { code, stderr } = await run("sh", ["-ec", script, "sh", ...args], { timeoutMs: 120_000 });
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
}

/** The pages of containers that hold data. `du` would also count what is preallocated. */
async function driveBytes({ first }: TierBed): Promise<number> {
  const zeros = Buffer.alloc(4096);
  let sumBytes = 0;
  for (const folder of first.data.map((path) => join(path, "segments"))) {
    for (const name of await readdir(folder)) {
      const bytes = await readFile(join(folder, name));
      for (let at = 0; at < bytes.length; at += zeros.length)
        if (!zeros.equals(bytes.subarray(at, at + zeros.length))) sumBytes += zeros.length;
    }
  }
  return sumBytes;
}

async function settled(bed: TierBed): Promise<{ storedBytes: number; logicalBytes: number; strayBytes: number }> {
  return JSON.parse(await bed.must("admin", "reduce", "status", "/backup", "--wait", "--json")) as Awaited<ReturnType<typeof settled>>;
}

/** A tree with a versioned name, and its tar file. The first file grows, and shifts all others. */
async function backUp(bed: TierBed, day: number): Promise<void> {
  const [source, folder] = [join(bed.cluster.base, "source"), `backup/day-${day}`];
  const files = new Map([["CHANGES", noise(`day ${day}`, 5_000 + 777 * day)]]);
  for (let at = 0; at < 40; at++) files.set(`lib/${at % 8}/${at}`, noise(`file ${at}`, at === 0 ? 3 * mebi : 5_000 + 3_001 * at));
  for (const [name, bytes] of files) {
    await mkdir(dirname(join(source, name)), { recursive: true });
    await writeFile(join(source, name), bytes);
    bed.files.set(`${folder}/pkg-1.${day}/${name}`, hash("sha1", bytes));
  }
  const script = 'tar -C "$1" --sort=name --mtime=@0 -cf "$1.tar" .; mkdir "$2"; cp -r "$1" "$2/$3"';
  await shell(script, source, join(bed.mnt, folder), `pkg-1.${day}`);
  await bed.write(`${folder}/pkg.tar`, await readFile(`${source}.tar`));
}

test.skipIf(why !== null)("seven backups take little more than one, through a kill, and give all back", { timeout: 400_000 }, () =>
  withTierBed({ drives: 3, shards: 16 }, async (bed) => {
    const { cluster, first, mnt } = bed;
    await mkdir(join(mnt, "backup"));
    expect(await bed.must("admin", "reduce", "set", "/backup", "--dedupe", "on")).not.toContain("other shards");
    for (const day of days) await backUp(bed, day);
    await vi.waitFor(async () => {
      const { workers } = JSON.parse(await bed.must("admin", "workers", "--json")) as WorkerListReply;
      expect(workers.find(({ name }) => name === "deduper")?.progress?.doneBytes).toBeGreaterThan(0);
    }, patiently);
    await first.end("SIGKILL");
    await cluster.restart(first);

    const { logicalBytes, storedBytes, strayBytes } = await settled(bed);
    expect([storedBytes < logicalBytes / days.length, strayBytes]).toEqual([true, 0]);
    // The layout is 2+1.
    await expect.poll(() => driveBytes(bed), slowly).toBeLessThan(1.5 * 1.1 * storedBytes);

    await rm(join(mnt, "backup/day-1"), { recursive: true });
    for (const name of bed.files.keys()) if (name.startsWith("backup/day-1/")) bed.files.delete(name);
    await bed.remount();
    expect(await bed.unreadable()).toEqual([]);
    await bed.fsck();
    await rm(join(mnt, "backup"), { recursive: true });
    await expect.poll(() => driveBytes(bed), slowly).toBeLessThan(mebi / 4);
    await bed.fsck();
  }),
);

test.skipIf(why !== null)("gather brings old directories together, and a bucket gets their chunks once", { timeout: 400_000 }, () =>
  withTierBed({ drives: 1, shards: 16 }, async (bed) => {
    const content = noise("image", 4 * mebi);
    for (const day of [1, 2, 3]) await bed.write(`backup/${day}/image`, content);
    await bed.must("admin", "reduce", "set", "/backup", "--dedupe", "on");
    await expect.poll(() => bed.must("admin", "reduce", "status", "/backup"), patiently).toContain("reduce gather /backup");
    await bed.must("admin", "reduce", "gather", "/backup", "--yes");
    expect(await settled(bed)).toMatchObject({ storedBytes: content.length, strayBytes: 0 });

    await bed.setTier("--interval", "1h");
    await bed.flush();
    await bed.write("backup/4/image", content);
    await bed.flush();
    expect(await bed.bytesSince(new Map(), "blobs/")).toBeLessThan(1.05 * content.length);
    await bed.loseEverything();
    expect(await bed.repair()).toEqual({});
    expect(await bed.unreadable()).toEqual([]);
    await bed.fsck();
  }),
);
