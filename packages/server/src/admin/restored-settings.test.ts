/** Directories that a restore makes again get their settings back, on a real engine. */
import { rootInode, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Engine } from "@cfs/engine";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test } from "vitest";
import { noLimits } from "./checked-limits.ts";
import { restoreSettings } from "./restored-settings.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const none = { hard: 0, soft: 0, overSinceSec: 0 };
const name = "s" as Name;

function limit({ quotas }: Engine, id: InodeNumber, path: string, hard: number): Promise<void> {
  const account = { kind: "directory", id } as const;
  return quotas.set(account, path, () => ({ ...account, bytes: { ...none, hard }, inodes: none, graceSec: 0 }));
}

/** Enough rounds for the workers to look at each tree and quota. */
async function letWorkersRun({ trees, quotas }: Engine): Promise<void> {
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
