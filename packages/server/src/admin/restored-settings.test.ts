/** Directories that a restore makes again get their settings back, on a real engine. */
import { CfsError, rootInode, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { noLimits } from "./checked-limits.ts";
import { restoreSettings } from "./restored-settings.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const none = { hard: 0, soft: 0, overSinceSec: 0 };
const name = "s" as Name;

function limit({ quotas }: Ports<"quotas">, id: InodeNumber, path: string, hard: number): Promise<void> {
  const account = { kind: "directory", id } as const;
  return quotas.set(account, path, () => ({ ...account, bytes: { ...none, hard }, inodes: none, graceSec: 0 }));
}

/** Enough rounds for the workers to look at each tree and quota. */
async function letWorkersRun({ trees, quotas }: Ports<"trees" | "quotas">): Promise<void> {
  for (let round = 0; round < 12; round++) for (const part of [quotas, trees]) await part.round();
}

test("a restored directory gets its quota, reduction and tenant, unless it has its own", { timeout: 120_000 }, async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { engine } = bed;
  const { quotas, reduction, snapshots, trees, shards } = engine;
  const names = ["limited", "reduced", "team", "own"];
  const makeAll = async (): Promise<[InodeNumber, InodeNumber, InodeNumber, InodeNumber]> => [
    await bed.makeDirectory("limited"),
    await bed.makeDirectory("reduced"),
    await bed.makeDirectory("team"),
    await bed.makeDirectory("own"),
  ];
  const removeAll = async (): Promise<void> => {
    for (const one of names) await bed.run({ type: "unlink", parent: rootInode, name: one as Name, directory: true, ...change });
    await letWorkersRun(engine);
  };
  const old = await makeAll();
  await limit(engine, old[0], "/limited", 1_000);
  await reduction.set(old[1], "/reduced", { dedupe: true });
  await trees.make(old[2], "/team", "tenant");
  const tenant = { id: "a".repeat(32), name: "a", root: old[2], path: "/team", createdSec: 1, ...noLimits };
  await bed.run({ type: "changeTrust", nowSec: 1, change: { kind: "addTenant", tenant } });
  await limit(engine, old[3], "/own", 2_000);
  await snapshots.create({ name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  await removeAll();
  expect([await quotas.list(), await reduction.list()]).toEqual([[], []]);

  const [limited, reduced, team, own] = await makeAll();
  await limit(engine, own, "/own", 3_000);
  const parts = { engine, clock: systemClock() };
  const { settings } = await restoreSettings(parts, name);
  expect(settings.map(({ path, kind, problem }) => `${path} ${kind}${problem}`)).toEqual([
    "/team tenant",
    "/limited quota",
    "/reduced reduction",
  ]);
  expect((await quotas.list()).map(({ id, bytes }) => [id, bytes.hard])).toEqual([
    [own, 3_000],
    [limited, 1_000],
  ]);
  expect(await reduction.list()).toMatchObject([{ root: reduced, setting: { dedupe: true } }]);
  expect(shards.first.state.trust().tenants.get(tenant.id)).toEqual({ ...tenant, root: team });
  expect(await restoreSettings(parts, name)).toEqual({ settings: [] });

  await snapshots.remove(name);
  await letWorkersRun(engine);
  expect(new Set((await trees.listAll()).map(({ root }) => root))).toEqual(new Set([limited, reduced, team, own]));
  expect(await bed.check()).toEqual([]);
});

test("a repeated call evicts the mounts of a tenant that the first one has only moved", { timeout: 120_000 }, async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { engine } = bed;
  const { snapshots, trees, shards, sessions } = engine;
  const tenant = { id: "a".repeat(32), name: "a", root: await bed.makeDirectory("team"), path: "/team", createdSec: 1, ...noLimits };
  await trees.make(tenant.root, tenant.path, "tenant");
  await bed.run({ type: "changeTrust", nowSec: 1, change: { kind: "addTenant", tenant } });
  await snapshots.create({ name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  await bed.run({ type: "unlink", parent: rootInode, name: "team" as Name, directory: true, ...change });
  const team = await bed.makeDirectory("team");
  const [own, other] = ["b".repeat(32) as ClientId, "c".repeat(32) as ClientId];
  const mounts = [
    { clientId: own, tenantId: tenant.id },
    { clientId: other, tenantId: "" },
  ];
  using _mounts = vi.spyOn(sessions, "sessions", "get").mockReturnValue(mounts as (typeof sessions.sessions)[number][]);
  using evict = vi.spyOn(sessions, "evict").mockResolvedValue();
  const commit = shards.first.commit.bind(shards.first);
  const interrupted = vi.spyOn(shards.first, "commit").mockImplementation(async (command, ...rest) => {
    const result = await commit(command, ...rest);
    if (command.type === "changeTrust") throw new CfsError("AGAIN", "another server coordinates");
    return result;
  });
  const parts = { engine, clock: systemClock() };
  await expect(restoreSettings(parts, name)).rejects.toThrow("another server coordinates");
  interrupted.mockRestore();

  const { settings } = await restoreSettings(parts, name);
  expect(evict.mock.calls.map(([clientId]) => clientId)).toEqual([own]);
  expect(settings).toEqual([{ path: "/team", kind: "tenant", problem: "" }]);
  expect((await trees.list()).map(({ root }) => root)).toEqual([team]);
  expect(await restoreSettings(parts, name)).toEqual({ settings: [] });
  expect(evict).toHaveBeenCalledTimes(1);
});
