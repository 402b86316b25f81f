/**
 * Quotas, retention and caches on three servers that die and stand still. `CFS_CROWD_SEEDS` sets
 * the number of seeds.
 */
/* oxlint-disable vitest/expect-expect -- a broken promise throws */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { shardOf } from "@cfs/namespace";
import type { Account } from "@cfs/namespace";
import { retainUntil } from "@cfs/vfs";
import { expect, test } from "vitest";
import { SafetyViolation } from "../violation.ts";
import { Crowd } from "./crowd.ts";
import type { Mounted } from "./mount-node.ts";
import { standardMountRules } from "./mount-rules.ts";
import type { MountRules } from "./mount-rules.ts";
import { superuser } from "./mount-user.ts";
import { PathShell } from "./path-shell.ts";
import { chownKeepsCharge, creditOutlivesEpoch, trustMountTime } from "./planted-teams.ts";

const seeds = Array.from({ length: Number(process.env["CFS_CROWD_SEEDS"] ?? 1) }, (_, at) => at + 1);
const patient = { timeout: 120_000 };
/** A mount joins writes, and the log of a simulated server takes less than 64 KiB at once. */
const [limitBytes, pieceBytes] = [60_000, 1_200];
const plain = { killSetId: false, fromPageCache: false, appends: true } as const;

async function codeOf(work: () => unknown): Promise<string> {
  try {
    await work();
    return "ok";
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    return reason.code;
  }
}

class Teams extends Crowd {
  static async open(seed: number, bug: Partial<MountRules> = {}): Promise<Teams> {
    const teams = new Teams(seed, true, [3], { ...standardMountRules, ...bug });
    teams.wires.delayMeanUs = 1_000;
    await teams.start();
    await teams.on(0, (shell) => shell.mkdir("top"));
    return teams;
  }

  get engine(): OpenEngine {
    return this.servers.engine ?? expect.unreachable("no server coordinates");
  }

  mount(at: number): Mounted {
    return this.mounted[at] ?? expect.unreachable();
  }

  /** Runs until the work is done and durable. */
  on<Result>(at: number, work: (shell: PathShell) => Promise<Result>): Promise<Result> {
    const { vfs, session } = this.mount(at);
    session.checkLeases();
    return this.finish(work(new PathShell(vfs)).then(async (result) => (await vfs.syncAll(), result)));
  }

  async inodeOf(path: string): Promise<InodeNumber> {
    return (await this.on(0, (shell) => shell.stat(path))).ino;
  }

  pass(seconds: number): Promise<unknown> {
    return this.sim.run(this.sim.nowUs + seconds * 1e6);
  }

  async limit(account: Account, hard: number): Promise<void> {
    const none = { hard: 0, soft: 0, overSinceSec: 0 };
    await this.finish(this.engine.quotas.set(account, "/top", () => ({ ...account, bytes: { ...none, hard }, inodes: none, graceSec: 0 })));
    await this.pass(1);
  }

  /** The directory `top` is full, and no fuller than that. Its sums equal a recount. */
  async mustBeAtLimit(account: Account): Promise<void> {
    for (const at of this.mounted.keys()) await this.on(at, () => Promise.resolve());
    await this.settled();
    await this.finish(this.servers.check());
    const bytes = (await this.finish(this.engine.quotas.report([account])))[0]?.used.bytes ?? 0;
    if (bytes > 1.01 * limitBytes) throw new SafetyViolation("a quota holds", `${bytes} bytes are used`);
    if (bytes + pieceBytes <= limitBytes) throw new SafetyViolation("a quota can be filled", `${bytes} bytes are used`);
  }
}

/** Appends until the quota is full, and meanwhile gives files away and deletes some. */
async function fill(teams: Teams, at: number): Promise<void> {
  const { vfs, session, node } = teams.mount(at);
  const [shell, random] = [new PathShell(vfs), teams.sim.random.fork(`writer ${at}`)];
  await shell.mkdir(`top/${at}`);
  for (let code = "ok"; code === "ok" || !teams.isStopped;) {
    const [path, step] = [`top/${at}/${random.below(3)}`, teams.isStopped ? 0 : random.below(10)];
    session.checkLeases();
    if (step === 8) await codeOf(() => shell.change(path, { uid: random.below(3) }));
    else if (step === 9) await codeOf(() => shell.change(path, { sizeBytes: 0 }));
    else {
      const handle = await shell.open(path);
      code = await codeOf(() => vfs.write(handle, 0, Buffer.alloc(pieceBytes, 1), plain));
      await vfs.release(handle);
      if (code !== "ok" && code !== "QUOTA") throw new SafetyViolation("only a quota stops a write", code);
    }
    if (step >= 8) code = "ok";
    await new Promise<void>((resolve) => node.process.after(random.exponential(150_000), resolve));
  }
}

async function fillThroughFaults(seed: number, bug?: Partial<MountRules>): Promise<void> {
  const teams = await Teams.open(seed, bug);
  const account: Account = { kind: "directory", id: await teams.inodeOf("top") };
  await teams.limit(account, limitBytes);
  await teams.limit({ kind: "user", id: 1 }, 2 ** 40);
  const writers = Promise.all([0, 1, 2].map((at) => fill(teams, at)));
  for (let round = 0; round < 2; round++) await teams.pass(2).then(() => teams.disturb());
  teams.isStopped = true;
  await teams.finish(writers);
  await teams.mustBeAtLimit(account);
}

/** One mount spends its credit unseen, and comes back after the other one has a new coordinator. */
async function spendDuringFailOver(seed: number, bug?: Partial<MountRules>): Promise<void> {
  const teams = await Teams.open(seed, bug);
  const account: Account = { kind: "directory", id: await teams.inodeOf("top") };
  await teams.limit(account, limitBytes);
  const append = async (at: number, handle: number, countMax: number): Promise<void> => {
    const write = (): unknown => teams.mount(at).vfs.write(handle, 0, Buffer.alloc(pieceBytes, 1), plain);
    for (let count = 0; count < countMax && (await codeOf(write)) === "ok";) count++;
  };
  const opened = (at: number): Promise<number> =>
    teams.on(at, async (shell) => {
      const handle = await shell.open(`top/${at}`);
      return append(at, handle, 1).then(() => handle);
    });
  const [fast, slow] = [await opened(1), await opened(0)];
  const old = teams.engine;
  teams.cutOff(teams.mount(0));
  const spent = append(0, slow, 5);
  await teams.pass(0.01);
  const coordinator = teams.servers.list.find(({ service }) => service?.engine === old);
  coordinator?.crash("kill");
  coordinator?.start();
  const filled = append(1, fast, Infinity);
  await teams.untilNone(() => ((teams.servers.engine ?? old) === old ? ["a coordinator"] : []));
  await teams.pass(1.5);
  teams.cutOff(null);
  await teams.finish(Promise.all([spent, filled]));
  await teams.mustBeAtLimit(account);
}

async function lockAgainstWrongClock(seed: number, bug?: Partial<MountRules>): Promise<void> {
  const teams = await Teams.open(seed, bug);
  await teams.on(0, async (shell) => void (await Promise.all(["long", "short"].map((name) => shell.write(`top/${name}`, "kept")))));
  const [long, short, { nowSec }] = [await teams.inodeOf("top/long"), await teams.inodeOf("top/short"), teams.engine.keep.retention];
  await teams.on(0, ({ vfs }) => retainUntil(vfs, long, nowSec + 3600, superuser));
  await teams.finish(teams.engine.keep.retention.file(short, { kind: "date", untilSec: nowSec + 3 }));
  teams.mount(1).node.process.drift.wallOffsetMs = 1e11;
  await teams.on(1, (shell) => shell.write("top/other", "from the future"));
  await teams.disturb();
  await teams.settled();
  await teams.pass(5);
  const codes = await teams.on(1, async (shell) => [
    await codeOf(() => shell.append("top/long", "!")),
    await codeOf(() => shell.change("top/long", { sizeBytes: 0 })),
    await codeOf(() => shell.rename("top/other", "top/long")),
    await codeOf(() => shell.remove("top/long")),
  ]);
  if (codes.some((code) => code !== "NOT_PERMITTED")) throw new SafetyViolation("a lock holds", codes.join());
  await teams.on(2, (shell) => shell.remove("top/short"));
  expect(await teams.on(2, (shell) => shell.tree("top"))).toEqual({ "top/long": "kept", "top/other": "from the future" });
  await teams.finish(teams.servers.check());
}

test.each(seeds)("mounts fill a quota through faults, and the sums stay exact: seed %i", patient, (seed) => fillThroughFaults(seed));
test.each(seeds)("credit of the last epoch counts in the next one: seed %i", patient, (seed) => spendDuringFailOver(seed));
test.each(seeds)("only the clock of a server ends a lock: seed %i", patient, (seed) => lockAgainstWrongClock(seed));

test("these runs notice the planted bugs", patient, async () => {
  // Not each random run shows this one.
  const fillSeveral = async (): Promise<void> => {
    for (let seed = 1; seed <= 5; seed++) await fillThroughFaults(seed, chownKeepsCharge());
  };
  // It strikes where a replica runs a chown alone, which may be only on a follower.
  await expect(fillSeveral()).rejects.toThrow(/sound state|equal copies: .* has "q/);
  await expect(spendDuringFailOver(1, creditOutlivesEpoch())).rejects.toThrow(/a quota holds/);
  await expect(lockAgainstWrongClock(1, trustMountTime())).rejects.toThrow(/a lock holds/);
});

test.each(seeds)("the files of a cache expire on all servers, but not an open one: seed %i", patient, async (seed) => {
  const teams = await Teams.open(seed);
  const [root, names] = [await teams.inodeOf("top"), ["a", "b", "c", "a/d", "b/e", "c/f"]];
  await teams.finish(teams.engine.keep.directories.setCache({ root, path: "/top", ttlSec: 10, sizeBytes: 0 }));
  const { team, count } = teams.engine.shards;
  const nodes = new Set<number>();
  for (const [at, name] of names.entries()) {
    await teams.on(at % 3, (shell) => shell.mkdir(`top/${name}`).then(() => shell.write(`top/${name}/file`, name)));
    nodes.add(team.ownerOf(shardOf(await teams.inodeOf(`top/${name}/file`), count)));
    // Then the name and the file lie in different shards.
    if (at % 2 === 1) await teams.on(0, (shell) => shell.rename(`top/${name}/file`, `top/moved-${at}`));
  }
  const handle = await teams.on(1, (shell) => shell.open("top/moved-1"));
  const files = async (): Promise<string[]> => Object.values(await teams.on(2, (shell) => shell.tree("top"))).filter(Boolean);
  expect([nodes.size, (await files()).length]).toEqual([3, 6]);
  await teams.disturb();
  await teams.settled();
  await teams.pass(15);
  expect(await files()).toEqual(["b"]);
  await teams.on(1, async ({ vfs }) => vfs.release(handle));
  await teams.pass(5);
  expect(await files()).toEqual([]);
  await teams.finish(teams.servers.check());
});
