/** All servers end at once, and the drives of one lose writes. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { cp, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Verdict } from "@cfs/api";
import { run } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Follower } from "../advice/follower.ts";
import { startDown } from "../advice/stories.ts";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const isSkipped = whySkipped("power cuts") !== null;
const slow = { timeout: 300_000 };
const patient = { timeout: 90_000, interval: 1_000 };

const killAll = ({ cluster }: Operator) => Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
const start = ({ cluster }: Operator, ...nodes: TestNode[]) => Promise.all(nodes.map((node) => cluster.restart(node)));

async function reasons(operator: Operator, node: TestNode) {
  const { stdout } = await operator.cfs("admin status --json", node);
  return (JSON.parse(stdout || "{}") as { verdict?: Verdict }).verdict?.reasons ?? [];
}

async function expectReason(operator: Operator, node: TestNode, code: string) {
  await expect.poll(async () => (await reasons(operator, node)).map((one) => one.code), patient).toContain(code);
}

/** Only servers 1 and 2 get the last writes. After the power cut the drives of 1 have lost them. */
async function loseLastWrites(operator: Operator) {
  const [first, , third] = operator.cluster.nodes;
  await operator.write("before", 1);
  await operator.settled();
  await third.end("SIGKILL");
  await operator.write("without the third", 0);
  first.signal("SIGSTOP");
  for (const drive of first.data) await run("cp", ["-a", drive, `${drive}.old`], { timeoutMs: 60_000 });
  first.signal("SIGCONT");
  await operator.write("last", 0);
  await killAll(operator);
  for (const drive of first.data) {
    await rm(drive, { recursive: true });
    await rename(`${drive}.old`, drive);
  }
}

async function fillWithNoise(directory: string) {
  for (const name of await readdir(directory, { recursive: true })) {
    const [path, found] = [join(directory, name), await stat(join(directory, name))];
    if (found.isFile()) await writeFile(path, randomBytes(Math.min(found.size, 1 << 20)), { flag: "r+" });
  }
}

test.skipIf(isSkipped)("a majority that may have lost writes waits for the server that has them", slow, async () => {
  await Operator.with({ nodes: 3, drives: 2 }, async (operator) => {
    const [[first, , third], follower] = [operator.cluster.nodes, new Follower(operator)];
    await loseLastWrites(operator);
    await start(operator, first, third);
    const advice = await follower.advice("voters-wait");
    expect(advice.screen).toMatch(/critical\n.*; start server 2;/);
    expect(advice.screen).not.toMatch(/node remove|replace/);
    await startDown(follower, advice);
    await follower.endsHealthy();
  });
});

test.skipIf(isSkipped)("nobody waits for a server with a damaged state, or after an order", slow, async () => {
  await Operator.with({ nodes: 3, drives: 1 }, async (operator) => {
    const [first, second, third] = operator.cluster.nodes;
    await operator.write("before", 1);
    await operator.settled();
    await killAll(operator);
    await fillWithNoise(join(first.data[0], "state"));
    await start(operator, second, third);
    await expectReason(operator, third, "voters-wait");
    await expect(start(operator, first)).rejects.toThrow("CORRUPT");
    await operator.until(/server 1 .*is down/);
    await expect.poll(() => operator.must("admin events"), patient).toContain("goes on without server 1");

    // The server that restarts hears from the other one that nobody waits.
    await second.end("SIGKILL");
    await start(operator, second);
    await operator.write("after", 0);

    await killAll(operator);
    await start(operator, second, third);
    await expectReason(operator, second, "voters-wait");
    await expect(operator.must("admin node fail 3", second)).rejects.toThrow("server 3 is up");
    expect(JSON.parse(await operator.must("admin node fail 1 --json", second))).toEqual({ node: 1, nodes: [1] });
    await operator.until(/server 1 .*is down/);
    await operator.compare();
  });
});

test.skipIf(isSkipped)("servers with three copies never wait, and journals that contradict each other end none", slow, async () => {
  await Operator.with({ nodes: 3, drives: 3 }, async (operator) => {
    const [first, second, third] = operator.cluster.nodes;
    await loseLastWrites(operator);
    await start(operator, first, third);
    await operator.until(/server 2 .*is down/);
    await start(operator, second);
    await expectReason(operator, second, "logs-contradict");
    expect([second.isRunning, third.isRunning]).toEqual([true, true]);
    expect(await readFile(second.logPath, "utf8")).toContain("a shard has stopped");

    const [follower, { cluster }] = [new Follower(operator), operator];
    const advice = await follower.advice("logs-contradict");
    expect(advice.screen).toMatch(/keep the drives of both.*stop server 2, restart the others.*cfs salvage --data DIR --to NEWDIR/);
    expect(await follower.follow(advice)).toContain(second.address);
    await Promise.all(cluster.nodes.map((node) => node.end("SIGTERM")));
    await start(operator, first, third);
    const saved = await follower.newDirectory();
    expect([0, 3]).toContain((await cluster.cfs(["salvage", "--data", ...second.data, "--to", saved])).code);
    const { path } = await cluster.mount("again", third);
    await cp(join(saved, "last"), join(path, "last"), { recursive: true });
    await cluster.join(third);
    await operator.must("admin node remove 2");
    await follower.endsHealthy();
  });
});
