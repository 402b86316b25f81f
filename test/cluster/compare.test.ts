/** A scrub compares the replicas of all shards. Needs root and /dev/fuse. */
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { ScrubProgress } from "@cfs/api";
import { run, scriptArguments } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Follower } from "../advice/follower.ts";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const options = { skip: whySkipped("the comparison of replicas") !== null, timeout: 400_000 };
const patience = { interval: 1_000, timeout: 90_000 };
const equal = { code: 0, shardsCompared: 4, shardsIncomplete: 0, differingReplicas: [], findings: [] };
/** Directories near the root go to all shards. */
const directories = [".", ...Array.from({ length: 40 }, (_, at) => `d${at}`)];

async function scrubOften(node: TestNode): Promise<void> {
  node.flags = ["--scrub-every", "3s"];
}

async function scrub(operator: Operator): Promise<ScrubProgress & { readonly code: number | null }> {
  const { code, stdout, stderr } = await operator.cfs("admin scrub --json");
  expect([0, 3], stdout + stderr).toContain(code);
  return { ...(JSON.parse(stdout) as ScrubProgress), code };
}

async function writeSmallFiles({ mount }: Operator): Promise<void> {
  for (const directory of directories) {
    await mkdir(join(mount.path, directory), { recursive: true });
    await writeFile(join(mount.path, directory, "small"), "right", { flush: true });
  }
}

async function readSmallFiles({ cluster }: Operator): Promise<string[]> {
  const { path } = await cluster.mount(`cold${cluster.mounts.length}`, await cluster.serving());
  return [...new Set(await Promise.all(directories.map((directory) => readFile(join(path, directory, "small"), "utf8"))))];
}

/** All servers stop, because a snapshot would replace the replicas of one that fell behind. */
async function changeSmallFiles({ cluster }: Operator, wrong: TestNode, shards: readonly number[]): Promise<void> {
  const script = join(import.meta.dirname, "../../packages/server/src/force-quorum/testing/change-small-files.ts");
  await Promise.all(cluster.nodes.map((node) => node.end("SIGTERM")));
  const words = scriptArguments(script, [...wrong.data, ...shards.map(String)]);
  expect(await run(process.execPath, words, { timeoutMs: 90_000 })).toMatchObject({ code: 0 });
  await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
}

test("equal replicas raise no alarm under load, or while servers fail and return", options, async () => {
  // The fourth server serves no shard, and has a replica of the first one.
  await Operator.with({ nodes: 4, drives: 1, prepare: scrubOften }, async (operator) => {
    const { cluster, mount } = operator;
    await writeSmallFiles(operator);
    const stop = new AbortController();
    const write = async (): Promise<void> => {
      for (let count = 0; !stop.signal.aborted; count++) {
        const pathIn = (step: number): string => join(mount.path, `d${(count + step) % 40}`, `file${count}`);
        await writeFile(pathIn(0), Buffer.alloc(count % 5 === 0 ? 9_000 : 2_000, count), { flush: count % 4 === 0 });
        await (count % 3 === 0 ? rm(pathIn(0)) : rename(pathIn(0), pathIn(1)));
      }
    };
    const disturb = async (): Promise<void> => {
      expect(await scrub(operator)).toMatchObject(equal);
      const lost = await cluster.serving();
      await lost.end("SIGKILL");
      await operator.until(/is down/);
      expect(await scrub(operator)).toMatchObject({ shardsIncomplete: 4, differingReplicas: [] });
      expect((await operator.cfs("admin scrub")).stdout).toContain("4 of 4 shards was not compared on all their servers");
      await cluster.restart(lost);
      expect(await scrub(operator)).toMatchObject({ differingReplicas: [] });
    };
    await Promise.all([write(), disturb().finally(() => stop.abort())]);
    await operator.settled();
    expect(await operator.must("admin scrub")).toContain("the metadata of 4 of 4 shards is equal");
    for (const { logPath } of cluster.nodes) expect(await readFile(logPath, "utf8")).not.toContain("differs from the others");
  });
});

test("a scrub names a server whose replicas differ, it stops leading them, and the advice cures it", options, async () => {
  await Operator.with({ nodes: 3, drives: 1 }, async (operator) => {
    const { cluster } = operator;
    const [wrong, second, third] = [operator.node(1), operator.node(2), operator.node(3)];
    await writeSmallFiles(operator);
    await operator.write("large", 2);
    await operator.settled();
    expect(await scrub(operator)).toMatchObject(equal);
    await changeSmallFiles(operator, wrong, [0, 1, 2, 3]);
    await operator.settled();
    // The worst case: the wrong server coordinates.
    for (const { number } of [second, third]) await operator.cfs(`admin maintenance start ${number} --for 1h --force`);
    await expect.poll(async () => (await cluster.serving()).number, patience).toBe(1);
    for (const { number } of [second, third]) await operator.must(`admin maintenance stop ${number}`);
    await operator.settled();
    expect(await readSmallFiles(operator)).toContain("sight");

    const found = await scrub(operator);
    expect(found).toMatchObject({ code: 3, differingReplicas: [0, 1, 2, 3].map((shard) => ({ shard, node: 1, isOutvoted: true })) });
    const told = /the metadata of shards 0, 1, 2, 3 on server 1 differs from that on most servers; .* cfs admin node remove 1/;
    expect(found.findings).toEqual([expect.stringMatching(told)]);
    // Each server counts in the shards that it serves.
    const countOn = async (node: TestNode): Promise<number> =>
      Number(/^cfs_scrub_differing_replicas (\d+)$/m.exec(await operator.metrics(node))?.[1] ?? 0);
    await expect.poll(async () => (await countOn(second)) + (await countOn(third)), patience).toBe(4);
    expect((await operator.until(told)).health.level).toBe("critical");
    expect(await readSmallFiles(operator)).toEqual(["right"]);

    const follower = new Follower(operator);
    const advice = await follower.advice("replica-differs");
    expect(await follower.follow(advice)).toContain("you can stop it");
    await wrong.end("SIGTERM");
    await cluster.join(second);
    await operator.must(/empty drives, and run: cfs (.*)/.exec(advice.screen)?.[1] ?? "");
    await operator.settled();
    expect(await scrub(operator)).toMatchObject(equal);
    expect(await readSmallFiles(operator)).toEqual(["right"]);
    await operator.compare();
  });
});

test("the automatic scrub finds a replica that differs, also in a shard without fragments", options, async () => {
  await Operator.with({ nodes: 3, drives: 1, prepare: scrubOften }, async (operator) => {
    await writeSmallFiles(operator);
    expect(await scrub(operator)).toMatchObject(equal);
    await changeSmallFiles(operator, operator.node(2), [2]);
    await operator.until(/the metadata of shard 2 on server 2 differs/);
    await expect.poll(() => operator.must("admin events"), patience).toContain("the metadata of shard 2 on server 2 differs");
    await changeSmallFiles(operator, operator.node(2), [2]);
    await operator.settled();
  });
});
