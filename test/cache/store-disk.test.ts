/** Needs root and loop devices. The store of a cache on a disk that fills, freezes or goes away. */
import { execFileSync } from "node:child_process";
import { chownSync, closeSync, mkdirSync, mkdtempSync, openSync, readdirSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkCacheDirectory, openDiskStore } from "@cfs/client";
import type { Block, DiskStore } from "@cfs/client";
import { silentLogger, systemClock } from "@cfs/core";
import { whyNoDrives } from "@cfs/testkit";
import { afterEach, beforeEach, describe, expect, test } from "vitest";

const mib = 1 << 20;
let top = "";
let store: DiskStore;

const shell = (script: string): unknown => execFileSync("sh", ["-ec", script], { cwd: top });
const block = (number: number): Block => ({ name: String(number).padStart(16), sizeBytes: mib, isSecret: false });
const put = (number: number): Promise<boolean> => store.put(block(number), [Buffer.alloc(mib, number)], { reason: "warmup" });
const trouble = (): string => store.figures.trouble;
const open = (): DiskStore =>
  openDiskStore({ clock: systemClock(), logger: silentLogger }, { directory: join(top, "disk/cache"), sizeBytes: 100 * mib });

async function hits(number: number): Promise<boolean> {
  const result = await store.read(block(number), 0, mib);
  if (typeof result === "string") return false;
  expect(Buffer.concat(result.parts).equals(Buffer.alloc(mib, number))).toBe(true);
  result.release();
  return true;
}

function freeShare(): number {
  const { bavail, blocks } = statfsSync(join(top, "disk"));
  return bavail / blocks;
}

describe.skipIf((await whyNoDrives("loop")) !== null)("a store on a disk of its own", () => {
  beforeEach(async () => {
    top = mkdtempSync(join(tmpdir(), "cfs-store-disk-"));
    shell("mkdir disk; truncate -s 40M image; mkfs.ext4 -q -b 4096 image; mount -o loop image disk");
    store = open();
    if (!(await put(1))) throw new Error(`the store takes no block. ${trouble()}`);
  });

  afterEach(async () => {
    await store.close();
    shell("if mountpoint -q disk; then umount -l disk; fi");
    rmSync(top, { recursive: true });
  });

  test("leaves a reserve, and gives space back to others", async () => {
    for (let number = 2; number < 40; number++) await put(number);
    expect(freeShare()).toBeGreaterThan(0.099);
    shell("fallocate -l 3M disk/other");
    await expect.poll(freeShare).toBeGreaterThan(0.099);
    await expect.poll(trouble).toContain("nearly full");
  });

  test("rests while the disk is frozen", async () => {
    shell("mountpoint -q disk; fsfreeze -f disk");
    try {
      expect(await Promise.all(Array.from({ length: 20 }, (_, number) => put(number + 2)))).not.toContain(true);
      expect(trouble()).toContain("has not answered");
      expect(await hits(1)).toBe(false);
      await open().close();
    } finally {
      shell("fsfreeze -u disk");
    }
    await expect.poll(trouble).toBe("");
    expect(await hits(1)).toBe(true);
  });

  test("does not fill the disk below, and reads a disk that comes back read-only", async () => {
    shell("mkdir aside; mount --bind disk aside; umount -l disk");
    try {
      await expect.poll(trouble).toContain("has lost its disk");
      expect(await put(2)).toBe(false);
      expect(readdirSync(join(top, "disk"))).toEqual([]);
      shell("mount -o remount,ro aside; mount --bind aside disk");
    } finally {
      shell("umount -l aside");
    }
    await expect.poll(trouble).toContain("read-only");
    expect([await hits(1), await put(2)]).toEqual([true, false]);
    shell("mount -o remount,rw disk");
    await expect.poll(() => put(2)).toBe(true);
  });

  test("goes on while a stopped process holds the lock of the ledger", async () => {
    const fd = openSync(join(top, "disk/cache/cfs-cache-1/ledger"), "r");
    try {
      execFileSync("flock", ["0"], { stdio: [fd] });
      expect(await put(2)).toBe(true);
    } finally {
      closeSync(fd);
    }
  });

  test("refuses the directory of another user", () => {
    mkdirSync(join(top, "theirs"));
    chownSync(join(top, "theirs"), 1234, 1234);
    expect(() => checkCacheDirectory(join(top, "theirs/cache"))).toThrow("belongs to the user 1234");
  });
});
