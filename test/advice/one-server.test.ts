/** Needs root and /dev/fuse. The advice for the troubles of one server and of its metadata. */
import { randomBytes } from "node:crypto";
import { globSync } from "node:fs";
import { mkdir, open, readFile, rename, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { run, scriptArguments, TestDrive, whyNoDrives } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import type { Server } from "../troubles/server.ts";
import { isSkipped, withSite } from "../troubles/site.ts";
import { startWithDefect, switchDefect } from "./defects.ts";
import { Follower, patiently } from "./follower.ts";
import { SiteFollower } from "./site-follower.ts";

const options = { skip: whySkipped("advice for one server") !== null, timeout: 400_000 };
const hasNoLoop = options.skip || (await whyNoDrives("loop")) !== null;

function withServer(body: (follower: Follower, node: TestNode) => Promise<void>, prepare = async (_node: TestNode) => {}): Promise<void> {
  return Operator.with({ nodes: 1, drives: 3, prepare, serverFlags: ["--shards", "1"] }, async (operator) => {
    const follower = new Follower(operator);
    await operator.write("first", 2);
    await operator.settled();
    await body(follower, operator.node(1));
    await follower.endsHealthy();
  });
}

async function must(file: string, ...words: readonly string[]): Promise<void> {
  expect(await run(file, words, { timeoutMs: 90_000 })).toMatchObject({ code: 0 });
}

/** Writes a file with marks, and damages up to so many of them on the drives. Returns its bytes. */
async function writeDamaged({ operator }: Follower, name: string, countMax: number): Promise<Buffer> {
  const [bytes, mark] = [randomBytes(1 << 20), randomBytes(6)];
  for (let at = 0; at < bytes.length; at += 2 << 10) mark.copy(bytes, at + 100);
  await writeFile(join(operator.mount.path, name), bytes, { flush: true });
  await operator.settled();
  let count = 0;
  for (const path of globSync(operator.node(1).data.map((drive) => `${drive}/segments/**/*.cfs`))) {
    await using file = await open(path, "r+");
    const stored = await file.readFile();
    for (let at = stored.indexOf(mark); at >= 0 && count < countMax; at = stored.indexOf(mark, at + 1), count++)
      await file.write("damage", at);
    await file.sync();
  }
  expect(count).toBeGreaterThan(0);
  return bytes;
}

test("damage is repaired by itself, and beyond the parity it costs only the file that is named", options, () =>
  withServer(async (follower, node) => {
    const { operator } = follower;
    await startWithDefect(operator, node, "slow repair");
    const bytes = await writeDamaged(follower, "hurt", 1);
    const scrub = operator.cfs("admin scrub");
    const waits = await follower.advice("repair-waits");
    expect(waits.screen).toContain("this ends by itself");
    expect(await follower.follow(waits)).toMatch(/repairer +busy/);
    await switchDefect(node, "");
    await scrub;
    await follower.endsHealthy();

    await writeDamaged(follower, "lost", Infinity);
    await operator.cfs("admin scrub");
    const failed = await follower.advice("repair-failed");
    expect(failed.screen).toContain("delete them, and restore them");
    const named = [...(await follower.follow(failed)).matchAll(/not repaired.*holds parts of (.*)/g)].map(([, paths]) => paths);
    expect(new Set(named)).toEqual(new Set(["/lost"]));
    const { path } = await operator.cluster.mount("reader");
    await expect(readFile(join(path, "lost")).then(({ length }) => length)).rejects.toThrow("EIO");
    await rm(join(path, "lost"));
    expect(bytes.equals(await readFile(join(path, "hurt")))).toBe(true);
  }),
);

test("wrong counts of the state are repaired", options, () =>
  withServer(async (follower, node) => {
    const { cluster, mount } = follower.operator;
    await writeFile(join(mount.path, "other"), randomBytes(100_000), { flush: true });
    await mount.umount();
    await node.end("SIGTERM");
    const script = join(import.meta.dirname, "../../packages/server/src/force-quorum/testing/forget-usage.ts");
    await must(process.execPath, ...scriptArguments(script, node.data));
    await cluster.restart(node);
    await rm(join((await cluster.mount("again")).path, "other"));
    await follower.follow(await follower.advice("state-damaged"));
    expect(await follower.operator.must("fsck")).toContain("clean");
  }),
);

test("a drive that refuses its copy of the state is repaired", { ...options, skip: hasNoLoop }, () =>
  withServer(
    async (follower, node) => {
      const [{ cluster }, state] = [follower.operator, join(node.data[2] ?? "", "state")];
      await node.end("SIGTERM");
      await rm(state, { recursive: true });
      await mkdir(state);
      await must("chattr", "+i", state);
      await cluster.restart(node);
      const advice = await follower.advice("state-copies");
      await follower.follow(advice);
      const message = /"(.*)" in its log and restart it/.exec(advice.screen)?.[1] ?? expect.unreachable(advice.screen);
      await expect.poll(() => readFile(node.logPath, "utf8"), patiently).toContain(`"${message}","directory":"${state}`);
      await must("chattr", "-i", state);
      await node.end("SIGTERM");
      await cluster.restart(node);
    },
    async ({ data: [, , path = ""] }) => void (await TestDrive.make(dirname(path), basename(path), "loop", 512 << 20)),
  ),
);

test("a server with a worker that hangs is restarted, and one that is overloaded gets a better machine", options, () =>
  withServer(async (follower, node) => {
    const { operator } = follower;
    const restart = (): Promise<void> => node.end("SIGTERM").then(() => operator.cluster.restart(node));
    await startWithDefect(operator, node, "hang");
    await operator.write("beside-the-hang", 0);
    const stuck = await follower.advice("worker-stuck");
    expect(stuck.screen).toMatch(/packer of server 1 has made no progress.*restart that server/);
    expect(await follower.follow(stuck)).toMatch(/packer +stuck/);
    await restart();
    await follower.endsHealthy();

    // The pauses are the fault.
    while (!(await follower.reasons()).some(({ code }) => code === "server-overloaded")) {
      node.signal("SIGSTOP");
      await setTimeout(4_000);
      node.signal("SIGCONT");
    }
    const overloaded = await follower.advice("server-overloaded");
    expect(overloaded.screen).toContain("give it more CPU time");
    await follower.follow(overloaded);
    await restart();
  }),
);

test("a server that has lost all its disks gets them back, and is started again", options, () =>
  withServer(async (follower, node) => {
    const { operator } = follower;
    await startWithDefect(operator, node, "slow stop");
    const mounts = new Map<string, () => Promise<void>>();
    for (const path of node.data) mounts.set(path, await follower.unmount(path));
    const advice = await follower.advice("server-stopped");
    expect(advice.screen).not.toMatch(/replace|by itself|locate/);
    await switchDefect(node, "");
    await expect.poll(() => node.isRunning, patiently).toBe(false);
    const doctor = await operator.cluster.cfs([...advice.head.command.split(" ").slice(1), "--server", node.address]);
    expect(doctor).toMatchObject({ code: 3, stdout: expect.stringContaining(node.address) as string });
    for (const [, place = ""] of advice.screen.matchAll(/mount it at (\S+) again, and start the server/g)) await mounts.get(place)?.();
    await operator.cluster.restart(node);
  }),
);

test("the secret of the authority is put back", { ...options, skip: isSkipped() }, () =>
  withSite(async (site) => {
    await site.growTo(1);
    const [mount, server] = [await site.mount(["root", "admin"]), site.servers[0] as Server];
    const follower = new SiteFollower(site, mount, server);
    await writeFile(join(mount.path, "file"), "kept", { flush: true });
    await mkdir(join(site.base, "second"), { mode: 0o700 });
    await follower.cfs(`admin drive add ${join(site.base, "second")}`);
    const [secret = ""] = globSync(`${server.environment["HOME"]}/.cfs/*/authority.secret`);
    await server.end("SIGTERM");
    await rename(secret, join(site.base, "backup"));
    await server.start(["start", "--data", join(site.base, "second")]);
    const { advice, command } = await follower.advice("no-issuer");
    expect(await follower.cfs(command.replace("cfs ", ""))).toMatch(/1 +up/);
    expect(advice).toContain("put that file back");
    await rename(join(site.base, "backup"), secret);
    await follower.endsHealthy();
    expect(await readFile(join((await site.mount()).path, "file"), "utf8")).toBe("kept");
  }),
);
