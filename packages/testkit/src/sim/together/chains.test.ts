/** Commands that cross shards: what they wait for, and what is left of them after a crash. */
import { Chains, Transactions } from "@cfs/replication";
import { expect, test, vi } from "vitest";
import { DarkSite } from "../dark/dark-site.ts";
import { Simulation } from "../engine/simulation.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { PathShell } from "../mount/path-shell.ts";
import { TenantSite } from "../mount/tenant-site.ts";
import { acrossShards } from "./kinds-of-work.ts";
import { WaitBed } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const textOf = (at: number): string => `${at}`.padEnd(5_000, "x");
const seeds = Array.from({ length: process.env["CFS_LONG"] === "1" ? 40 : 2 }, (_, at) => at + 1);

async function repeat(count: number, work: (at: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < count; at++) await work(at);
}

test.each([4, 16])("%i mounts rename and link across shards, and seldom wait for a commit", async (mountCount) => {
  const { publish, link } = await acrossShards(await WaitBed.open({ mountCount, hasSendWindow: true }), 250, mountCount);
  expect(Math.max(publish.commits, link.commits)).toBeLessThanOrEqual(0.05);
});

test("so does a program that takes no time, and keeps all queues full", async () => {
  const bed = await WaitBed.open({ mountCount: 1, serverCount: 6, hasSendWindow: true });
  const [kernel, shell] = [bed.kernel(0), new PathShell(bed.kernel(0).mounted.vfs)];
  for (const name of ["drafts", "links", "logs", ..."01234567".split("")])
    await bed.run(() => shell.mkdir(name).then(() => kernel.syncAll()));
  const kinds: Record<string, (at: number) => Promise<unknown>> = {
    "one temporary name": (at) => shell.write("drafts/new", textOf(at)).then(() => shell.rename("drafts/new", `${at % 8}/${at}`)),
    "over old files": (at) => shell.write("drafts/new", "new").then(() => shell.rename("drafts/new", `${at % 8}/${at}`)),
    "link and unlink, as git": async (at) => {
      await shell.write("drafts/new", "object");
      await shell.change("drafts/new", { mode: 0o444 });
      await shell.link("drafts/new", `${at % 8}/object${at}`);
      await shell.remove("drafts/new");
    },
    "from many directories, beside a log": (at) => shell.rename(`${at % 8}/${at}`, `links/${at}`).then(() => shell.append("logs/log", ".")),
    "deletes in many directories": (at) => shell.remove(`${at % 8}/object${at}`),
  };
  for (const [kind, call] of Object.entries(kinds)) {
    const waits = await bed.measure((counted) => counted(kernel, () => repeat(1_200, call).then(() => kernel.syncAll()), 1_200));
    expect(waits.commits, kind).toBeLessThanOrEqual(0.05);
  }
  await bed.run(() => bed.cluster.servers.check());
});

test("a shard does not ask about the transactions of a chain that is under way", async () => {
  const bed = await WaitBed.open({ mountCount: 1, hasSendWindow: true });
  const [kernel, shell] = [bed.kernel(0), new PathShell(bed.kernel(0).mounted.vfs)];
  for (const name of "t0123") await bed.run(() => shell.mkdir(name).then(() => kernel.syncAll()));
  bed.cluster.wires.delayUs = () => 20_000;
  using fateOf = vi.spyOn(Transactions.prototype, "fateOf");
  const publish = (at: number) => shell.write("t/new", "x").then(() => shell.rename("t/new", `${at % 4}/${at}`));
  await bed.run(() => repeat(12, (round) => repeat(20, (at) => publish(20 * round + at)).then(() => kernel.syncAll())));
  expect(fateOf).not.toHaveBeenCalled();
});

test("chains stay long where each takes more than a second", async () => {
  const bed = await WaitBed.open({ mountCount: 1, hasSendWindow: true });
  const [kernel, shell] = [bed.kernel(0), new PathShell(bed.kernel(0).mounted.vfs)];
  for (const name of "t01234567") await bed.run(() => shell.mkdir(name).then(() => shell.write(`${name}/first`, "")));
  await bed.run(() => kernel.syncAll());
  bed.cluster.wires.delayUs = () => 120_000;
  using begin = vi.spyOn(Chains.prototype, "begin");
  const publish = (at: number) => shell.write("t/new", "x".repeat(20_000)).then(() => shell.rename("t/new", `${at % 8}/${at}`));
  await bed.run(() => repeat(300, publish).then(() => kernel.syncAll()));
  expect(Math.max(...begin.mock.calls.map(([, steps]) => steps.length))).toBeGreaterThan(64);
  expect(begin.mock.calls.length).toBeLessThan(10);
});

test.each([4, 16])("%i mounts that publish into the same directories seldom wait for a commit", async (mountCount) => {
  const bed = await WaitBed.open({ mountCount, hasSendWindow: true });
  const folders = ["0", "1", "2", ...bed.kernels.map((_, rank) => `drafts${rank}`)];
  for (const name of folders)
    await bed.run(() =>
      bed
        .kernel(0)
        .mkdir(name)
        .then(() => bed.kernel(0).syncAll()),
    );
  let count = 0;
  const publish = async (rank: number): Promise<void> => {
    await bed.kernel(rank).writeFile(`drafts${rank}/new`, Buffer.from("text"));
    await bed.kernel(rank).rename(`drafts${rank}/new`, `${++count % 3}/${count}`);
  };
  const round = (each: number) =>
    bed.measure((counted) =>
      Promise.all(
        bed.kernels.map(async (kernel, rank) => {
          await repeat(each, () => counted(kernel, () => publish(rank)));
          await counted(kernel, () => kernel.syncAll(), 0);
        }),
      ),
    );
  await round(30);
  const { commits } = await round(200);
  expect(commits).toBeLessThanOrEqual(0.05);
  const names = await bed.run(() => bed.kernel(1).list("0"));
  expect(names.filter((name) => !name.startsWith("."))).toHaveLength(Math.floor(count / 3));
  await bed.run(() => bed.cluster.servers.check());
});

test("the renames of a tenant form chains too", async () => {
  const site = await TenantSite.open(1, {}, false);
  const tenant = site.areas[0]!.mounts[0]!;
  await site.on(tenant, (shell) => repeat(4, (at) => shell.mkdir(`to${at}`)));
  using begin = vi.spyOn(Chains.prototype, "begin");
  await site.on(tenant, (shell) => repeat(200, (at) => shell.write("new", "text").then(() => shell.rename("new", `to${at % 4}/${at}`))));
  const lengths = begin.mock.calls.map(([, steps]) => steps.length);
  expect(lengths.length).toBeLessThan(8);
  expect(Math.max(...lengths)).toBeGreaterThan(40);
  await site.finish(site.servers.check());
});

async function openSite(seed: number): Promise<{ site: DarkSite; folders: string[] }> {
  const site = new DarkSite(new Simulation({ seed }), standardMountRules, 3);
  await site.start();
  const folders = "abcdefg".split("");
  await site.on(site.mounts[0], "directories", (shell) => repeat(folders.length, (at) => shell.mkdir(folders[at]!)));
  return { site, folders };
}

/** Runs `fault` when the replicas have applied so many steps of transactions. */
function after(site: DarkSite, stepCount: number, fault: () => void): void {
  let left = stepCount;
  site.onApplied = (_shard, { type }) => {
    if (/^(prepare|decide|finish)$/.test(type) && --left === 0) site.sim.queue.schedule(0, fault);
  };
}

const filesOf = (tree: Record<string, string>): Record<string, string> =>
  Object.fromEntries(Object.entries(tree).filter(([path]) => !path.endsWith("/")));

test.each(seeds)("random commands that build on each other outlast the loss of servers: seed %i", async (seed) => {
  const { site, folders } = await openSite(seed);
  const random = site.sim.random.fork("calls");
  const files = new Map<string, { text: string }>();
  const call = async (shell: PathShell, at: number): Promise<void> => {
    const [from, to] = [random.pick([...files.keys(), "a/new"]), `${random.pick(folders)}/${random.below(4)}`];
    const [file, kind] = [files.get(from), random.below(6)];
    if (file === undefined || kind === 0) {
      const draft = random.chance(0.8) ? "a/draft" : "b/draft";
      files.set(to, { text: textOf(at) });
      await shell.write(draft, textOf(at)).then(() => shell.rename(draft, to));
    } else if (kind === 1) await shell.append(from, "+").then(() => (file.text += "+"));
    else if (kind === 2) await shell.remove(from).then(() => files.delete(from));
    else if (kind === 3 && !files.has(to)) await shell.link(from, to).then(() => files.set(to, file));
    else if (files.get(to) !== file) await shell.rename(from, to).then(() => files.set(to, file).delete(from));
  };
  for (const server of site.servers.list) {
    after(site, random.between(1, 60), () => server.crash("power"));
    await site.on(site.mounts[0], "the calls", (shell) => repeat(120, (at) => call(shell, at)));
    expect(server.process.isUp).toBe(false);
    server.start();
    await site.settled();
  }
  const tree = await site.on(site.mounts[1], "a read", (shell) => shell.tree());
  expect(filesOf(tree)).toEqual(Object.fromEntries([...files].map(([path, { text }]) => [path, text])));
  await site.finish("the check", site.servers.check());
});

test.each(seeds)("after a power cut of all machines, the first files are published, and whole: seed %i", async (seed) => {
  const { site, folders } = await openSite(seed);
  const pathOf = (at: number): string => `${folders[1 + (at % 6)]}/${at}`;
  after(site, site.sim.random.between(20, 80), () => {
    site.mounts[0].node.process.pause();
    for (const server of site.servers.list) server.crash("power");
  });
  const publish = (shell: PathShell, at: number) => shell.write("a/new", textOf(at)).then(() => shell.rename("a/new", pathOf(at)));
  site.begin(site.mounts[0], (shell) => repeat(300, (at) => publish(shell, at))).catch((reason: unknown) => site.sim.fail(reason));
  await site.until("the power fails", () => !site.server(1).process.isUp);
  for (const server of site.servers.list) server.start();
  const { "a/new": _draft, ...published } = filesOf(await site.on(site.mounts[1], "a read", (shell) => shell.tree()));
  const { length } = Object.keys(published);
  expect(length > 0 && length < 300).toBe(true);
  expect(published).toEqual(Object.fromEntries(Array.from({ length }, (_, at) => [pathOf(at), textOf(at)])));
  await site.finish("the check", site.servers.check());
});

test("renames wait for the earlier writes on a slow server", async () => {
  const { site } = await openSite(1);
  const [[mount], { owners, self }] = [site.mounts, site.engine.shards.team];
  const slow = site.server(owners.find((owner) => owner !== self)!).process;
  const [here, there] = [...owners.keys()].filter((shard) => owners[shard] !== slow.id);
  const [from, to, far] = [await site.directoryIn(here!), await site.directoryIn(there!), await site.directoryIn(owners.indexOf(slow.id))];
  const tree = await site.directoryIn(here!);
  await site.on(mount, "two files", async (shell) => {
    for (const path of [`${far}/file`, `${from}/other`]) await shell.write(path, "old");
    await shell.rename(`${far}/file`, `${tree}/file`);
  });
  await site.pass(5);
  const decided = new Set<string>();
  site.onApplied = (_shard, command) => void (command.type === "decide" && decided.add(JSON.stringify(command.crossing.id)));
  slow.pause();
  const work = site.begin(mount, async (shell) => {
    await shell.write(`${tree}/file`, "new");
    await shell.rename(`${from}/other`, `${to}/other`);
    await shell.rename(tree, `${to}/tree`);
  });
  await site.pass(0.5);
  expect(decided.size).toBe(0);
  slow.resume();
  await site.on(mount, "the rest", () => work);
  expect(decided.size).toBe(2);
});
