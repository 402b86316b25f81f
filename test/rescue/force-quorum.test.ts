/** Needs root and FUSE. A cluster that has lost its majority for good works again. */
import { mkdir, mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { programArguments, scriptArguments } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { beforeAll, expect, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { patiently, withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";
import { expectSalvaged, noise, pathsOf, report, shell } from "./reports.ts";
import type { Report } from "./reports.ts";

const isSkipped = whySkipped("force-quorum") !== null;
const files = new Map([100, 3_000, 3 << 20, 20_000, 50_000, 9_000].map((size, at) => [`d${at}/sub/file`, noise(`file ${at}`, size)]));
type Three = [TestNode, TestNode, TestNode];

// Mounts remember each repair in their home.
beforeAll(async () => {
  const home = await mkdtemp(join(tmpdir(), "cfs-home-"));
  vi.stubEnv("HOME", home);
  return () => rm(home, { recursive: true });
});

function repair({ cluster }: TierBed, node: TestNode, ...flags: string[]): Promise<Report> {
  return report(["repair", "--force-quorum", "--listen", node.address, ...flags], node.data, cluster.environment);
}

async function killAll({ cluster }: TierBed): Promise<void> {
  await Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
  for (const mount of cluster.mounts.splice(0)) await mount.kill9().then(() => mount.detach());
}

async function expectWorking(bed: TierBed, node: TestNode, unreadable: readonly string[]): Promise<void> {
  await bed.cluster.mount("mnt", node);
  for (const folder of ["a", "b", "c", "d"]) await bed.write(`new-${folder}/file`, noise(folder, 700_000));
  expect(await bed.unreadable()).toEqual(unreadable);
}

test.skipIf(isSkipped)("one server of three gives what it has, and the others stay out", { timeout: 500_000 }, () =>
  withTierBed({ nodes: 3, drives: 2 }, async (bed) => {
    const { cluster } = bed;
    const [first, second, third] = cluster.nodes as Three;

    for (const [name, bytes] of files) await bed.write(name, bytes);
    await bed.must("admin", "snapshot", "create", "/d0", "--name", "kept");
    await third.end("SIGKILL");
    // With two servers, the survivor is a part of each majority.
    for (const name of files.keys()) await bed.write(`${name}.last`, noise(name, 10));
    await second.end("SIGKILL");
    expect((await repair(bed, second, "--yes")).error?.message).toContain(`still run: ${first.address}`);
    await expect.poll(async () => (await bed.cfs("status")).stdout, patiently).toContain("disasters.md");
    await killAll(bed);

    const to = join(cluster.base, "out");
    const salvaged = await report(["salvage", "--to", to], second.data);
    expectSalvaged(salvaged, to, files);
    const asked = await repair(bed, second);
    expect([asked.code, salvaged.code]).toEqual([2, 3]);
    const incomplete = pathsOf(asked, "incomplete");
    expect(incomplete).toContain("d2/sub/file");
    expect(incomplete).toEqual(pathsOf(salvaged, "incomplete"));

    // A file in the way stops it when one drive has lost its old state, and the other has not.
    await shell('touch "$1/before-repair"', second.data[1] ?? "");
    expect((await repair(bed, second, "--yes")).code).toBe(1);
    await expect(cluster.restart(second)).rejects.toThrow("has not ended");
    const midway = join(cluster.base, "midway");
    expect((await report(["salvage", "--to", midway], second.data)).error?.code).toBe("BUSY");
    const moved = await report(["salvage", "--before-repair", "--to", midway], second.data.slice(0, 1));
    expectSalvaged(moved, midway, files);
    await shell('rm "$1/before-repair"', second.data[1] ?? "");
    expect(await repair(bed, second)).toMatchObject({ code: 3, isRepaired: true, isResumed: true, survivors: [2] });

    await cluster.restart(second);
    // A start waits only briefly for the survivor. Then their coordinator hears it later.
    await Promise.allSettled([first, third].map((lost) => cluster.restart(lost)));
    await expect.poll(() => cluster.report(), patiently).toContain("was removed from its cluster");
    await Promise.all([first, third].map((lost) => lost.end("SIGKILL")));
    await expectWorking(bed, second, incomplete);
    expect(await readdir(join(bed.mnt, "d0/.snapshots/kept"))).toEqual(["sub"]);
    await cluster.join(second);
    await cluster.until((nodes) => nodes.filter(({ state, drives }) => state === "NODE_UP" && drives === 2).length === 2);
    const scrub = async (): Promise<string> => (await cluster.cfs(["admin", "scrub", "--server", second.address])).stdout;
    await expect.poll(scrub, patiently).toMatch(/the metadata of (\d+) of \1 shards is equal/);
  }),
);

test.skipIf(isSkipped)("a server that was behind takes the rest from the bucket", { timeout: 500_000 }, () =>
  withTierBed({ nodes: 3, drives: 1 }, async (bed) => {
    const { cluster } = bed;
    const [first, second, third] = cluster.nodes as Three;
    await bed.setTier();
    await bed.write("early", noise("early", 2 << 20));
    await third.end("SIGKILL");
    for (const [name, bytes] of files) await bed.write(name, bytes);
    await bed.flush();
    await killAll(bed);
    expect(await repair(bed, third, "--yes")).toMatchObject({ code: 0, findings: [], shardsFromBucket: [0, 1, 2, 3] });
    await cluster.restart(third);
    await expectWorking(bed, third, []);
    await bed.flush();
    await bed.fsck();

    // The lost servers come back together, while nobody can tell them.
    await third.end("SIGKILL");
    await Promise.all([first, second].map((node) => cluster.restart(node)));
    await cluster.failStopped();
    await cluster.serving();
    const other = join(cluster.base, "other");
    await mkdir(other);
    expect((await cluster.cfs(["mount", "--server", first.address, other])).stderr).toContain("no part of the cluster");
    await cluster.restart(third);
    await expect.poll(() => first.isRunning && second.isRunning, patiently).toBe(false);
    await bed.write("later", noise("later", 9_000));
  }),
);

test.skipIf(isSkipped)("two survivors with certificates get a new authority", { timeout: 300_000 }, async () => {
  const script = join(import.meta.dirname, "two-survivors.sh");
  expect(await shell('unshare --net bash "$@"', script, process.execPath, ...programArguments([]))).toContain("will need new tokens");
});

test.skipIf(isSkipped)("shards without any replica begin empty, and the tree is sound", { timeout: 300_000 }, () =>
  withTierBed({ nodes: 1, drives: 1 }, async (bed) => {
    const { first } = bed;
    for (const [name, bytes] of files) await bed.write(name, bytes);
    await killAll(bed);
    const script = join(import.meta.dirname, "../../packages/server/src/force-quorum/testing/lose-shards.ts");
    await shell('"$@"', process.execPath, ...scriptArguments(script, [...first.data, "1", "2"]));
    const result = await repair(bed, first, "--yes");
    expect(result).toMatchObject({ code: 3, isRepaired: true, lostShards: [1, 2], counts: { note: 0 } });
    await bed.cluster.restart(first);
    const risk = "shards have no majority: synced writes may be missing";
    expect([result.stderr, await bed.must("admin", "events")]).toEqual([expect.stringContaining(risk), expect.stringContaining(risk)]);
    bed.files.clear();
    await expectWorking(bed, first, []);
    await bed.fsck();
    const names = await readdir(bed.mnt, { recursive: true });
    expect(names).toEqual(expect.arrayContaining(pathsOf(result, "nameless")));
    expect(names.filter((name) => pathsOf(result, "lost").includes(name))).toEqual([]);
  }),
);
