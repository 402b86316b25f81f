/**
 * A group loses its majority in the middle of a transaction. Each mount has another fate:
 *
 *   free    has nothing on its way, and goes on as if nothing were wrong
 *   writer  has a write to a dark shard on its way; it goes on, but its syncfs waits
 *   mover   has sent the transaction, and may have to stand by
 *   doomed  has a file without a name open in a dark shard, and is evicted meanwhile
 */
import { findDarkPaths } from "@cfs/engine";
import type { DarkPaths } from "@cfs/engine";

import { hasEnded } from "./dark-site.ts";
import type { DarkSite } from "./dark-site.ts";

/** Where the rename is decided, and at which of its entries the servers fail. */
export const moments = ["dark decide", "dark prepare", "live decide", "live prepare"] as const;
export type Moment = (typeof moments)[number];

interface Scene {
  readonly shard: number;
  readonly victims: readonly number[];
  /** Directories. The rename goes between the last two. */
  readonly dark: string;
  readonly live: string;
  readonly from: string;
  readonly to: string;
}

const large = "in a segment ".repeat(2_000);

async function prepare(site: DarkSite, moment: Moment): Promise<Scene> {
  const [free, , , doomed] = site.mounts;
  const { owners } = site.engine.shards.team;
  const isApart = (one: number, other: number): boolean => !site.votersOf(one).some((node) => site.votersOf(other).includes(node));
  const shard = owners.findIndex((_, at) => isApart(at, 0));
  const other = owners.findLastIndex((_, at) => isApart(at, shard));
  const victims = [...new Set([owners[shard] as number, ...site.votersOf(shard)])].slice(0, site.sim.random.pick([3, 3, 5]));
  const [dark, live] = [await site.directoryIn(shard), await site.directoryIn(other)];
  const ends = [await site.directoryIn(shard), await site.directoryIn(other)];
  const [from = "", to = ""] = moment.startsWith("dark") ? ends : ends.toReversed();
  await site.on(free, "files are written", async (shell) => {
    for (const name of ["large", "larger"]) await shell.write(`${dark}/${name}`, large);
    await shell.write(`${from}/moved`, "moved");
    await shell.write(`${from}/stays`, "");
  });
  await site.on(doomed, "a file loses its name", (shell) => shell.open(`${dark}/open`).then(() => shell.remove(`${dark}/open`)));
  const [none, account] = [
    { hard: 0, soft: 0, overSinceSec: 0 },
    { kind: "directory", id: (await site.on(free, "stat", (shell) => shell.stat(live))).ino },
  ] as const;
  const quota = { ...account, bytes: { ...none, hard: 2 ** 30 }, inodes: none, graceSec: 0 };
  await site.finish(
    "a quota is set",
    site.engine.quotas.set(account, `/${live}`, () => quota),
  );
  await site.settled();
  return { shard, victims, dark, live, from, to };
}

/** Behind a partition the old leader keeps its majority. */
async function fail(site: DarkSite, { victims, dark, from, to }: Scene, moment: Moment): Promise<void> {
  const [, writer, mover] = site.mounts;
  const isCut = site.sim.random.chance(0.5);
  await site.on(writer, "a file is written", (shell) => shell.write(`${dark}/log`, "before"));
  await site.on(mover, "a file is read", (shell) => shell.tree(from));
  await site.on(writer, "a file is written", (shell) => shell.append(`${dark}/log`, ","));
  let hasFailed = false;
  site.onApplied = (_shard, { type }) => {
    if (hasFailed || !moment.endsWith(type)) return;
    hasFailed = true;
    site.wires.partition((one, other) => victims.includes(one) !== victims.includes(other));
  };
  await site.finish(
    "a rename is answered",
    site.begin(mover, (shell) => shell.rename(`${from}/moved`, `${to}/moved`)),
  );
  await site.until("the transaction has begun", () => hasFailed);
  await site.finish(
    "a write is answered",
    site.begin(writer, (shell) => shell.append(`${dark}/log`, "after")),
    1,
  );
  site.faultCount++;
  if (!isCut) for (const node of victims) site.server(node).crash("power");
}

async function workBeside(site: DarkSite, { shard, dark, live }: Scene): Promise<void> {
  const [free, writer] = site.mounts;
  await site.until("an epoch has begun without the shard", () => site.servers.engine?.shards.team.isDark(shard) === true, 30);
  await site.on(free, "a mount works beside the dark shards", async (shell) => {
    // One round of new directories visits every shard.
    for (let count = 0; count < 8; count++) {
      await shell.mkdir(`${live}/new`);
      await shell.remove(`${live}/new`);
      await shell.mkdir("new");
      await shell.remove("new");
    }
    await shell.write(`${live}/file`, large);
  });
  await site.finish(
    "the writer works",
    site.begin(writer, (shell) => shell.tree(live).then(() => shell.append(`${live}/file`, "!"))),
  );
  site.check("mounts agree", await site.on(free, "a file is read", (shell) => shell.tree(live)), { [`${live}/file`]: `${large}!` });
  const found: DarkPaths = { paths: [], isComplete: false };
  await site.finish("the paths are found", findDarkPaths(site.engine, found));
  site.check(
    "the status names what waits",
    [found.isComplete, found.paths.length, found.paths.some(({ path }) => path === `/${dark}`)],
    [true, 2, true],
  );
}

export async function loseMajority(site: DarkSite, moment: Moment): Promise<void> {
  const [free, writer, mover, doomed] = site.mounts;
  const scene = await prepare(site, moment);
  const { shard, victims, dark, live, from, to } = scene;
  await fail(site, scene, moment);
  await workBeside(site, scene);
  const { clientId } = doomed.session;
  doomed.node.crash();
  await site.finish("a mount is evicted", site.engine.sessions.evict(clientId, "it is gone"));
  const waiting = [
    site.begin(free, (shell) => shell.stat(`${dark}/large`)),
    // It takes the lease on the root first, and must not keep that.
    site.begin(writer, (shell) => shell.rename(dark, dark)),
    site.begin(writer, async ({ vfs }) => vfs.syncAll()),
  ];
  const ends = waiting.map(hasEnded);
  if (site.sim.random.chance(0.5)) {
    const coordinator = site.server(site.engine.shards.team.self);
    coordinator.crash("kill");
    coordinator.start();
  }
  await site.pass(4);
  await workBeside(site, scene);
  site.check(
    "calls wait for a dark shard",
    ends.map((isOver) => isOver()),
    [false, false, false],
  );
  site.check(
    "no drive counts as empty",
    site.engine.table.records.filter(({ index }) => site.engine.overview.isEmpty(index)),
    [],
  );

  site.wires.partition(() => false);
  for (const node of victims) if (site.server(node).process.state === "down") site.server(node).start();
  await site.finish("the calls go on", Promise.all([...waiting, mover.vfs.syncAll()]));
  await site.settled();
  site.check("only a transaction costs a suspension", [free.suspensionCount, writer.suspensionCount], [0, 0]);
  site.check("ended sessions stay ended", site.servers.shards.find(({ id }) => id === shard + 1)?.state.session(clientId), null);
  await site.finish("the state is checked", site.servers.check());
  site.check("answered changes stay", await site.on(free, "all is read", (shell) => shell.tree()), {
    [`${to}/moved`]: "moved",
    [`${from}/stays`]: "",
    [`${dark}/log`]: "before,after",
    [`${dark}/large`]: large,
    [`${dark}/larger`]: large,
    [`${live}/file`]: `${large}!`,
  });
}
