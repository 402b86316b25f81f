/** The classes of drives, and where journal and state lie. Needs root and /dev/fuse. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statfsSync } from "node:fs";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("journal and state on classes of drives");
const patiently = { timeout: 60_000, interval: 200 };

const withState = ({ data }: TestNode) => data.filter((path) => existsSync(`${path}/state/kv`));
const logsOn = (path: string) =>
  existsSync(`${path}/journal`) ? readdirSync(`${path}/journal`).filter((name) => /^\d+\.log$/.test(name)) : [];
const lose = (path: string) => renameSync(path, `${path}.gone`);

/** The last file waits for its turn, and the one before it is written. */
function withJournal({ data }: TestNode, at = -2) {
  const name = [...new Set(data.flatMap(logsOn))].sort().at(at);
  return data.filter((path) => logsOn(path).includes(name));
}

async function untilOn(node: TestNode, paths: readonly string[]) {
  const lastMove = () =>
    [...readFileSync(node.logPath, "utf8").matchAll(/have their drives","state":"(.*?)"/g)].at(-1)?.[1].split(" ").sort();
  await expect.poll(() => [lastMove(), withState(node), withJournal(node, -1)], patiently).toEqual([paths, paths, paths]);
}

test.skipIf(reason !== null)("a single server keeps its classes, and with M=3 survives the loss of three journal drives", async () => {
  await Operator.with({ nodes: 1, drives: 9 }, async (operator) => {
    const node = operator.node(1);
    const classes = async () => (await operator.status()).drives.map(({ driveClass }) => driveClass);
    const [kernel] = await classes();
    const fast = node.data.slice(6);
    expect((await operator.cfs(`admin drive set ${node.data[0]} /none --class tape`)).stderr).toContain('there is no drive "/none"');
    expect((await operator.cfs(`admin drive set ${node.data[0]} --class 9,`)).stderr).toContain("is no class of drives");
    await operator.must(`admin drive set ${fast.join(" ")} --class NVMe`);
    await untilOn(node, fast);

    await operator.must("policy set / redundancy=2+3");
    await expect.poll(() => withState(node).length, patiently).toBe(4);
    await untilOn(node, withState(node));
    await operator.write("first", 2);
    await operator.until(({ protection }) => protection.drives === 3);
    await node.end("SIGKILL");
    fast.forEach(lose);
    node.flags = ["--degraded", ...node.flags];
    await operator.cluster.restart(node);
    await operator.compare();
    expect(await classes()).toEqual([...Array<string>(6).fill(kernel), "nvme", "nvme", "nvme"]);

    await operator.until(({ protection }) => protection.drives === 3);
    await operator.write("second", 2);
    withJournal(node).slice(0, 3).forEach(lose);
    await operator.until(({ drives }) => drives.filter(({ state }) => state === "DRIVE_FAILED").length === 3);
    await node.end("SIGKILL");
    await operator.cluster.restart(node);
    await operator.compare();
  });
});

test.skipIf(reason !== null)("six servers write to their one SSD, which may fill up, leave, fail and return", async () => {
  const prepare = ({ data }: TestNode) => {
    mkdirSync(data[2]);
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=200m,mode=700", "none", data[2]]);
  };
  await Operator.with({ nodes: 6, drives: 3, prepare }, async (operator) => {
    const { cluster } = operator;
    const [one, two, three, four] = cluster.nodes;
    await operator.must(`admin drive set ${cluster.nodes.flatMap(({ data }) => data).join(" ")} --class hdd`);
    await operator.must(`admin drive set ${cluster.nodes.map(({ data }) => data[2]).join(" ")} --class auto`);
    for (const node of cluster.nodes) await untilOn(node, [node.data[2]]);
    await operator.write("first", 4);
    expect(withJournal(one)).toEqual([one.data[2]]);
    await operator.settled(({ protection }) => protection.drives === 2);

    // The server frees its ballast, and the other program takes that too.
    const fillers: string[] = [];
    const squeeze = () => {
      const { bavail, bsize } = statfsSync(three.data[2]);
      const [path, bytes] = [`${three.data[2]}/other${fillers.length}`, bavail * bsize - (6 << 20)];
      if (bytes > 0 && fillers.push(path)) execFileSync("fallocate", ["-l", `${bytes}`, path]);
      return readFileSync(`${three.data[0]}/drives.json`, "utf8");
    };
    await expect.poll(squeeze, patiently).toContain('"copyCount": 3');
    await operator.write("second", 1);
    for (const path of fillers) rmSync(path);
    await untilOn(three, [three.data[2]]);

    await operator.must(`admin drive remove ${four.data[2]} --force`);
    await expect.poll(() => readFileSync(`${four.data[0]}/drives.json`, "utf8"), patiently).toContain('"removed"');
    await operator.settled();

    const identities = [one, two].map(({ data }: TestNode) => `${data[2]}/identity.json`);
    identities.forEach(lose);
    await expect.poll(() => [one.isRunning, two.isRunning], patiently).toEqual([false, false]);
    await operator.write("third", 1);
    await operator.compare();
    one.flags = ["--degraded", ...one.flags];
    await expect(cluster.restart(one)).rejects.toThrow(/each drive with the journal and the state of this server is missing/);
    for (const path of identities) renameSync(`${path}.gone`, path);
    await Promise.all([one, two].map((node) => cluster.restart(node)));
    await operator.settled(({ protection }) => protection.drives === 2);
    expect([withState(one), withJournal(one)]).toEqual([[one.data[2]], [one.data[2]]]);
  });
});
