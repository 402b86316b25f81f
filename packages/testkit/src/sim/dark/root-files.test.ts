/** Files of the root directory: where they lie, what they cost, and what they survive. */
import { inodeNumber, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { rootFilesSlot, shardOf } from "@cfs/namespace";
import { VfsTree } from "@cfs/nfs";
import { expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { plainFile } from "../mount/crowd-program.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { checkFile, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { countMessages, totalOf } from "../scale/message-counts.ts";
import { DarkSite } from "./dark-site.ts";

vi.setConfig({ testTimeout: 180_000 });

const shardCount = 8;
const block = "x".repeat(8192);
const exclusive = 0o202;

async function start(serverCount: number) {
  const sim = new Simulation({ seed: 1 });
  const sizes = { logFileBytes: 8 << 20, logChunkBytes: 2 << 20, compactBytes: 8 << 20, sessionKeepMs: undefined, defragments: false };
  const plan = { ...drawMountPlan(sim.random.fork("plan")), ...sizes, serverCount, placement: { shardCount, isScattered: false } };
  /** One item for each node that has run a command. */
  const runs: { readonly place: string; readonly type: string }[] = [];
  const cluster = new SimCluster({
    sim,
    plan,
    // The simulator lets some followers run all commands, which real ones do not.
    rules: {
      ...standardMountRules,
      machine: (machine) => queueMicrotask(() => cluster.servers.list.forEach((one) => machine.users.delete(one))),
    },
    onApplied: (_shard, { command }, _outcome, place) => void runs.push({ place, type: command.type }),
  });
  const finish = <Result>(work: Promise<Result>): Promise<Result> => cluster.finish("the work waits", work);
  const pass = (seconds: number) => sim.run(sim.nowUs + seconds * 1e6);
  cluster.wires.delayMeanUs = 100;
  await cluster.start();
  await pass(5);
  const mount = await finish(cluster.mount());
  const shell = new PathShell(mount.vfs);
  const synced = (work: Promise<unknown>) => work.then(() => mount.vfs.syncAll());
  const shardAt = async (path: string) => shardOf((await finish(shell.stat(path))).ino, shardCount);
  /** The mean of synced steps, without background work. */
  const costOf = async (count: number, step: (at: number) => Promise<unknown>) => {
    await pass(10);
    runs.length = 0;
    const counts = await finish(
      countMessages(cluster, async () => {
        for (let at = 0; at < count; at++) await synced(step(at));
      }),
    );
    await pass(4);
    const own = runs.filter(({ type }) => /^(write|makeNode|prepare|decide|finish|forget)$/.test(type));
    const messages = new Map([...counts].filter(([kind]) => /^(Raft|Session command|Session progress|Shards run)/.test(kind)));
    return { commands: new Set(own.map(({ place }) => place)).size / count, runs: own.length / count, messages: totalOf(messages) / count };
  };
  const costsIn = async (prefix: string) => {
    await finish(synced(shell.write(`${prefix}log`, block)));
    return {
      create: await costOf(20, (at) => shell.open(`${prefix}${at}`)),
      write: await costOf(100, () => shell.append(`${prefix}log`, block)),
    };
  };
  return { cluster, mount, shell, finish, pass, synced, shardAt, costOf, costsIn };
}

test("on six servers, a synced write in the root costs what it costs in a subdirectory", async () => {
  const { mount, shell, finish, shardAt, costsIn } = await start(6);
  for (const name of ["other", "sub"]) await finish(shell.mkdir(name));
  expect(await shardAt("sub")).not.toBe(0);
  const sub = await costsIn("sub/");
  const root = await costsIn("");
  vi.spyOn(mount.session, "placesRootFiles", "get").mockReturnValue(false);
  const first = await costsIn("first-");
  expect([await shardAt("log"), await shardAt("first-log")]).toEqual([1, 0]);
  expect(sub).toMatchObject({ create: { commands: 1, runs: 1 }, write: { commands: 1, runs: 1 } });
  expect(root).toMatchObject({ create: { commands: 4, runs: 14 }, write: { commands: 1, runs: 1 } });
  expect(first).toMatchObject({ create: { commands: 1, runs: 6 }, write: { commands: 1, runs: 6 } });
  expect(sub.write.messages / root.write.messages).toBeGreaterThan(0.95);
  // Only two followers hear of each create at once.
  expect(first.create.messages).toBeLessThan(10);
});

test("NFS clones between old and new files of the root, and keeps their holes", async () => {
  const { mount, shell, finish, shardAt } = await start(3);
  const placing = vi.spyOn(mount.session, "placesRootFiles", "get").mockReturnValue(false);
  for (const name of ["old", "back"]) await finish(shell.write(name, block));
  placing.mockRestore();
  await finish(shell.write("new", "y".repeat(40_000)));
  expect([await shardAt("old"), await shardAt("back"), await shardAt("new")]).toEqual([0, 0, 1]);
  const tree = new VfsTree(mount.vfs, { clones: mount.session.placement });
  const find = async (name: string) => (await tree.lookup(tree.root, name as Name, superuser)).id;
  const textOf = async (name: string, at: number, lengthBytes: number) =>
    Buffer.concat((await tree.read(await find(name), at, lengthBytes)).parts).toString();
  const sizeBytes = 2 ** 40;
  const farAt = 2 ** 39;
  const cloneTwice = async () => {
    await tree.write(await find("old"), farAt, Buffer.alloc(1 << 20, "z"), superuser);
    await shell.append("old", "end");
    await shell.change("old", { sizeBytes });
    await tree.clone({ id: await find("old"), offsetBytes: 0, lengthBytes: sizeBytes }, await find("new"), 0, superuser);
    await tree.clone({ id: await find("new"), offsetBytes: farAt - 4096, lengthBytes: 8192 }, await find("back"), 4096, superuser);
    await mount.vfs.syncAll();
  };
  await finish(cloneTwice());
  expect(await finish(textOf("new", 0, 50_000))).toBe(block.padEnd(50_000, "\0"));
  expect(await finish(textOf("new", farAt + (1 << 20) - 1, 5))).toBe("zend\0");
  expect(await finish(textOf("back", 0, 50_000))).toBe(["x", "\0", "z"].map((one) => one.repeat(4096)).join(""));
  const cloned = await finish(shell.stat("new"));
  expect(cloned.sizeBytes).toBe(sizeBytes);
  expect(cloned.allocatedBytes).toBeLessThan(2 << 20);
});

test("a single server makes them without a transaction", async () => {
  const { shardAt, costsIn } = await start(1);
  expect(await costsIn("")).toMatchObject({ create: { commands: 1 }, write: { commands: 1 } });
  expect(await shardAt("log")).toBe(0);
});

test("only the first files of a burst cost a transaction", async () => {
  const { shell, finish, pass, shardAt, costOf } = await start(3);
  const { commands } = await costOf(1, async () => {
    for (let at = 0; at < 200; at++) await shell.open(`${at}`);
  });
  // The 32 decisions share one prepare, one finish and one forget.
  expect(commands).toBe(32 + 3 + 168);
  await pass(1);
  await finish(shell.open("later"));
  expect([await shardAt("31"), await shardAt("32"), await shardAt("later")]).toEqual([1, 0, 1]);
});

test("two mounts race for a name, share data, and keep an unlinked file", async () => {
  const { cluster, mount, shell, finish, synced, shardAt } = await start(3);
  const second = await finish(cluster.mount());
  const other = new PathShell(second.vfs);
  const race = await finish(Promise.allSettled([shell.open("f", exclusive), other.open("f", exclusive)]));
  expect(race.filter(({ status }) => status === "rejected")).toMatchObject([{ reason: { code: "EXISTS" } }]);
  await finish(shell.write("f", block));
  const handle = await finish(shell.open("f"));
  await finish(other.copy("f", "copy"));
  await finish(other.link("copy", "link"));
  await finish(other.append("link", "!"));
  await finish(other.rename("copy", "f").then(() => second.vfs.syncAll()));
  const read = await finish(Promise.resolve(mount.vfs.read(handle, 0, 1 << 20)));
  expect(Buffer.concat(read.parts).toString()).toBe(block);
  read.release();
  expect(await finish(shell.tree())).toEqual({ f: `${block}!`, link: `${block}!` });
  expect(await shardAt("f")).toBe(1);
  expect(await finish(cluster.servers.engine!.paths.ofSlot(rootFilesSlot, { entries: 1_000 }))).toMatchObject({ path: "/" });
  await finish(synced(Promise.resolve(mount.vfs.makeNode(rootInode, "clone" as Name, { ...plainFile, beside: rootInode }, superuser))));
  expect(await shardAt("clone")).toBe(0);
  await finish(cluster.servers.check());
});

test("a large write that overtakes the transaction of its create gets the code of the root", async () => {
  const { cluster, mount, finish, shardAt } = await start(3);
  const { storage, trees } = cluster.servers.engine!;
  await finish(storage.set(rootInode, "/", { redundancy: { k: 1, m: 2 } }).then(() => trees.whenCounted(rootInode)));
  const saved = { directory: rootInode, name: "large" as Name, sizeBytes: 512 << 10 };
  await finish(saveFile(mount, saved).then(() => checkFile(mount, saved)));
  expect(await shardAt("large")).toBe(1);
  const engines = cluster.servers.list.map(({ service }) => service!.engine);
  const segments = await finish(Promise.all(engines.map(({ shards }) => Array.fromAsync(shards.segments()))));
  expect(segments.flat().map(({ m }) => m)).toEqual([2]);
  // As if one server had both shards, and so had seen the create.
  const { goals } = engines.find(({ shards }) => shards.team.owners[1] === shards.team.self)!;
  const ino = inodeNumber(1e6, rootFilesSlot);
  goals.expectFile(ino, rootInode);
  expect(goals.fresh([{ ino }]).m).toBe(2);
});

test("they outlast the loss of their server at each step of the create", async () => {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 5);
  await site.start();
  for (const step of ["prepare", "decide", "finish"]) {
    const server = site.server(site.engine.shards.team.owners[1]!);
    site.onApplied = (_shard, { type }) => {
      if (type !== step) return;
      site.onApplied = () => undefined;
      site.sim.queue.schedule(0, () => server.crash("power"));
    };
    await site.on(site.mounts[0], "a create", (shell) => shell.write(step, block));
    expect(server.process.isUp).toBe(false);
    expect(await site.on(site.mounts[1], "a read", (shell) => shell.tree(step))).toEqual({ [step]: block });
    server.start();
    await site.settled();
  }
  await site.finish("the check", site.servers.check());
});

test("in a large cluster they need only the voters of the first shard", async () => {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 10);
  await site.start();
  await site.on(site.mounts[0], "a create", (shell) => shell.write("old", "text"));
  const voters = site.votersOf(0);
  expect(new Set(site.votersOf(1))).toEqual(new Set(voters));
  for (const server of site.servers.list) if (!voters.includes(server.process.id)) server.crash("power");
  await site.until("some shards are dark", () => !site.mounts[1].session.dark.isEmpty);
  const tree = await site.on(site.mounts[1], "work in the root", (shell) => shell.write("new", "text").then(() => shell.tree()));
  expect(tree).toEqual({ old: "text", new: "text" });
});

test("a suspended mount makes its new file later, and replaces another one with it", async () => {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 3);
  await site.start();
  const [late, other] = site.mounts;
  await site.on(late, "a create", (shell) => shell.write("file", "old").then(() => shell.tree()));
  site.wires.partition((...ends) => ends.includes(late.node.process.id));
  const saving = site.begin(late, (shell) => shell.write("draft", block).then(() => shell.rename("draft", "file")));
  await site.finish("the changes are made", saving, 1);
  await site.on(other, "a create", (shell) => shell.write("other", "text"));
  site.wires.partition(() => false);
  const { ino } = await site.on(late, "it is back", (shell) => shell.stat("file"));
  expect([shardOf(ino, shardCount), late.suspensionCount]).toEqual([1, 1]);
  expect(await site.on(other, "a read", (shell) => shell.tree())).toEqual({ file: block, other: "text" });
  await site.finish("the check", site.servers.check());
});
