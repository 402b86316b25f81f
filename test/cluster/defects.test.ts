/** Defects in a server, and `cfs admin workers`. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { mkdtempDisposable, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { WorkerListReply } from "@cfs/api";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const isSkipped = whySkipped("defects") !== null;

async function withDefects(nodes: number, body: (operator: Operator, plant: (name: string) => Promise<void>) => Promise<void>) {
  await using scratch = await mkdtempDisposable(join(tmpdir(), "cfs-defects-"));
  const plant = (name: string) => writeFile(join(scratch.path, "defect"), name);
  await plant("");
  vi.stubEnv("CFS_DEFECT", join(scratch.path, "defect"));
  vi.stubEnv("NODE_OPTIONS", `--import=${new URL("planted-defects.ts", import.meta.url).href}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  await Operator.with({ nodes, drives: 3, serverFlags: ["--shards", String(nodes)] }, (operator) => body(operator, plant));
}

async function workersOf(operator: Operator, name: string) {
  const { stdout } = await operator.cfs("admin workers --json");
  return (JSON.parse(stdout) as WorkerListReply).workers.filter((worker) => worker.name === name);
}

test.skipIf(isSkipped)("a defect ends the server, and a worker that had it stays stopped until somebody starts it", async () => {
  await withDefects(1, async (operator, plant) => {
    const [node, { cluster, mount }] = [operator.node(1), operator];
    const endsWith = async (report: RegExp) => {
      await expect.poll(() => node.isRunning).toBe(false);
      expect(await readFile(node.logPath, "utf8")).toMatch(report);
      await cluster.restart(node);
    };
    await operator.write("kept", 2);
    await plant("call");
    expect((await operator.cfs("admin drive list")).code).toBe(1);
    await endsWith(/cfs: BUG: .*'list'[^]*admin-service\.ts/);
    await operator.settled();

    await writeFile(join(mount.path, "gone"), randomBytes(4 << 20), { flush: true });
    await plant("reclaimer");
    await rm(join(mount.path, "gone"));
    await endsWith(/cfs: BUG: .*'free'.*\n.*reclaimer stays stopped[^]*dead-segments\.ts/);
    await operator.until(/the worker reclaimer of server 1 is stopped/);
    expect(await operator.cfs("admin workers")).toMatchObject({ code: 3, stdout: expect.stringMatching(/reclaimer .* 'free'/) as unknown });
    expect(await readFile(node.logPath, "utf8")).toContain("a worker stays stopped after a defect");
    expect(await operator.metrics(node)).toContain('cfs_worker_stopped{worker="reclaimer"} 1');

    await plant("packer");
    await operator.write("in the journal", 0);
    await endsWith(/packer stays stopped/);
    await operator.write("while stopped", 0);
    await operator.compare();
    expect(await operator.status()).toMatchObject({ segments: { dropped: 0 }, packing: { segmentsPacked: 0 } });

    await plant("");
    expect((await operator.cfs("admin workers --start nobody")).stderr).toMatch(/NOT_FOUND[^]*reclaimer/);
    for (const name of ["reclaimer", "packer"])
      expect(await operator.must(`admin workers --start ${name}`)).toContain("is no longer stopped");
    await operator.settled(({ segments }) => segments.dropped > 0);
    expect((await workersOf(operator, "packer"))[0]?.progress).toMatchObject({ doneBytes: 60_000, remainingBytes: 0 });
    await node.end("SIGKILL");
    await cluster.restart(node);
    await operator.settled();
    await operator.compare();
  });
});

test.skipIf(isSkipped)("the coordinator shows and starts a worker that is stopped on another server", async () => {
  await withDefects(3, async (operator) => {
    const { cluster } = operator;
    const other = (await cluster.serving()).number === 3 ? operator.node(2) : operator.node(3);
    await other.end("SIGKILL");
    await writeFile(join(other.data[1] ?? "", "stopped-compactor.txt"), "");
    await cluster.restart(other);
    await operator.until(new RegExp(`the worker compactor of server ${other.number} is stopped`));
    const stopped = (await workersOf(operator, "compactor")).filter(({ state }) => state === "WORKER_STOPPED");
    expect(stopped.map(({ node }) => node)).toEqual([other.number]);
    expect(await operator.must("admin workers --start compactor")).toContain(`on server ${other.number}`);
    await operator.settled();
  });
});

test.skipIf(isSkipped)("SIGUSR1 opens no debugger in a server or a mount", async () => {
  await Operator.with({ nodes: 1, drives: 1, serverFlags: [] }, async (operator) => {
    const node = operator.node(1);
    node.signal("SIGUSR1");
    for (const pid of [operator.mount.pid, operator.mount.workerPid]) process.kill(pid, "SIGUSR1");
    await operator.write("after", 0);
    await operator.must("admin drive list");
    expect(operator.cluster.report()).not.toMatch(/debugger|inspector/i);
  });
});
