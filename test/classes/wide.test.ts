/**
 * Needs root and FUSE. Wide codes with real processes: kills, losses, old mounts, tier, salvage.
 */
import { randomBytes } from "node:crypto";
import { mkdir, readFile, rename, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import { run } from "@cfs/testkit";
import { expect, test } from "vitest";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { expectSalvaged, report } from "../rescue/reports.ts";
import { whySkipped } from "../settings.ts";
import { withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";

const isSkipped = whySkipped("wide codes") !== null;
const patiently = { timeout: 120_000, interval: 1_000 };
const [large, small] = ["archive/large", "archive/small"];

async function codesOf(bed: TierBed, name: string): Promise<string> {
  const { stdout } = await bed.cluster.cfs(["info", "--json", join(bed.mnt, name)]);
  return (JSON.parse(stdout) as { layouts?: string[] }).layouts?.join() ?? stdout;
}

async function fill(bed: TierBed, mib: number): Promise<Map<string, Buffer>> {
  const text = Buffer.from(Array.from({ length: 300_000 }, (_, at) => `line ${at}\n`).join(""));
  const files = new Map(Object.entries({ [large]: randomBytes(mib << 20), [small]: randomBytes(16_384), "archive/text": text }));
  for (const [name, bytes] of files) await bed.write(name, bytes);
  return files;
}

async function untilAllHave(bed: TierBed, code: string): Promise<void> {
  for (const name of [large, small, "archive/text"]) await expect.poll(() => codesOf(bed, name), patiently).toBe(code);
}

test.skipIf(isSkipped)(
  "eleven servers widen data through a kill, and mounts of all releases read it without two",
  { timeout: buildMs },
  () =>
    withTierBed({ nodes: 11, drives: 1, driveMiB: null }, async (bed) => {
      const { cluster } = bed;
      await fill(bed, 64);
      expect((await bed.cfs("policy", "set", "/archive", "redundancy=10+2")).stderr).toContain("needs 12 servers, and the cluster has 11");
      await bed.must("policy", "set", "/archive", "redundancy.after=1s");
      await expect.poll(() => codesOf(bed, large), { ...patiently, interval: 100 }).toContain("8+2");
      const coordinator = await cluster.serving();
      await coordinator.end("SIGKILL");
      await cluster.restart(coordinator);
      await untilAllHave(bed, "8+2");
      await mkdir(join(bed.mnt, "safe"));
      await bed.must("policy", "set", "/safe", "redundancy=8+3", "redundancy.after=1h");
      // A stream would get its wide code at once.
      await bed.write("safe/new", randomBytes(2 << 20));
      expect(await codesOf(bed, "safe/new")).toBe("4+3");
      await bed.fsck();

      for (const node of cluster.nodes.slice(-2)) await node.end("SIGKILL");
      await bed.write("archive/later", randomBytes(3 << 20));
      await bed.remount();
      expect(await bed.unreadable()).toEqual([]);
      for (const commit of ["04833741", "e887cd6e"]) {
        const [cfs, path, options] = [
          await builtRelease(commit),
          join(cluster.base, commit),
          { env: cluster.environment, timeoutMs: 90_000 },
        ];
        await mkdir(path);
        expect(await run(cfs, ["mount", "--server", bed.first.address, path], options)).toMatchObject({ code: 0 });
        expect(await bed.unreadable(path)).toEqual([]);
        await run(cfs, ["umount", path], options);
      }
    }),
);

test.skipIf(isSkipped)("16+3 comes back from a snapshot, the bucket, a salvage, and on six drives", { timeout: 400_000 }, () =>
  withTierBed({ drives: 20, shards: 1 }, async (bed) => {
    const { cluster, first } = bed;
    const files = await fill(bed, 40);
    await bed.must("admin", "snapshot", "create", "/archive", "--name", "before");
    await bed.must("policy", "set", "/", "redundancy.after=1s");
    await untilAllHave(bed, "16+3");
    expect((await readFile(join(bed.mnt, "archive/.snapshots/before/large"))).equals(files.get(large) as Buffer)).toBe(true);

    await bed.setTier();
    await bed.flush();
    await bed.setPolicy("archive", "s3");
    await untilAllHave(bed, "");
    await bed.setPolicy("archive", "flash");
    await untilAllHave(bed, "16+3");
    await bed.flush();

    await cluster.mounts.pop()?.umount();
    await first.end("SIGKILL");
    const to = join(cluster.base, "out");
    const salvaged = await report(["salvage", "--to", to], first.data.slice(3));
    expect(salvaged.code).toBe(0);
    expectSalvaged(salvaged, to, files);

    await bed.loseEverything();
    (first.data as string[]).length = 6;
    expect(await bed.repair()).toEqual({});
    await untilAllHave(bed, "4+2");
    expect(await bed.unreadable()).toEqual([]);
    await bed.fsck();
  }),
);

test.skipIf(isSkipped)("data follows a rename to another setting, also after the drives were full", { timeout: 300_000 }, () =>
  withTierBed({ drives: 10, shards: 2, driveMiB: 128 }, async (bed) => {
    await fill(bed, 24);
    await mkdir(join(bed.mnt, "scratch"));
    await bed.must("policy", "set", "/scratch", "redundancy=copies:2", "redundancy.after=1s");
    const filler = join(bed.first.data[9] as string, "filler");
    await run("cp", ["/dev/zero", filler], { timeoutMs: 60_000 });
    // Until the server has measured the drive, its prepared space rightly takes stripes of 8+2.
    await expect.poll(async () => (await bed.cfs("admin", "status", "--json")).stdout, patiently).toContain('"drive-full"');
    await bed.must("policy", "set", "/archive", "redundancy=8+2", "redundancy.after=1s");
    await untilAllHave(bed, "7+2");
    await rm(filler);
    await untilAllHave(bed, "8+2");
    await rename(join(bed.mnt, large), join(bed.mnt, "scratch/large"));
    await expect.poll(() => codesOf(bed, "scratch/large"), patiently).toBe("1+1");
    await rename(join(bed.mnt, "scratch/large"), join(bed.mnt, large));
    await untilAllHave(bed, "8+2");
    await bed.remount();
    expect(await bed.unreadable()).toEqual([]);
    await bed.fsck();
  }),
);

test.skipIf(isSkipped)("a file system that has filled before its data could rest gets space back", { timeout: 300_000 }, () =>
  withTierBed({ drives: 11, shards: 1, driveMiB: 512 }, async (bed) => {
    for (const path of bed.first.data) await run("fallocate", ["-l", "360M", join(path, "filler")], { timeoutMs: 60_000 });
    await fill(bed, 8);
    const filling = await run("dd", ["if=/dev/urandom", `of=${bed.mnt}/rest`, "bs=1M", "conv=fsync"], { timeoutMs: 200_000 });
    expect(filling.stderr).toContain("No space left");
    await bed.must("policy", "set", "/", "redundancy.after=1s");
    await expect.poll(() => codesOf(bed, "rest"), patiently).not.toContain("4+2");
    await expect.poll(() => statfs(bed.mnt).then(({ bavail, bsize }) => bavail * bsize), patiently).toBeGreaterThan(32 << 20);
    await bed.write("later", randomBytes(8 << 20));
    await bed.remount();
    expect(await bed.unreadable()).toEqual([]);
  }),
);
