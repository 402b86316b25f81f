/**
 * Needs root, FUSE and Python. Programs on four mounts reach the same bytes in all ways, and each
 * read is judged while the others work. test/README.md has the options.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { assert } from "@cfs/core";
import { cacheFlagsOf, ClusterMount, programArguments, run, withNodes } from "@cfs/testkit";
import type { NodeCluster } from "@cfs/testkit";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { checker, seed, whySkipped } from "../settings.ts";

const program = ["-B", join(import.meta.dirname, "src/checker"), "--seed", String(seed), "--without", checker.without];
/** The program goes on for up to ten minutes more, until it has done its minimum of work. */
const timeout = (checker.seconds + 1_200) * 1_000;
const roundsBetweenKills = 3;

function childrenOf(pid: number | undefined): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean).map(Number);
}

/** Such a mount does not see the processes that call it, as in a container. */
async function mountInNamespace(cluster: NodeCluster, name: string): Promise<ClusterMount> {
  const [path, log] = [join(cluster.base, name), join(cluster.base, `${name}.log`)];
  await mkdir(path);
  const words = programArguments(["mount", "--server", cluster.nodes[0]?.address ?? "", "--log", log, ...cacheFlagsOf(path), path]);
  const script = ["sh", "-c", '"$@" >&2 && echo && exec sleep infinity', "sh", process.execPath, ...words];
  const child = spawn("unshare", ["--pid", "--fork", ...script], { env: cluster.environment, stdio: ["ignore", "pipe", "ignore"] });
  await once(child.stdout, "readable");
  const pid = childrenOf(childrenOf(child.pid)[0]).find((one) => readFileSync(`/proc/${one}/comm`, "utf8") === "cfs-supervisor\n");
  assert(pid !== undefined, "the mount has a supervisor");
  const mount = new ClusterMount(cluster, path, pid, log);
  cluster.mounts.push(mount);
  return mount;
}

/** Workers and servers take turns. The programs go on meanwhile. */
async function kill(cluster: NodeCluster, turn: number): Promise<void> {
  const place = seed + Math.floor(turn / 2);
  const [mount, node] = [cluster.mounts[place % cluster.mounts.length], cluster.nodes[place % cluster.nodes.length]];
  assert(mount !== undefined && node !== undefined, "the testbed has mounts and servers");
  if (turn % 2 === 0) process.kill(await vi.waitFor(() => mount.workerPid, 60_000), "SIGKILL");
  else await node.end("SIGKILL").then(() => cluster.restart(node));
}

/** Returns what has gone wrong, or null. */
async function check(cluster: NodeCluster, seconds: number): Promise<string | null> {
  const env = cluster.environment;
  const paths = cluster.mounts.map(({ path }) => join(path, "checked"));
  await mkdir(join(paths[0] ?? "", "tight"), { recursive: true });
  await cluster.cfsMust(["admin", "quota", "set", "/checked/tight", "--bytes", "768K", "--server", cluster.nodes[0]?.address ?? ""]);
  const hogCount = checker.hasHog ? 2 * availableParallelism() : 0;
  for (let count = 0; count < hogCount; count++) spawn("sh", ["-c", "while :; do :; done"], { env, stdio: "ignore" });

  const flags = ["--seconds", String(seconds), ...(checker.hasKills ? ["--kills"] : [])];
  const child = spawn("python3", [...program, ...flags, ...paths], { env, stdio: ["ignore", "pipe", "pipe"] });
  const ended = once(child, "exit");
  let [findings, killCount, roundCount] = ["", 0, 0];
  child.stderr.on("data", (chunk: Buffer) => (findings += chunk.toString()));
  for await (const line of createInterface(child.stdout)) {
    if (line.startsWith("work:")) {
      console.log(`seed ${seed}, ${roundCount} rounds, ${killCount} kills, ${line}`);
      break;
    }
    if (line.includes("has ended")) roundCount++;
    else if (checker.hasKills && roundCount % roundsBetweenKills === 1) await kill(cluster, killCount++);
  }
  const [code] = (await ended) as [number | null];
  return code === 0 ? null : `the checker has failed with CFS_CRASH_SEED=${seed}:\n${findings}`;
}

describe.skipIf(whySkipped("the checker") !== null)("a read returns what was written", { timeout }, () => {
  test("in a plain directory, so the checker raises no false alarm", async () => {
    const top = mkdtempSync(join(tmpdir(), "cfs-checker-"));
    using stack = new DisposableStack();
    stack.defer(() => rmSync(top, { recursive: true }));
    mkdirSync(join(top, "tight"));
    const words = [...program, "--seconds", String(checker.seconds / 20), "--round-seconds", "0.1", top, top, top, top];
    const { code, stderr } = await run("prlimit", [`--fsize=${16 << 20}`, "python3", ...words], { timeoutMs: timeout });
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  });

  test("on four mounts", () =>
    withNodes({ nodes: checker.serverCount, drives: checker.serverCount === 1 ? 3 : 2 }, async (cluster) => {
      for (const name of ["m0", "m1", "m2", "m3"]) await (checker.hasNamespaces ? mountInNamespace(cluster, name) : cluster.mount(name));
      const findings = await check(cluster, checker.seconds);
      expect(findings === null, findings ?? "").toBe(true);
    }));

  test("without any guess, on mounts that cannot see their callers", async () => {
    vi.stubEnv("CFS_GUESSES", "off");
    onTestFinished(() => void vi.unstubAllEnvs());
    await withNodes({ nodes: 1, drives: 3 }, async (cluster) => {
      for (const name of ["m0", "m1", "m2", "m3"]) await mountInNamespace(cluster, name);
      const findings = await check(cluster, checker.seconds / 3);
      expect(findings === null, findings ?? "").toBe(true);
    });
  });
});
