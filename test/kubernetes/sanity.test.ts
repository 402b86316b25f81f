/**
 * Needs root, FUSE and Go. csi-sanity, the conformance suite of Kubernetes for drivers, against the
 * controller and a node. It is built into .toolchain/ once.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, readdir } from "node:fs/promises";
import { join } from "node:path";
import { Cluster, programArguments, run, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { TestController } from "./src/controller-bed.ts";

const release = "v5.7.0";
const folder = join(import.meta.dirname, "../../.toolchain", `csi-sanity-${release}`);
const program = join(folder, "csi-sanity");
const buildTimeoutMs = 600_000;

const whyNot = whyNoMounts() ?? (existsSync(program) || spawnSync("go", ["version"]).status === 0 ? null : "Go is missing");
if (whyNot !== null) console.warn(`csi-sanity is left out: ${whyNot}`);

let cluster: Cluster;
let controller: TestController;

async function build(): Promise<void> {
  if (existsSync(program)) return;
  const module = `github.com/kubernetes-csi/csi-test/v5/cmd/csi-sanity@${release}`;
  const { code, stderr } = await run("go", ["install", module], { env: { ...process.env, GOBIN: folder }, timeoutMs: buildTimeoutMs });
  expect(code, stderr).toBe(0);
}

/** The testbed ends it. */
async function start(...words: string[]): Promise<void> {
  const args = programArguments(["csi", ...words, "--state-dir", join(cluster.base, "state")]);
  const child = spawn(process.execPath, args, { env: cluster.environment, stdio: ["ignore", "pipe", "ignore"] });
  await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
  expect(child.exitCode, `cfs csi ${words[0]}`).toBeNull();
}

/** Resolves with how many cases have passed. It skips only what the driver does not announce. */
async function sanity(type: "mount" | "block"): Promise<number> {
  const base = join(cluster.base, type);
  await mkdir(base);
  const flags = {
    "csi.endpoint": join(cluster.base, "node.sock"),
    "csi.controllerendpoint": controller.socketPath,
    "csi.mountdir": join(base, "target"),
    "csi.stagingdir": join(base, "staging"),
    "csi.testvolumeaccesstype": type,
    "ginkgo.no-color": "true",
  };
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const { code, stdout, stderr } = await cluster.run(program, args, 170_000);
  expect(code, stdout + stderr).toBe(0);
  return Number(/(\d+) Passed/.exec(stdout)?.[1]);
}

describe.skipIf(whyNot !== null)("csi-sanity", () => {
  beforeAll(async () => {
    await build();
    cluster = await Cluster.start({ drives: 1, serverFlags: ["--shards", "2", "--no-index"] });
    controller = new TestController(cluster);
    const node = ["node", "--endpoint", join(cluster.base, "node.sock"), "--server", cluster.address, "--node-id", "node-1"];
    await Promise.all([controller.start(), start("keeper"), start(...node)]);
  }, buildTimeoutMs);
  afterAll(() => cluster.destroy());

  test("passes with file systems, and nothing is left", async () => {
    expect(await sanity("mount")).toBeGreaterThanOrEqual(70);
    expect(await readdir(join((await cluster.mount()).path, "k8s/volumes"))).toEqual([]);
    expect((await controller.call("listSnapshots", {})).entries).toEqual([]);
  });

  test("passes with block volumes, and nothing is left", async () => {
    expect(await sanity("block")).toBeGreaterThanOrEqual(70);
    expect((await controller.call("listVolumes", {})).entries).toEqual([]);
  });
});
