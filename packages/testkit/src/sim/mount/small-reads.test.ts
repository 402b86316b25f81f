/** Small files come from the drives, by the plans that have come with their records. */
import type { InodeNumber, Name } from "@cfs/core";
import type { KeptPlan } from "@cfs/session/client";
import { namesIn } from "@cfs/vfs";
import { afterEach, expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "./mount-node.ts";
import { drawMountPlan } from "./mount-plan.ts";
import { standardMountRules } from "./mount-rules.ts";
import { superuser } from "./mount-user.ts";
import { checkFile, makeDirectories, saveFile } from "./saved-files.ts";
import type { SavedFile } from "./saved-files.ts";
import { SimCluster } from "./sim-cluster.ts";

const plain = { killSetId: false, fromPageCache: false, appends: false };

afterEach(() => void vi.restoreAllMocks());

/** Forty packed files in one directory, and twelve with a directory each. */
async function scene() {
  const sim = new Simulation({ seed: 1 });
  const shape = { serverCount: 3, placement: { shardCount: 3, isScattered: false }, hasUsualSizes: true, keepsSessions: true };
  const cluster = new SimCluster({
    sim,
    plan: { ...drawMountPlan(sim.random), ...shape, logFileBytes: 8 << 20 },
    rules: standardMountRules,
  });
  await cluster.start();
  cluster.wires.delayUs = () => 100;
  const [writer, reader] = await cluster.finish("mounts", Promise.all([cluster.mount(), cluster.mount()]));
  const [directory, ...others] = await cluster.finish("directories", makeDirectories(writer, 13));
  const fileOf = (parent: InodeNumber, at: number): SavedFile => ({ directory: parent, name: `f${at}` as Name, sizeBytes: 20_000 + at });
  const [together, apart] = [Array.from({ length: 40 }, (_, at) => fileOf(directory, at)), others.map(fileOf)];
  await cluster.finish("saves", Promise.all([...together, ...apart].map((file) => saveFile(writer, file))));
  await sim.run(sim.nowUs + 30e6);
  const served = vi.spyOn(reader.session, "read");
  /** Returns how many of the files have come from the serving node. */
  const read = async (files: readonly SavedFile[]): Promise<number> => {
    const before = served.mock.calls.length;
    for (const file of files) await checkFile(reader, file);
    return served.mock.calls.length - before;
  };
  const run = <Result>(work: () => Promise<Result>): Promise<Result> => cluster.finish("the calls", work());
  return { cluster, writer, reader, directory, together, apart, read, run };
}

async function inoOf({ vfs }: Mounted, { directory, name }: SavedFile): Promise<InodeNumber> {
  return (await vfs.lookup(directory, name, superuser)).attributes.ino;
}

async function use<Result>(mounted: Mounted, file: SavedFile, flags: number, work: (handle: number) => Result): Promise<Awaited<Result>> {
  const { handle } = await mounted.vfs.open(await inoOf(mounted, file), flags, superuser);
  try {
    return await work(handle);
  } finally {
    await mounted.vfs.release(handle);
  }
}

function change(mounted: Mounted, file: SavedFile): Promise<number> {
  return use(mounted, file, 2, (handle) => mounted.vfs.write(handle, 0, Buffer.from("changed"), plain));
}

async function startOf(mounted: Mounted, file: SavedFile): Promise<string> {
  return Buffer.concat((await use(mounted, file, 0, (handle) => mounted.vfs.read(handle, 0, 7))).parts).toString("latin1");
}

test("a lookup brings the plan while the mount reads, and a listing never does", async () => {
  const { reader, directory, together, apart, read, run } = await scene();
  const pages = vi.spyOn(reader.session, "fetchDirectory");
  await run(async () => {
    expect([await read(apart.slice(0, 8)), await read(apart.slice(8))]).toEqual([8, 0]);
    expect(await namesIn(reader.vfs, directory, superuser)).toHaveLength(together.length + 2);
    expect(pages.mock.calls.map((call) => call[5])).toEqual([undefined]);
    // The records are cached, so the plans come with the pages of a prefetch.
    expect(await read(together)).toBeLessThan(5);
    expect(await read(together)).toBe(0);
  });
});

test("a mount that reads nothing asks for no plan", async () => {
  const { reader, together, apart, run } = await scene();
  const [names, pages] = [vi.spyOn(reader.session, "fetchDirent"), vi.spyOn(reader.session, "fetchDirectory")];
  await run(async () => {
    for (const file of [...apart, ...together]) await inoOf(reader, file);
  });
  expect([names, pages].map(({ mock }) => new Set(mock.calls.map((call) => call.at(-1))))).toEqual([
    new Set([undefined]),
    new Set([undefined]),
  ]);
});

test("a plan ends with a change by any mount, but not with a new access time", async () => {
  const { writer, reader, together, apart, read, run } = await scene();
  await run(async () => {
    // With the lease to write, a read sets the access time.
    await reader.vfs.setAttributes(await inoOf(reader, together[30]), { mode: 0o644 }, superuser);
    await reader.vfs.syncAll();
    await read([...apart, ...together]);
    await reader.vfs.syncAll();
    expect(await read(together)).toBe(0);
    for (const [at, by] of [reader, writer].entries()) {
      await change(by, together[30 + at]);
      // Until then the mount would answer from its own write.
      await by.vfs.syncAll();
      expect(await startOf(reader, together[30 + at])).toBe("changed");
    }
  });
});

test.for(["the mount itself", "another mount"])("a plan that is on its way during a change by %s is not used", async (who) => {
  const { writer, reader, together, apart, read, run } = await scene();
  const [asked, late] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const [file, fetchDirectory] = [together[30], reader.session.fetchDirectory.bind(reader.session)];
  vi.spyOn(reader.session, "fetchDirectory").mockImplementation(async (...all) => {
    const page = await fetchDirectory(...all);
    if (all[5] === undefined) return page;
    asked.resolve();
    return late.promise.then(() => page);
  });
  await run(async () => {
    // Then the reader has a lease on each file, and keeps that on the directory throughout.
    await use(writer, together[39], 2, async (handle) => {
      await writer.vfs.write(handle, 0, Buffer.from("changed"), plain);
      await namesIn(reader.vfs, file.directory, superuser);
    });
    await read([...apart, ...together.slice(0, 4)]);
    await asked.promise;
    await change(who === "another mount" ? writer : reader, file);
    await inoOf(reader, file);
    await reader.vfs.syncAll();
    late.resolve();
    await read(apart);
    expect(await startOf(reader, file)).toBe("changed");
  });
});

test("the serving node reads a file whose plan fails", async () => {
  const { reader, together, apart, read, run } = await scene();
  const fetchDirent = reader.session.fetchDirent.bind(reader.session);
  await run(() => read(apart.slice(0, 8)));
  const names = vi.spyOn(reader.session, "fetchDirent").mockImplementation(async (...all) => {
    const found = await fetchDirent(...all);
    for (const plan of all[4]?.values() ?? [])
      for (const piece of (plan as KeptPlan).pieces ?? [])
        if (piece.kind !== "server") for (const { ticket } of piece.segment.places) ticket.fill(1);
    return found;
  });
  expect(await run(() => read([together[0]]))).toBe(1);
  expect(names.mock.lastCall?.[4]?.values().next().value?.isUsable).toBe(false);
});

test("a new connection ends all plans, because the servers may have been restored", async () => {
  const { cluster, reader, together, apart, read, run } = await scene();
  const names = vi.spyOn(reader.session, "fetchDirent");
  await run(() => read([...apart, together[0]]));
  const plan = names.mock.lastCall?.[4]?.values().next().value ?? expect.unreachable();
  const { welcomeCount } = reader.session;
  expect(plan.isUsable).toBe(true);
  for (const server of cluster.servers.list) server.crash("kill");
  await cluster.start();
  await cluster.until(() => (reader.session.welcomeCount > welcomeCount ? null : "no welcome"));
  expect(plan.isUsable).toBe(false);
});
