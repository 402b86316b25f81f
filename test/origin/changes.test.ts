/** Needs root and FUSE. Other programs change the bucket, and the bucket fails. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { open, readdir, readFile, stat } from "node:fs/promises";
import { computedBytes } from "@cfs/object-store/testing";
import { whyNoMounts } from "@cfs/testkit";
import type { FileHandle } from "node:fs/promises";
import { expect, test } from "vitest";
import { withOriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const slow = { timeout: 120_000 };
const mib = 1 << 20;

const bytesAt = async (file: FileHandle, offsetBytes: number) => (await file.read(Buffer.alloc(4096), 0, 4096, offsetBytes)).buffer;
const codeOf = (reading: Promise<unknown>) => reading.then(String, (reason: unknown) => (reason as NodeJS.ErrnoException).code);

test.skipIf(why !== null)("a used directory follows its bucket", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    for (const key of ["changed", "gone", "same", "tree/a/b", "turns", "hides", "hides/x"]) bucket.put(key, Buffer.from(key));
    await bed.add({ refreshMs: 1_000 });
    const all = async () => (await readdir(bed.at(), { recursive: true })).sort();
    expect(await all()).toHaveLength(9);
    const { ino } = await stat(bed.at("same"));
    await using kept = await open(bed.at("changed"));
    expect(await readFile(bed.at("changed"), "utf8")).toBe("changed");
    await expect.poll(async () => (await bed.status()).cachedBytes).toBe(7);
    expect(await codeOf(stat(bed.at("new")))).toBe("ENOENT");

    for (const key of ["gone", "tree/a/b", "turns", "hides/x"]) bucket.put(key, null);
    for (const key of ["changed", "new", "turns/y"]) bucket.put(key, Buffer.from("CHANGED"));
    await expect.poll(() => codeOf(readFile(bed.at("new")))).toBe("CHANGED");
    await expect.poll(() => all().catch(String)).toEqual(["changed", "hides", "new", "same", "turns", "turns/y"]);
    expect(await readFile(bed.at("changed"), "utf8")).toBe("CHANGED");
    expect(await kept.readFile("utf8")).toBe("changed");
    expect((await stat(bed.at("same"))).ino).toBe(ino);
    await kept.close();
    await expect.poll(() => bed.status()).toMatchObject({ fileCount: 5, skippedCount: 0 });
    await bed.fsck();
  }),
);

test.skipIf(why !== null)("no read mixes two versions, and the next open is right", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    for (const key of ["obeys", "careless", "deleted"]) bucket.put(key, 16 * mib);
    bucket.keepsVersions = true;
    bucket.put("versioned", 16 * mib);
    bucket.keepsVersions = false;
    await bed.add({ refreshMs: 3_600_000 });
    bucket.faultOf = ({ key }) => (key === "careless" ? "careless" : null);
    const next = randomBytes(16 * mib);
    for (const key of ["obeys", "careless", "deleted", "versioned"]) {
      await using file = await open(bed.at(key));
      expect((await bytesAt(file, 0)).equals(computedBytes(key, 0, 4096))).toBe(true);
      bucket.put(key, key === "deleted" ? null : next);
      if (key === "versioned") {
        expect((await bytesAt(file, 12 * mib)).equals(computedBytes(key, 12 * mib, 4096))).toBe(true);
        await expect.poll(async () => (await readFile(bed.at(key))).equals(next)).toBe(true);
        expect((await file.readFile()).equals(computedBytes(key, 0, 16 * mib))).toBe(true);
        continue;
      }
      expect(await codeOf(bytesAt(file, 12 * mib)), key).toMatch(/^(?:EIO|ESTALE|Unknown system error -116)$/);
      if (key === "deleted") expect(await codeOf(readFile(bed.at(key)))).toBe("ENOENT");
      else expect((await readFile(bed.at(key))).equals(next), key).toBe(true);
    }
    await bed.fsck();
  }),
);

test.skipIf(why !== null)("a failed request stores nothing, and leaves cached files readable", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    for (const key of ["cached", "cut", "denied", ...Array.from({ length: 12 }, (_, at) => `paged/${at}`)]) bucket.put(key, 50_000);
    bucket.pageKeys = 4;
    await bed.add({ refreshMs: 1_000 });
    const isWhole = async (key: string) => (await readFile(bed.at(key))).equals(computedBytes(key, 0, 50_000));
    expect(await isWhole("cached")).toBe(true);

    let cutsLeft = 2;
    bucket.faultOf = ({ kind }) => (kind === "get" && cutsLeft-- > 0 ? "short" : null);
    expect([await isWhole("cut"), cutsLeft]).toEqual([true, -1]);

    for (let failing = 1; failing <= 3; failing++) {
      let page = 0;
      bucket.faultOf = ({ kind, key }) => (kind === "list" && key === "paged/" && ++page === failing ? "deny" : null);
      expect(await codeOf(readdir(bed.at("paged")))).toBe("EIO");
    }
    expect(await readdir(bed.at("paged"))).toHaveLength(12);

    await expect.poll(async () => (await bed.status()).cachedBytes).toBe(100_000);
    bucket.faultOf = () => "deny";
    await bed.remount();
    expect(await codeOf(readFile(bed.at("denied")))).toBe("EIO");
    expect([await isWhole("cached"), await isWhole("cut"), existsSync(bed.at("denied"))]).toEqual([true, true, true]);
    const { cachedBytes, problem } = await bed.status();
    expect([cachedBytes, problem]).toEqual([100_000, expect.stringContaining("denies access")]);
    bucket.faultOf = () => null;
    await expect.poll(() => isWhole("denied").catch(String)).toBe(true);
  }),
);
