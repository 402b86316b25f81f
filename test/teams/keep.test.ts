/** Needs root and FUSE. Retention and cache directories, as root of two mounts meets them. */
import { randomBytes } from "node:crypto";
import { appendFile, chmod, constants, link, mkdir, open, readdir, readFile, rename, rm, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import type { RetentionInfo } from "@cfs/api";
import { connectGateway } from "@cfs/client";
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { UnaryClient } from "@cfs/rpc";
import { run, whyNoMounts } from "@cfs/testkit";
import { retainUntil, retentionOf, setLegalHold } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const mebi = 1 << 20;
const patiently = { timeout: 90_000, interval: 100 };
const limit = { timeoutMs: 60_000 };

function adminOf({ first }: TierBed): Promise<UnaryClient> {
  return UnaryClient.open({ clock: systemClock() }, { host: "127.0.0.1", port: Number(first.address.split(":")[1]) }, limit);
}

async function codeOf(work: Promise<unknown>): Promise<string | undefined> {
  return work.then(
    () => "done",
    (reason: unknown) => (reason as NodeJS.ErrnoException).code,
  );
}

async function refusalOf(bed: TierBed, ...words: string[]): Promise<string> {
  const { code, stderr } = await bed.cfs("admin", ...words);
  expect(code).not.toBe(0);
  return stderr;
}

async function lockByProgram({ first, cluster }: TierBed, name: Name): Promise<void> {
  const server = { host: "127.0.0.1", port: Number(first.address.split(":")[1]) };
  const connected = await connectGateway(silentLogger, { server, home: cluster.base, name: "test", settings: {} });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => connected.close());
  const [{ vfs, remote }, root, untilSec] = [connected, { uid: 0, gid: 0, pid: 0, groups: [] }, 4_000_000_000];
  const ino = (await remote.fetchDirent(rootInode, name, false))?.dirent.ino ?? expect.unreachable();
  await retainUntil(vfs, ino, untilSec, root);
  await expect(retainUntil(vfs, ino, untilSec - 1, root)).rejects.toThrow("NOT_PERMITTED");
  await setLegalHold(vfs, ino, root);
  expect(await retentionOf(vfs, ino)).toEqual({ untilSec, isHeld: true });
}

test.skipIf(why !== null)("new files are locked when they are closed, and stay until their date", { timeout: 300_000 }, () =>
  withTierBed({ nodes: 3, drives: 1, shards: 3 }, async (bed) => {
    const [records, other] = [join(bed.mnt, "records"), join((await bed.cluster.mount("other")).path, "records")];
    await using admin = await adminOf(bed);
    // A change of leaders interrupts calls.
    const untilOf = async (path: string): Promise<number> =>
      (await vi.waitFor(() => admin.call(adminService.retentionShow, { path, snapshot: "" }, limit), patiently)).untilMs;
    for (const name of ["records/old", "batch/deep/moved", "loose"]) await bed.write(name, Buffer.from(name));
    expect(await bed.must("admin", "retention", "set", records, "--for", "7y", "--after", "1s")).toContain("locked for 7 y,");

    await using writing = await open(join(records, "open"), "w");
    await writing.write("first");
    await writeFile(join(records, "new"), "kept");
    await rename(join(bed.mnt, "batch"), join(records, "batch"));
    await link(join(bed.mnt, "loose"), join(records, "linked"));
    for (const name of ["new", "batch/deep/moved", "linked"])
      await expect.poll(() => untilOf(`/records/${name}`), patiently).toBeGreaterThan(0);
    expect([await untilOf("/records/old"), await untilOf("/records/open")]).toEqual([0, 0]);
    await writing.write(" and last");
    await writing.close();
    await expect.poll(() => untilOf("/records/open"), patiently).toBeGreaterThan(0);
    expect(await readFile(join(other, "open"), "utf8")).toBe("first and last");

    for (const file of [join(records, "new"), join(other, "new")]) {
      const attempts = [appendFile(file, "x"), truncate(file), chmod(file, 0), rename(file, `${file}2`), rm(file), link(file, `${file}3`)];
      expect(await Promise.all(attempts.map(codeOf))).toEqual(attempts.map(() => "EPERM"));
      expect((await run("chattr", ["-i", file], limit)).code).not.toBe(0);
      expect(await readFile(file, "utf8")).toBe("kept");
    }
    expect(await codeOf(rename(records, `${records}2`))).toBe("EBUSY");
    expect(await refusalOf(bed, "retention", "set", "/records/new", "--for", "1y")).toContain("a date can only grow");

    // A descriptor from before the lock writes no more. The hold outlasts the date.
    const early = await open(join(other, "old"), "a");
    await early.write("!");
    const held = JSON.parse(await bed.must("admin", "retention", "hold", "/records/old", "--json")) as RetentionInfo;
    expect(held).toMatchObject({ kind: "file", isHeld: true, untilMs: 0, rule: { path: "/records" } });
    expect(await codeOf(early.write("?").then(() => early.sync()))).not.toBe("done");
    await codeOf(early.close());
    expect(await readFile(join(records, "old"), "utf8")).toBe("records/old!");
    await bed.must("admin", "retention", "set", "/records/old", "--for", "1s");
    await expect.poll(() => untilOf("/records/old"), patiently).toBe(0);
    expect(await codeOf(rm(join(records, "old")))).toBe("EPERM");
    await bed.must("admin", "retention", "release", "/records/old");
    await rm(join(records, "old"));

    await bed.must("admin", "snapshot", "create", "/records", "--name", "audit");
    await bed.must("admin", "retention", "set", "--snapshot", "audit", "--for", "30d");
    expect(await refusalOf(bed, "snapshot", "delete", "audit")).toContain("audit is locked");
    expect(await bed.must("admin", "retention", "list")).toMatch(/\/records\n.*snapshot audit .* locked until .*\nlocked files: 4;/);
    await bed.cluster.cfsMust(["clone", join(records, "new"), join(bed.mnt, "copy")]);
    await appendFile(join(bed.mnt, "copy"), "a copy has no lock");
    await lockByProgram(bed, "copy" as Name);
    expect(await codeOf(rm(join(bed.mnt, "copy")))).toBe("EPERM");
    await vi.waitFor(() => bed.fsck(), patiently);
  }),
);

test.skipIf(why !== null)("a cache drops old and unused files but no open one, and is not in the bucket", { timeout: 300_000 }, () =>
  withTierBed({ drives: 1 }, async (bed) => {
    const [kv, other] = [join(bed.mnt, "kv"), join((await bed.cluster.mount("other")).path, "kv")];
    const names = async (): Promise<string[]> => (await readdir(join(kv, "d"))).sort();
    const bytes = randomBytes(2 * mebi);
    await bed.setTier();
    await bed.write("data/file", randomBytes(100));
    await mkdir(kv);
    expect(await refusalOf(bed, "cache", "set", "/data", "--ttl", "1h")).toMatch(/\/data is not empty.*make a new directory/s);
    await bed.must("admin", "cache", "set", kv, "--ttl", "1d");
    await bed.flush();
    const blobs = await bed.objects("blobs/");
    await mkdir(join(kv, "d"));
    for (const name of ["a-open", "b-read", "c", "d", "e"]) await writeFile(join(kv, "d", name), bytes, { flush: true });
    await bed.flush();
    expect(await bed.bytesSince(blobs, "blobs/")).toBeLessThan(4 * mebi);
    expect(await codeOf(rename(join(kv, "d/c"), join(bed.mnt, "c")))).toBe("EXDEV");

    await using reading = await open(join(other, "d/a-open"));
    await readFile(join(other, "d/b-read"), { flag: constants.O_NOATIME });
    await bed.must("admin", "cache", "set", "/kv", "--size", "7M");
    await expect.poll(names, patiently).toEqual(["a-open", "b-read", "e"]);
    await bed.must("admin", "cache", "set", "/kv", "--ttl", "1s");
    await expect.poll(names, patiently).toEqual(["a-open"]);
    expect((await reading.readFile()).equals(bytes)).toBe(true);
    await reading.close();
    await expect.poll(names, patiently).toEqual([]);

    // The bucket has the name of this file, but not its data.
    await bed.must("admin", "cache", "set", "/kv", "--ttl", "none");
    await writeFile(join(kv, "d/lost"), bytes, { flush: true });
    await bed.flush();
    await bed.loseEverything();
    expect(await bed.repair()).toEqual({});
    await expect.poll(names, patiently).toEqual([]);
    expect(await bed.unreadable()).toEqual([]);
    await rm(join(kv, "d"), { recursive: true });
    await bed.must("admin", "cache", "remove", "/kv");
    await rm(kv, { recursive: true });
    await vi.waitFor(() => bed.fsck(), patiently);
  }),
);
