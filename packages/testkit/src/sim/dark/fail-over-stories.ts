/**
 * Short stories on five servers, each for a rule of docs/internals/fail-over.md that random faults
 * rarely test. Most only bring the moment about, and lease-watch.ts judges it.
 */
import { decodeServerMessage, encodeClientMessage, sessionVersion } from "@cfs/session";

import type { Mounted } from "../mount/mount-node.ts";
import type { SimService } from "../mount/server-node.ts";
import { hasEnded } from "./dark-site.ts";
import type { DarkSite } from "./dark-site.ts";

/** A file in a shard whose leader does not coordinate. */
export async function farFile(site: DarkSite): Promise<{ readonly shard: number; readonly leader: number; readonly path: string }> {
  const { owners, self } = site.engine.shards.team;
  const shard = site.sim.random.pick([...owners.keys()].filter((at) => owners[at] !== self));
  const path = `${await site.directoryIn(shard)}/file`;
  await write(site, site.mounts[0], path, "old");
  return { shard, leader: owners[shard] as number, path };
}

function write(site: DarkSite, mount: Mounted, path: string, text: string, seconds = 30): Promise<void> {
  return site.on(mount, `${path} is written`, (shell) => shell.write(path, text), seconds);
}

/** Takes a lease, and sends no command. */
async function expectSize(site: DarkSite, mount: Mounted, path: string, text: string): Promise<void> {
  const { sizeBytes } = await site.on(mount, `${path} is found`, (shell) => shell.stat(path), 30);
  site.check("mounts agree", sizeBytes, text.length);
}

/** These processes reach only each other. Without any, all reach all. */
function cutOff(site: DarkSite, ...ids: readonly number[]): void {
  site.faultCount++;
  site.wires.partition((one, other) => ids.includes(one) !== ids.includes(other));
}

/** Sends the hello of a further lane, as one that was on its way for long. */
async function mayJoin(site: DarkSite, { session: { clientId, durableSeq } }: Mounted, server: number): Promise<boolean> {
  const connection = await site.wires.connect(site.mounts[0].node.process, server, "Session");
  const session = { clientId, durableSeq, version: sessionVersion, epoch: 1, host: "", mountpoint: "" };
  const flags = { isReturning: true, isAlone: false, knowsRoutes: true, isJoining: true };
  connection.send({ head: encodeClientMessage({ type: "hello", ...session, ...flags }), payload: [] });
  return new Promise((resolve) => {
    connection.onFrames = (frames) => (frames.some(({ head }) => decodeServerMessage(head).type === "welcome") ? resolve(true) : undefined);
    connection.onClosed = () => resolve(false);
  });
}

/** A mount and a node lose all others. The node misses the suspension, and comes back first. */
async function island(site: DarkSite): Promise<void> {
  const [[writer, holder], { leader, path }] = [site.mounts, await farFile(site)];
  const { sessions, shards } = (site.server(leader).service as SimService).engine;
  await expectSize(site, holder, path, "old");
  cutOff(site, leader, holder.node.process.id);
  await write(site, writer, path, "newer");
  cutOff(site, holder.node.process.id);
  const { tenures } = shards;
  // As a second offer does, if the first roster with this node fails. Otherwise its tenures end.
  if (site.sim.random.pick([true, true, false])) tenures.licence.renew(tenures.licence.stamp);
  await site.sim.run(site.sim.nowUs + 30e6, () => tenures.licence.isValid || tenures.isOver);
  site.check("a licensed node knows each suspension", sessions.has(holder.session.clientId), false);
  await site.until("the next roster serves", () => site.servers.engine !== undefined);
  for (const node of site.engine.shards.team.present)
    site.check("a suspended session joins nowhere", await site.finish("a hello is answered", mayJoin(site, holder, node)), false);
  cutOff(site);
  await expectSize(site, holder, path, "newer");
}

/** A leader dies while a mount is away that has only read in its shard. */
async function absentReader(site: DarkSite): Promise<void> {
  const [[writer, reader], { leader, path }] = [site.mounts, await farFile(site)];
  await expectSize(site, reader, path, "old");
  cutOff(site, reader.node.process.id);
  site.server(leader).crash("kill");
  await write(site, writer, path, "newer");
  cutOff(site);
  await expectSize(site, reader, path, "newer");
}

/** The same, but its lease is from a release that has left no record of it in the shard. */
async function unrecordedReader(site: DarkSite): Promise<void> {
  const [[writer, reader], { shard, leader, path }] = [site.mounts, await farFile(site)];
  await expectSize(site, reader, path, "old");
  const log = (site.server(leader).service as SimService).engine.shards.at(shard);
  await site.finish("the record is gone", log.run({ type: "closeSession", clientId: reader.session.clientId }));
  await site.finish("the first shard knows", site.engine.shards.first.run({ type: "recordHolders", areRecorded: false }));
  cutOff(site, reader.node.process.id);
  site.server(leader).crash("kill");
  await write(site, writer, path, "newer");
  cutOff(site);
  await expectSize(site, reader, path, "newer");
}

/** A node loses a shard and gets it again, so the map stays the same. */
async function sameLeader(site: DarkSite): Promise<void> {
  const [[writer, reader], { shard, leader, path }] = [site.mounts, await farFile(site)];
  await expectSize(site, reader, path, "old");
  const { team } = site.engine.shards;
  site.faultCount++;
  site.server(leader).replicas?.driver.steer(shard + 1, (raft) => raft.resign());
  await site.until("the next roster serves", () => team.isOver && site.servers.engine !== undefined);
  await write(site, writer, path, "newer", 5);
  await expectSize(site, reader, path, "newer");
}

/** A mount closes its idle lanes, and keeps its leases. Then a leader dies. */
async function idleHolder(site: DarkSite): Promise<void> {
  const [[writer, idler], { owners, present, others }, paths] = [site.mounts, site.engine.shards.team, [] as string[]];
  for (const node of present) paths.push(`${await site.directoryIn(owners.indexOf(node))}/file`);
  for (const path of paths) await write(site, idler, path, "old");
  await site.pass(13);
  const connected = site.servers.lanesOf(idler.session.clientId);
  site.check("an idle mount has three lanes", connected.length, 3);
  site.faultCount++;
  site.server(others.find((node) => !connected.includes(node)) as number).crash("kill");
  for (const path of paths) await write(site, writer, path, "newer", 5);
  for (const path of paths) await expectSize(site, idler, path, "newer");
  site.check("sessions last", idler.suspensionCount, 0);
}

/**
 * A mount has claimed at the next leader, and then connects again. The coordinator is slow and
 * still has the old map, and the old leader has noticed nothing.
 */
async function oldMap(site: DarkSite): Promise<void> {
  const [[mount], { shard, leader, path }] = [site.mounts, await farFile(site)];
  const { owners, others, self } = site.engine.shards.team;
  for (const node of others) await site.directoryIn(owners.indexOf(node));
  const { id } = mount.node.process;
  site.server(self).openDelayUs = 2e6;
  site.faultCount++;
  site.wires.partition((...ends) => ends.includes(leader) && !ends.includes(id));
  site.server(self).serving?.nodeDown(leader);
  const serves = (node: number): boolean => node !== leader && site.server(node).service?.engine.shards.team.isOwn(shard) === true;
  await site.until("another node serves the shard", () => [self, ...others].some(serves));
  await site.pass(0.1);
  site.server(self).openDelayUs = 0;
  site.wires.partition((...ends) => (ends.includes(id) ? !ends.includes(leader) && !ends.includes(self) : ends.includes(leader)));
  mount.node.reconnect();
  await site.pass(2);
  cutOff(site);
  await write(site, site.mounts[1], path, "newer");
  await expectSize(site, mount, path, "newer");
}

/**
 * A mount makes a file in a slot that it shares, and moves it to another node. Its lane breaks, and
 * another mount finds the file while the claim still waits behind further commands.
 */
async function newFile(site: DarkSite): Promise<void> {
  const [[maker, finder], { leader, path }] = [site.mounts, await farFile(site)];
  const [near, busy] = [await site.directoryIn(0), await site.directoryIn(0)];
  await site.on(finder, "the slot is split", (shell) => shell.open(path).then(() => shell.append(path, "!")));
  await site.on(finder, "a directory is found", (shell) => shell.stat(near));
  const move = (name: string, to: string): Promise<void> =>
    site.begin(maker, (shell) => shell.write(`${path}.${name}`, "old").then(() => shell.rename(`${path}.${name}`, `${to}/${name}`)));
  for (const to of [near, busy]) await site.finish("a file is moved", move("first", to));
  await site.on(maker, "the directories are read", (shell) => shell.tree());
  await site.finish("a file is moved", move("second", near));
  await site.pass(0.2);
  site.faultCount++;
  site.wires.partition((...ends) => ends.includes(leader) && ends.includes(maker.node.process.id));
  await site.finish("a file is moved", move("new", near), 1);
  const isFound = hasEnded(site.begin(finder, (shell) => shell.write(`${near}/new`, "newer")));
  await site.pass(0.2);
  for (let count = 0; count < 8; count++) await site.finish("a file is moved", move(`${count}`, busy), 1);
  cutOff(site);
  await site.until("the file is found", isFound);
  await expectSize(site, maker, `${near}/new`, "newer");
}

export const stories: readonly ((site: DarkSite) => Promise<void>)[] = [
  island,
  absentReader,
  unrecordedReader,
  sameLeader,
  idleHolder,
  oldMap,
  newFile,
];
