/** Needs root and FUSE. Mistakes, earlier sets, keys, and buckets that lack something. */
import { hash, randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, run, TestDevice, TestNode, whyNoMounts } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { withTierBed } from "./tier-bed.ts";
import type { TierBed } from "./tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
vi.setConfig({ testTimeout: 400_000 });
const MiB = 1 << 20;

async function spareNode({ cluster }: TierBed): Promise<TestNode> {
  const node = new TestNode(cluster.base, 9, await freePort(), 2);
  for (const path of node.data) await mkdir(path);
  return node;
}

test.skipIf(why !== null)("a mistake gives a clear error and changes nothing", () =>
  withTierBed({}, async (bed) => {
    const spare = await spareNode(bed);
    await bed.setTier();
    const oldKey = `${bed.keyFile}.old`;
    await writeFile(oldKey, await readFile(bed.keyFile));
    await bed.must("admin", "tier", "rotate-key", "--key-file", bed.keyFile);
    await bed.flush();
    await bed.must("admin", "tier", "pause");
    const newer = JSON.stringify({ format: 4 });
    await bed.store.put("newer/owner", Buffer.from(`${newer}\n${hash("sha256", newer)}`));
    // A set that was under way at the pause can still add a part.
    const lasting = async (): Promise<unknown> => [
      await bed.store.get("owner"),
      [...(await bed.objects()).keys()].filter((key) => !key.startsWith("meta/")),
    ];
    const before = await lasting();
    const repair = bed.repairArguments(spare);
    const start = ["server", "start", "--data", spare.data[0] ?? "", "--listen", spare.address, "--s3", ...bed.bucketFlags];
    const fails = async (args: readonly string[], text: string): Promise<void> =>
      expect(await bed.cluster.cfs(args)).toMatchObject({ code: 1, stderr: expect.stringContaining(text) as unknown });
    const others = async (): Promise<void> => {
      await fails([...repair, "--key-file", oldKey], "the key does not open");
      await fails([...repair, "--from-s3", "s3://nothing/here"], "does not exist");
      await fails([...repair, "--from-s3", `${bed.url}/newer`], "install a newer release");
      await fails(start, "belongs to another cluster");
      await fails([...start, "--s3", `${bed.url}/meta`], "has other objects");
      vi.stubEnv("AWS_ACCESS_KEY_ID", "wrong");
      await fails(repair, "check the credentials");
    };
    await Promise.all([fails([...repair, "--take-over"], "still runs"), others()]);
    vi.stubEnv("AWS_ACCESS_KEY_ID", "S3RVER");
    await bed.first.end("SIGKILL");
    expect(await bed.cluster.cfs(repair), "a cluster that is switched off keeps its bucket").toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/--take-over.*--copy/) as unknown,
    });
    expect(await lasting()).toEqual(before);
    expect(await readdir(spare.data[0] ?? "")).toEqual([]);
  }),
);

test.skipIf(why !== null)("an earlier set becomes a copy, and a cluster stops writing when another one takes over", () =>
  withTierBed({}, async (bed) => {
    const { cluster } = bed;
    const spare = await spareNode(bed);
    await bed.setTier();
    await bed.write("deleted", randomBytes(3 * MiB));
    const writtenMs = Date.now();
    // Sets that are closer to each other than a second may be thinned out.
    const { safeMs } = await bed.until((status) => status.safeMs > writtenMs + 2_000);
    await rm(join(bed.mnt, "deleted"));
    await bed.must("admin", "tier", "rotate-key", "--key-file", bed.keyFile);
    await bed.flush();
    await cluster.cfsMust([...bed.repairArguments(spare), "--at", new Date(safeMs).toISOString()]);
    await cluster.restart(spare);
    for (let count = 0; count < 2; count++) await cluster.cfsMust(["admin", "tier", "remove", "--server", spare.address]);
    expect(await bed.unreadable((await cluster.mount("copy", spare)).path)).toEqual([]);
    expect((await bed.status()).warnings).toEqual([]);

    await spare.end("SIGKILL");
    expect((await cluster.cfs([...bed.repairArguments(spare), "--force"])).stderr).toContain("holds a file system already");
    for (const path of spare.data) await rm(path, { recursive: true }).then(() => mkdir(path));
    await cluster.cfsMust([...bed.repairArguments(spare), "--force"]);
    const before = await bed.objects("blobs/");
    await bed.write("late", randomBytes(MiB));
    expect((await bed.cfs("admin", "tier", "flush")).stderr).toContain("was taken over");
    expect(await bed.objects("blobs/")).toEqual(before);

    // The other cluster goes on from the same set, so this one cannot continue its sets.
    await cluster.restart(spare);
    await cluster.cfsMust(["admin", "tier", "flush", "--server", spare.address]);
    const takeBack = ["admin", "tier", "take-back", "--key-file", bed.keyFile];
    expect((await bed.cfs(...takeBack)).stderr).toContain("still runs");
    await spare.end("SIGKILL");
    await bed.must(...takeBack);
    await bed.flush();
    expect(await bed.must("admin", "drill")).toContain("1 compared files are equal");
  }),
);

test.skipIf(why !== null)("each file is right, or is named with the reason", () =>
  withTierBed({}, async (bed) => {
    await bed.setTier("--mode", "tiered", "--age", "1s");
    const upload = async (name: string): Promise<string[]> => {
      const before = await bed.objects("blobs/");
      await bed.write(name, randomBytes(MiB));
      await bed.until(({ bothBytes, bucketOnlyBytes }) => bothBytes + bucketOnlyBytes === bed.files.size * MiB);
      return [...(await bed.objects("blobs/")).keys()].filter((key) => !before.has(key));
    };
    await bed.setPolicy(".", "s3");
    const [, missing, damaged] = [await upload("a/sound"), await upload("b/missing"), await upload("c/damaged")];
    await bed.until(({ bothBytes }) => bothBytes === 0);
    await bed.setPolicy(".", "auto");
    await bed.must("admin", "tier", "set", "--age", "1d");
    await bed.write("young", randomBytes(MiB));
    await bed.until(({ lagMs, atRiskBytes }) => lagMs === 0 && atRiskBytes === MiB);
    for (const key of missing) await bed.store.delete(key);
    for (const key of damaged) await bed.store.put(key, ((await bed.store.get(key)) as Uint8Array).fill(0, 500, 600));
    expect(await bed.cfs("admin", "drill")).toMatchObject({
      code: 3,
      stdout: expect.stringMatching(/b\/missing lacks.*\n.*c\/damaged lacks/) as unknown,
    });
    await bed.loseEverything();
    await bed.store.put("owner", Buffer.from("torn"));
    expect((await bed.cluster.cfs([...bed.repairArguments(await spareNode(bed)), "--copy"])).code).toBe(3);
    expect(await bed.repair("--verify")).toEqual({
      "b/missing": expect.stringContaining("is missing") as unknown,
      "c/damaged": expect.stringContaining("is damaged") as unknown,
      young: "it had not been uploaded",
    });
    expect(await bed.unreadable()).toEqual(["b/missing", "c/damaged", "young"]);
  }),
);

test.skipIf(why !== null)("a script restores onto raw devices that are not empty", () =>
  withTierBed({}, async (bed) => {
    await bed.setTier();
    await bed.write("old", randomBytes(3 * MiB));
    await bed.flush();
    await bed.loseEverything();
    const devices = await Promise.all(bed.first.data.map((_, at) => TestDevice.make(join(bed.cluster.base, `raw${at}.img`), 512 * MiB)));
    expect((await run("mkswap", [devices[1]!.path], {})).code).toBe(0);
    const flags = devices.flatMap(({ path }) => ["--device", path]);
    expect((await bed.cluster.cfs([...bed.repairArguments(), "--force", ...flags])).stderr).toContain("has a signature (swap)");
    expect(await bed.repair(...flags, "--wipe", "--yes")).toEqual({});
    await bed.write("new", randomBytes(3 * MiB));
    expect(await bed.unreadable()).toEqual([]);
    expect((await bed.cfs("admin", "drive", "list")).stdout).toContain(`with ${devices[2]!.path}`);
  }),
);
