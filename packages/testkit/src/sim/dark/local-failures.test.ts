/** What a mount notices of the failure of a node that it does not use. All in simulated time. */
import type { Connection } from "@cfs/rpc";
import { expect, test } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";

/** Seven servers. `lanes` has the session connections that mounts have opened and not closed. */
async function start(seed: number) {
  const site = new DarkSite(new Simulation({ seed }), standardMountRules, 7);
  site.wires.delayMeanUs = 300;
  const lanes = new Map<Connection, { mount: number; server: number }>();
  const connect = site.wires.connect.bind(site.wires);
  site.wires.connect = async (process, server, service, signal) => {
    const connection = await connect(process, server, service, signal);
    const close = connection.close.bind(connection);
    if (service === "Session") lanes.set(connection, { mount: process.id, server });
    connection.close = () => (lanes.delete(connection), close());
    return connection;
  };
  await site.start();
  const lanesOf = ({ node }: Mounted, to?: number): Connection[] =>
    [...lanes].filter(([, { mount, server }]) => mount === node.process.id && server === (to ?? server)).map(([lane]) => lane);
  const { owners, self } = site.engine.shards.team;
  const shard = owners.findIndex((node, at) => !site.votersOf(at).includes(self) && owners.indexOf(node) === owners.lastIndexOf(node));
  return { site, lanesOf, shard, owner: owners[shard] as number };
}

/** The longest write with its sync, in milliseconds. */
function stallMs(site: DarkSite, mount: Mounted, path: string, seconds: number): Promise<number> {
  return site.on(mount, "the writer ends", async (shell) => {
    let longestUs = 0;
    for (const endUs = site.sim.nowUs + seconds * 1e6; site.sim.nowUs < endUs;) {
      const beganUs = site.sim.nowUs;
      mount.session.checkLeases();
      await shell.write(path, "text");
      await mount.vfs.syncAll();
      longestUs = Math.max(longestUs, site.sim.nowUs - beganUs);
      await new Promise<void>((resolve) => mount.node.process.after(20_000, resolve));
    }
    return longestUs / 1000;
  });
}

test.each([
  ["coordinator", "killed"],
  ["coordinator", "frozen"],
  ["other node", "killed"],
  ["other node", "frozen"],
])("a writer in another shard keeps its connection and its pace when the %s is %s", async (role, fault) => {
  const { site, lanesOf, shard, owner } = await start(1);
  const [path, writer] = [`${await site.directoryIn(shard)}/file`, site.mounts[1]];
  await stallMs(site, writer, path, 0.1);
  const noiseMs = await stallMs(site, writer, path, 2);
  const [[lane], { self, others }] = [lanesOf(writer, owner), site.engine.shards.team];
  const victim = site.server(role === "coordinator" ? self : (others.find((node) => node !== owner) as number));
  if (fault === "killed") victim.crash("kill");
  else victim.process.pause();
  expect(await stallMs(site, writer, path, 6)).toBeLessThan(3 * noiseMs);
  expect(site.engine.shards.team.present).not.toContain(victim.process.id);
  expect(lanesOf(writer, owner).map((one) => one === lane)).toEqual([true]);
});

test("the last free space of a dead node does not count after its fail-over", async () => {
  const { site, owner } = await start(1);
  site.server(owner).crash("kill");
  await site.pass(3);
  expect(site.engine.capacity.report.drives.length).toBe(6);
});

test("an idle mount keeps three connections and all its leases, and comes when it is needed", async () => {
  const { site, lanesOf } = await start(2);
  const [idle, other] = site.mounts;
  const paths: string[] = [];
  for (let shard = 0; shard < 8; shard++) paths.push(`${await site.directoryIn(shard)}/file`);
  for (const path of paths) await site.on(idle, "a write", (shell) => shell.write(path, "old"));
  expect(lanesOf(idle).length).toBeGreaterThan(4);
  await site.pass(14);
  let sentCount = 0;
  site.wires.onMessage = (from) => void (sentCount += Number(from === idle.node.process.id));
  for (const path of paths) await site.on(idle, "a stat", (shell) => shell.stat(path));
  await site.pass(4.5);
  expect(lanesOf(idle).length).toBe(3);
  expect(sentCount).toBeLessThanOrEqual(3 * 5);
  for (const path of paths) await site.on(other, "a write", (shell) => shell.write(path, "new"), 0.2);
  for (const path of paths) expect(await site.on(idle, "a read", (shell) => shell.tree(path))).toEqual({ [path]: "new" });
  expect(idle.suspensionCount).toBe(0);
});

test("a shard that is handed over waits for no mount, and keeps the leases of all", async () => {
  const { site, shard, owner } = await start(3);
  const [, silent, other] = site.mounts;
  const [held, free] = [`${await site.directoryIn(shard)}/file`, `${await site.directoryIn(shard)}/file`];
  await site.on(silent, "a write", (shell) => shell.write(held, "old"));
  silent.node.process.pause();
  await site.finish("the node retires", site.server(owner).serving?.retire() ?? Promise.resolve());
  await site.on(other, "a write beside the lease", (shell) => shell.write(free, "free"), 0.3);
  expect(site.engine.shards.team.ownerOf(shard)).not.toBe(owner);
  const writing = site.begin(other, (shell) => shell.write(held, "new"));
  await expect(site.finish("a write under the lease", writing, 0.5)).rejects.toThrow("not true after");
  silent.node.process.resume();
  await site.finish("the write", writing, 0.5);
});

test("a new mount works within 2 s while another has died and servers restart in turn", async () => {
  const { site, shard } = await start(4);
  const [, dead, { node }] = site.mounts;
  const [theirs, ours] = [await site.directoryIn(shard), await site.directoryIn(shard)];
  await site.on(dead, "a write", (shell) => shell.write(`${theirs}/file`, "text"));
  dead.node.crash();
  for (const server of site.servers.list) {
    await site.finish("an unmount", (node.mounted as Mounted).session.close());
    node.crash();
    await site.finish("the node retires", server.serving?.retire() ?? Promise.resolve());
    server.crash("kill");
    const beganUs = site.sim.nowUs;
    node.start();
    await site.until("the mount is there", () => node.mounted !== null);
    await site.on(node.mounted as Mounted, "a write", (shell) => shell.write(`${ours}/file`, "text"));
    expect(site.sim.nowUs - beganUs, `server ${server.process.id}`).toBeLessThan(2e6);
    server.start();
    await site.pass(1);
  }
});
