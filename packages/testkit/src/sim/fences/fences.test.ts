/** The invariants of docs/adr/0086-fences-by-shard.md, each with a planted bug that breaks it. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { segmentWorkOf } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import { shardOf } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { LocalDrive } from "@cfs/storage";
import { expect, test, vi } from "vitest";

import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { superuser } from "../mount/mount-user.ts";
import { checkFile, makeDirectories, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

const shardCount = 3;
const nothing = (): void => undefined;
const planted = {
  sweepAtOnce: (_engine, { unnamed }) => void (unnamed.settle = async () => undefined),
  nameAfterSweep: (_engine, { unnamed }) => void (unnamed.vet = nothing),
  reportUnconfirmed: (_engine, { sweeper }) => void (sweeper.places.confirm = async () => undefined),
  admitAnyLeader: ({ segments, shards }) => void ((segments.drive(shards.team.self - 1) as LocalDrive).containers.fences.admit = nothing),
} satisfies Record<string, MountRules["engine"]>;

/** Three servers with one shard each. */
async function start(bug?: keyof typeof planted) {
  const sim = new Simulation({ seed: 1 });
  const sizes = { logFileBytes: 4 << 20, logChunkBytes: 2 << 20, sessionKeepMs: undefined, defragments: false };
  const plan = { ...drawMountPlan(sim.random.fork("plan")), ...sizes, serverCount: 3, placement: { shardCount, isScattered: true } };
  const cluster = new SimCluster({ sim, plan, rules: { ...standardMountRules, engine: bug ? planted[bug] : nothing } });
  const { servers } = cluster;
  const finish = <Result>(work: Promise<Result>): Promise<Result> => cluster.finish("the work waits", work);
  const until = (isDone: () => unknown): Promise<void> => cluster.until(() => (isDone() ? null : String(isDone)));
  await cluster.start();
  const mount = await finish(cluster.mount());
  const directories = await finish(makeDirectories(mount, 8));
  const home = (await finish(Promise.resolve(mount.vfs.lookup(rootInode, "home" as Name, superuser)))).attributes.ino;
  const engineOf = (node: number): OpenEngine => servers.list[node - 1].service?.engine ?? expect.unreachable();
  const directoryOf = (node: number): InodeNumber =>
    [...directories, home].find((ino) => engineOf(node).shards.team.isOwn(shardOf(ino, shardCount))) ?? expect.unreachable();
  const fileOn = (node: number, name = "file") => ({ directory: directoryOf(node), name: name as Name, sizeBytes: 512 << 10 });
  const nextRoster = (cause = (): void => engineOf(1).shards.team.end()): Promise<void> => {
    const { epoch } = engineOf(1).shards.team;
    cause();
    return until(() => (servers.engine?.shards.team.epoch ?? 0) > epoch);
  };
  const orphanOf = async (node: number): Promise<Segment> => {
    const piece = { ino: directoryOf(node), offsetBytes: 0, lengthBytes: 5_000, views: [Buffer.alloc(5_000, 1)] };
    return { ...(await finish(segmentWorkOf(engineOf(node)).writer.write([piece]))).segment, generation: 1 } as Segment;
  };
  const storedCount = async (segment: Segment): Promise<number> => {
    const checks = await finish(Promise.allSettled(segment.places.map((_, at) => engineOf(1).segments.checkFragment(segment, at))));
    return checks.filter(({ status }) => status === "fulfilled").length;
  };
  return { sim, wires: cluster.wires, servers, mount, finish, until, engineOf, fileOn, nextRoster, orphanOf, storedCount };
}

/** A segment gets its command long after the next roster. Returns how often it was stored. */
async function nameLate(delayUs: number, bug?: keyof typeof planted): Promise<number> {
  const { servers, mount, finish, until, engineOf, fileOn, nextRoster } = await start(bug);
  const [file, { writer }, { counts }] = [fileOn(2), segmentWorkOf(engineOf(2)), engineOf(2).segments];
  const write = writer.write.bind(writer);
  writer.write = async (pieces) => {
    writer.write = write;
    const stored = await write(pieces);
    await new Promise<void>((resolve) => servers.list[1].process.after(delayUs, resolve));
    return stored;
  };
  const saving = saveFile(mount, file);
  await until(() => counts.fragmentsWritten > 0);
  await nextRoster();
  await finish(saving);
  await finish(servers.check());
  await finish(checkFile(mount, file));
  return counts.fragmentsWritten / 3;
}

test("a sweep waits for a segment whose command is still to come", async () => {
  expect(await nameLate(3e6)).toBe(1);
  await expect(nameLate(3e6, "sweepAtOnce")).rejects.toThrow("live data stays");
});

test("a segment that a sweep has given up gets no record, and the mount writes again", async () => {
  expect(await nameLate(13e6)).toBe(2);
  await expect(nameLate(13e6, "nameAfterSweep")).rejects.toThrow("live data stays");
});

test.each([undefined, "reportUnconfirmed"] as const)("a leader without a majority reports no ranges (bug: %s)", async (bug) => {
  const { servers, finish, engineOf } = await start(bug);
  for (const server of servers.list.slice(1)) server.process.pause();
  const answers = ["usedRanges", "settleForSweep"].map((call) => engineOf(1).shards.team.answer(call, []));
  for (const { status } of await finish(Promise.allSettled(answers))) expect(status).toBe(bug ? "fulfilled" : "rejected");
});

test.each([undefined, "admitAnyLeader"] as const)("an old leader neither stores nor frees (bug: %s)", async (bug) => {
  const { servers, mount, finish, engineOf, fileOn, nextRoster, storedCount } = await start(bug);
  await finish(saveFile(mount, fileOn(3)));
  const [segment] = await finish(Array.fromAsync(engineOf(3).shards.segments()));
  const old = engineOf(3).segments.termOf(segment.id);
  await nextRoster(() => servers.list[2].crash("kill"));
  // Another node delivers its requests late.
  const { segments } = engineOf(1);
  segments.termOf = () => old;
  const storing = segments.write(segment.id + 1, { k: 1, m: 1 }, 4096, new Uint8Array(4 * 4096));
  const [stored] = await finish(Promise.allSettled([storing, segments.freeAll(segment)]));
  expect(stored).toMatchObject(bug ? { status: "fulfilled" } : { reason: { code: "UNREACHABLE" } });
  expect(await storedCount(segment)).toBe(bug ? 0 : 2);
});

test("a frozen node is soon left out, the other links stay, and its orphans go", async () => {
  const { sim, wires, servers, finish, until, engineOf, orphanOf, storedCount } = await start();
  const [orphan, connect, frozenUs] = [await orphanOf(3), vi.spyOn(wires, "connect"), sim.nowUs];
  servers.list[2].process.pause();
  await finish(engineOf(2).capacity.refresh());
  expect(sim.nowUs - frozenUs).toBeLessThan(2.6e6);
  await sim.run(sim.nowUs + 2e6);
  expect(connect.mock.calls.filter(([, node, service]) => service === "Drives" && node !== 3)).toEqual([]);
  expect(await storedCount(orphan)).toBe(0);
  servers.list[2].process.resume();
  await until(() => servers.list[2].fragmentBytes <= 8192);
});
