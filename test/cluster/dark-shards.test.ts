/** Some shards lose their majority, and a scrub its epoch. Needs root and /dev/fuse. */
import { mkdir, open, readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { adminService } from "@cfs/api";
import type { ScrubProgress } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import { run } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Follower } from "../advice/follower.ts";
import { startDown } from "../advice/stories.ts";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const isSkipped = whySkipped("a cluster with dark shards") !== null;
const names = Array.from({ length: 10 }, (_, number) => `d${number}`);

function withSeven(body: (operator: Operator) => Promise<void>): Promise<void> {
  return Operator.with({ nodes: 7, drives: 1, serverFlags: ["--shards", "10"] }, async (operator) => {
    const replicaCount = async (): Promise<number> => (await operator.cluster.list()).reduce((sum, { replicas }) => sum + replicas, 0);
    await expect.poll(replicaCount, { timeout: 200_000, interval: 1_000 }).toBe(10 * 5 + 2);
    await body(operator);
  });
}

test.skipIf(isSkipped)("only the directories of shards without a majority wait", { timeout: 900_000 }, async () => {
  await withSeven(async (operator) => {
    const { cluster, mount } = operator;
    for (const name of names) await operator.write(name, 1);
    await operator.settled();
    const victims = [5, 6, 7].map((number) => operator.node(number));
    await Promise.all(victims.map((node) => node.end("SIGKILL")));

    const { dark } = await operator.until((status) => status.dark?.isComplete === true && status.dark.servers.join() === "5,6,7");
    const waits = (name: string): boolean => dark?.paths.some(({ path }) => path === `/${name}`) === true;
    const [away = ""] = names.filter(waits);
    const live = names.filter((name) => !waits(name));
    expect(Math.min(live.length, away.length)).toBeGreaterThan(0);
    await operator.write("meanwhile", 2);
    let hasRead = false;
    const second = await cluster.mount("second");
    // One kernel knows the directory, and the other one does not. Neither may keep the root locked.
    const reading = Promise.all([mount, second].map(({ path }) => readFile(join(path, away, "small")).finally(() => (hasRead = true))));
    expect((await readdir(second.path)).toSorted()).toEqual([...names, "meanwhile"]);
    for (const name of live) {
      await writeFile(join(mount.path, name, "new"), name, { flush: true });
      expect(await readFile(join(second.path, name, "new"), "utf8")).toBe(name);
    }
    await writeFile(join(second.path, "top"), "top", { flush: true });
    expect(await readFile(join(mount.path, "top"), "utf8")).toBe("top");
    for (const line of ["status", "admin status"]) expect((await operator.cfs(line)).stdout).toContain(`\n  /${away}\n`);
    expect(await operator.metrics(await cluster.serving())).toMatch(/^cfs_dark_shards [1-9]/m);
    for (const line of ["fsck", "admin node remove --force 7"]) expect((await operator.cfs(line)).stderr).toContain("needs all shards");
    expect(hasRead).toBe(false);

    const follower = new Follower(operator);
    const advice = await follower.advice("shards-dark");
    expect(advice.screen).toContain("start the servers 5, 6, 7");
    expect(advice.screen).not.toMatch(/node remove|replace/);
    await startDown(follower, advice);
    expect((await reading).map(({ length }) => length)).toEqual([30_000, 30_000]);
    await operator.settled();
    await operator.compare();
    await operator.must("fsck");
  });
});

test.skipIf(isSkipped)("a mount of release e887cd6e waits, and keeps its session", { timeout: buildMs }, async () => {
  const old = await builtRelease("e887cd6e");
  await withSeven(async (operator) => {
    const { cluster, mount } = operator;
    const path = join(cluster.base, "old");
    await operator.settled();
    await mkdir(path);
    const words = ["mount", "--server", operator.node(1).address, path];
    expect(await run(old, words, { env: cluster.environment, timeoutMs: 90_000 })).toMatchObject({ code: 0 });
    await using file = await open(join(path, "file"), "w");
    const victims = [5, 6, 7].map((number) => operator.node(number));
    await Promise.all(victims.map((node) => node.end("SIGKILL")));
    const written = file.writeFile("late").then(() => file.sync());
    await operator.until(({ dark }) => dark?.servers.join() === "5,6,7");
    // The pause is the fault: it outlasts the time that a mount has for its return.
    await setTimeout(15_000);
    await Promise.all(victims.map((node) => cluster.restart(node)));
    await written;
    expect(await readFile(join(mount.path, "file"), "utf8")).toBe("late");
  });
});

test.skipIf(isSkipped)("a scrub goes on where it was when its coordinator dies", { timeout: 300_000 }, async () => {
  await Operator.with({ drives: 1 }, async (operator) => {
    for (const name of names) await operator.write(name, 1);
    await operator.settled();
    const coordinator = await operator.cluster.serving();
    const { address } = operator.node(coordinator === operator.node(3) ? 2 : 3);
    await using client = await UnaryClient.open({ clock: systemClock() }, addressOf(address), { timeoutMs: 10_000 });
    const scrub = (bytesPerSecondMax: number): AsyncIterable<ScrubProgress> =>
      client.stream(adminService.scrub, { driveId: "", bytesPerSecondMax }, { timeoutMs: 200_000 });
    let [keptBytes, last] = [0, { isDone: false, bytesChecked: 0 }];
    for await (const progress of scrub(1 << 20)) {
      expect((last = progress).bytesChecked).toBeGreaterThanOrEqual(keptBytes);
      if (keptBytes > 0 || progress.bytesChecked < 5 << 20) continue;
      keptBytes = progress.cursor?.bytesChecked ?? 0;
      await coordinator.end("SIGKILL");
    }
    expect(keptBytes).toBeGreaterThan(2 << 20);
    expect(last.isDone).toBe(true);
    expect(last.bytesChecked).toBeGreaterThan(1.5 * (names.length << 20));
  });
});
