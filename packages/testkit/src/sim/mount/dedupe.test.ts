/**
 * Deduplication on three servers that die and stand still. `CFS_CROWD_SEEDS` sets the number of
 * seeds.
 */
/* oxlint-disable vitest/expect-expect -- a broken promise throws */
import type { InodeNumber, Name } from "@cfs/core";
import { segmentWorkOf } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import { shardOf } from "@cfs/namespace";
import { expect, test } from "vitest";
import { SafetyViolation } from "../violation.ts";
import { Crowd } from "./crowd.ts";
import { standardMountRules } from "./mount-rules.ts";
import type { MountRules } from "./mount-rules.ts";
import { PathShell } from "./path-shell.ts";
import { forgetBackReferences, freePastTheEnd, reviveDeadChunk, trustMountHash } from "./planted-dedupe.ts";

const seeds = Array.from({ length: Number(process.env["CFS_CROWD_SEEDS"] ?? 1) }, (_, at) => at + 1);
const blockOf = (number: number): string => "".padEnd(6_000, `block ${number},`);

class Backups extends Crowd {
  /** What each file must hold. */
  readonly files = new Map<string, string>();
  top = 0 as InodeNumber;

  /** The directory `top/0` is older than the setting, and lies in another shard. */
  static async open(seed: number, bug: Partial<MountRules> = {}): Promise<Backups> {
    const engine: MountRules["engine"] = (opened, work) => {
      work.deduper.quietMs = 0;
      bug.engine?.(opened, work);
    };
    const site = new Backups(seed, true, [3], { ...standardMountRules, ...bug, engine });
    site.wires.delayMeanUs = 1_000;
    await site.start();
    for (const path of ["top", "top/0"]) await site.finish(site.shell(0).mkdir(path));
    site.top = (await site.finish(site.shell(0).stat("top"))).ino;
    await site.finish(site.shell(0).vfs.syncAll());
    await site.finish(site.engine.reduction.set(site.top, "/top", { dedupe: true }));
    await site.finish(site.engine.trees.whenCounted(site.top));
    await site.pass(1);
    return site;
  }

  get engine(): OpenEngine {
    return this.servers.engine ?? expect.unreachable("no server coordinates");
  }

  /** The engine that leads the shard of the directory. */
  get leader(): OpenEngine {
    const { team, count } = this.engine.shards;
    return this.servers.list[team.ownerOf(shardOf(this.top, count)) - 1]?.service?.engine ?? expect.unreachable();
  }

  shell(at: number): PathShell {
    const { vfs, session } = this.mounted[at] ?? expect.unreachable();
    session.checkLeases();
    return new PathShell(vfs);
  }

  pass(seconds: number): Promise<unknown> {
    return this.sim.run(this.sim.nowUs + seconds * 1e6);
  }

  async write(at: number, path: string, text: string): Promise<void> {
    this.files.set(path, text);
    await this.shell(at).write(path, text);
    await this.shell(at).vfs.syncAll();
  }

  deduplicated(): Promise<void> {
    return this.untilNone(() => this.servers.shards.flatMap(({ state }) => (state.dedupe.head.waitingFiles > 0 ? ["a queued file"] : [])));
  }

  /** Reads at the server, because a mount may still have what it wrote. */
  async mustHold(files: ReadonlyMap<string, string>, cut?: number): Promise<void> {
    await this.finish(this.servers.check());
    for (const [path, text] of files) {
      const { ino } = await this.finish(this.shell(2).stat(path));
      const range = await this.finish(this.leader.reads.read(ino, 0, 1 << 20, cut));
      if (Buffer.concat(range.parts).toString() !== text) throw new SafetyViolation("a file keeps its bytes", path);
      range.release();
    }
  }

  async liveChunkCount(): Promise<number> {
    const segments = await this.finish(Array.fromAsync(this.engine.allShards.segments()));
    return segments.flatMap(({ chunks }) => chunks.filter(({ refs }) => refs > 0)).length;
  }
}

/** Few distinct blocks come and go, so chunks often die just when others want them. */
async function churn(site: Backups, at: number): Promise<void> {
  const [random, { node }] = [site.sim.random.fork(`writer ${at}`), site.mounted[at] ?? expect.unreachable()];
  if (at > 0) await site.shell(at).mkdir(`top/${at}`);
  while (!site.isStopped) {
    for (let left = 3; left > 0; left--)
      await site.write(at, `top/${at}/${random.below(3)}`, random.chance(0.2) ? "" : blockOf(random.below(4)));
    await new Promise<void>((resolve) => node.process.after(random.exponential(3e6), resolve));
  }
}

test.each(seeds)("each block is stored once through faults, and nothing is left in the end: seed %i", async (seed) => {
  const site = await Backups.open(seed);
  const name = "early" as Name;
  for (const path of ["top/0/0", "top/0/1"]) await site.finish(site.write(0, path, blockOf(0)));
  const early = new Map(site.files);
  const made = await site.finish(
    site.engine.snapshots.create({ name, isScheduled: false }, async () => ({ root: site.top, path: "/top" })),
  );
  await site.deduplicated();
  const writers = Promise.all([0, 1, 2].map((at) => churn(site, at)));
  for (let round = 0; round < 3; round++) await site.pass(6).then(() => site.disturb());
  site.isStopped = true;
  await site.finish(writers);
  await site.settled();
  await site.deduplicated();
  await site.mustHold(site.files);
  await site.mustHold(early, made.snapshot.cut);
  expect(await site.liveChunkCount()).toBe(new Set([...site.files.values(), ...early.values()].filter(Boolean)).size);
  await site.finish(site.engine.snapshots.remove(name));
  for (const path of site.files.keys()) await site.finish(site.write(1, path, ""));
  await site.untilNone(() => site.servers.shards.flatMap(({ state }) => (state.usage().segments > 0 ? ["a segment"] : [])));
  await site.mustHold(site.files);
});

/** The swap comes when the fragments of its chunk are freed, and their record is still there. */
async function shareWhileFreed(bug?: Partial<MountRules>): Promise<void> {
  const site = await Backups.open(1, bug);
  await site.finish(site.write(0, "top/first", blockOf(0)));
  await site.deduplicated();
  const { segments } = site.leader;
  const { deduper } = segmentWorkOf(site.leader);
  const [find, free] = [deduper.finder.storedCopy.bind(deduper.finder), segments.freeAll.bind(segments)];
  const [freed, swapped] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  deduper.finder.storedCopy = async (...what) => {
    const copy = await find(...what);
    if (copy !== null) await Promise.all([site.write(0, "top/first", ""), freed.promise]);
    return copy;
  };
  segments.freeAll = async (...dead) => {
    await free(...dead);
    if (!dead.some(({ isIndexed }) => isIndexed)) return;
    freed.resolve();
    await swapped.promise;
  };
  await site.finish(site.write(1, "top/second", blockOf(0)));
  await site.finish(freed.promise);
  await site.deduplicated();
  swapped.resolve();
  await site.mustHold(site.files);
}

/** No hash of a mount reaches the index. So the liar gets more here: all hashes are equal. */
async function lieAboutHash(bug?: Partial<MountRules>): Promise<void> {
  const site = await Backups.open(1, bug);
  const { finder } = segmentWorkOf(site.leader).deduper;
  const distinct = finder.distinct.bind(finder);
  finder.distinct = (chunks) => distinct(chunks.map((chunk) => ({ ...chunk, fingerprint: { tenant: 0, hash: 1 } })));
  await site.finish(site.write(0, "top/liar", blockOf(0)));
  await site.deduplicated();
  await site.finish(Promise.all([1, 2].map((at) => site.write(at, `top/victim-${at}`, blockOf(at)))));
  await site.deduplicated();
  await site.mustHold(site.files);
}

test("a freed chunk gets no new user", async () => {
  await shareWhileFreed();
  await expect(shareWhileFreed(reviveDeadChunk())).rejects.toThrow(/live data stays/);
});

async function freeBesideShared(bug?: Partial<MountRules>): Promise<void> {
  const site = await Backups.open(1, bug);
  for (const [at, block] of [0, 1, 1].entries()) {
    await site.finish(site.write(0, `top/file-${at}`, blockOf(block)));
    await site.deduplicated();
  }
  for (const at of [0, 1]) await site.finish(site.write(0, `top/file-${at}`, ""));
  await site.untilNone(() => site.servers.shards.flatMap(({ state }) => (state.usage().segments > 1 ? ["a dead segment"] : [])));
  await site.mustHold(site.files);
  expect(segmentWorkOf(site.leader).references.walks).toBe(0);
}

test("a delete spares the shared segment beside it", async () => {
  await freeBesideShared();
  await expect(freeBesideShared(forgetBackReferences())).rejects.toThrow(/back reference/);
  await expect(freeBesideShared(freePastTheEnd())).rejects.toThrow(/live data stays/);
});

test("a false hash plants no bytes in another file", async () => {
  await lieAboutHash();
  await expect(lieAboutHash(trustMountHash())).rejects.toThrow(/a file keeps its bytes/);
});

test.each(seeds)("mounts race for the names of an old directory, whose files go to another shard: seed %i", async (seed) => {
  const site = await Backups.open(seed);
  const { ino } = await site.finish(site.shell(0).stat("top/0"));
  for (const mount of [...site.mounted, ...site.mounted]) site.runProgram(mount, [ino]);
  await site.pass(1).then(() => site.disturb());
  await site.pass(1);
  site.isStopped = true;
  await site.untilNone(() => site.programs.flatMap(({ call }) => call ?? []));
  for (const { vfs } of site.mounted) await site.finish(vfs.syncAll());
  await site.settled();
  await site.finish(site.servers.check());
});
