/**
 * How a cluster grows: real nodes and mounts in the simulator, with 256 shards and without faults.
 * Each mount creates files of 8 KiB in a directory of its own, and syncs each.
 *
 *     node --conditions=cfs-source growth.bench.ts NODES MOUNTS FILES_PER_SECOND
 *
 * Bytes and messages are exact. CPU time includes the simulated disk and wires, and lacks TLS.
 */
import { rootInode, silentLogger } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { Simulation } from "../engine/simulation.ts";
import { MountNode } from "./mount-node.ts";
import type { Mounted } from "./mount-node.ts";
import { drawMountPlan } from "./mount-plan.ts";
import { standardMountRules } from "./mount-rules.ts";
import { superuser } from "./mount-user.ts";
import { ServerGroup } from "./server-group.ts";
import { SimWires } from "./sim-connection.ts";

const [serverCount = 6, mountCount = 100, filesPerSecond = 500] = process.argv.slice(2).map(Number);
const sim = new Simulation({ seed: 1 });
const wires = new SimWires(sim, sim.random.fork("wires"), null);
const plan = {
  ...drawMountPlan(sim.random),
  serverCount,
  placement: { shardCount: 256, isScattered: false },
  compactBytes: 1 << 20,
  keepsSessions: true,
};
const nothing = (): void => undefined;
const parts = { sim, wires, plan, rules: standardMountRules, logger: () => silentLogger };
const servers = new ServerGroup({ ...parts, onApplied: nothing, observe: nothing });
const processes = servers.list.map((server) => server.process);
const work = Promise.withResolvers<void>();
let [readyCount, fileCount] = [0, 0];

async function use({ vfs, node }: Mounted, directory: InodeNumber): Promise<void> {
  const file = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
  for (let number = 0; ; number++) {
    const { ino } = (await vfs.makeNode(directory, `f${number}` as Name, file, superuser)).attributes;
    const { handle } = await vfs.open(ino, 2, superuser);
    await vfs.write(handle, 0, sim.random.bytes(new Uint8Array(8192)), { killSetId: false, fromPageCache: false, appends: false });
    await vfs.sync(handle, false);
    await vfs.release(handle);
    if (number === 0) readyCount++;
    else fileCount++;
    await work.promise;
    await new Promise<void>((resolve) => node.process.after(sim.random.exponential((1e6 * mountCount) / filesPerSecond), resolve));
  }
}

function mount(run: (mounted: Mounted) => Promise<void>): void {
  const id = processes.length + 1;
  const onMounted = (mounted: Mounted): void => void run(mounted).catch((reason: unknown) => sim.fail(reason));
  const node = new MountNode(
    { ...parts, random: sim.random.fork(`${id}`), history: { submitted: nothing, promised: nothing }, onMounted },
    id,
  );
  processes.push(node.process);
  node.start();
}

async function until(missing: () => string | null): Promise<void> {
  while (missing() !== null) {
    if (sim.nowUs > 200e6) throw new Error(`the cluster does not settle: ${missing()}`);
    await sim.run(sim.nowUs + 500_000);
  }
}

async function measure(name: string, measuredSec: number): Promise<void> {
  const costs = processes.map(() => ({ cpuMs: 0, messages: 0, KiB: 0 }));
  let [running, sinceUs] = [-1, 0];
  for (const one of processes)
    one.onRun = () => {
      const { user, system } = process.cpuUsage();
      const cost = costs[running];
      if (cost !== undefined) cost.cpuMs += (user + system - sinceUs) / 1000;
      [running, sinceUs] = [one.id - 1, user + system];
    };
  wires.onMessage = (from, frames) => {
    const cost = costs[from - 1];
    if (cost === undefined) return;
    cost.messages++;
    for (const { head, payload } of frames) cost.KiB += (head.length + payload.length) / 1024;
  };
  fileCount = 0;
  await sim.run(sim.nowUs + measuredSec * 1e6);
  for (const one of processes) one.onRun = nothing;
  console.log(`${name}, ${Math.round(fileCount / measuredSec)} files/s`);
  const roles = Map.groupBy(servers.list, ({ service }) => (service === null ? "storage" : service.book ? "coordinator" : "metadata"));
  for (const [role, nodes] of roles) {
    const cells = (["KiB", "messages", "cpuMs"] as const).map((unit) => {
      const total = nodes.reduce((sum, node) => sum + (costs[node.process.id - 1]?.[unit] ?? 0), 0);
      return `${(total / nodes.length / measuredSec).toFixed(1)} ${unit}/s`;
    });
    console.log(`  ${role} (${nodes.length}): ${cells.join(", ")}`);
  }
}

for (const server of servers.list) server.start();
await until(() => servers.unsettled);
console.log(`${serverCount} nodes have their shards after ${sim.nowUs / 1e6} s`);
mount(async ({ vfs }) => {
  const node = { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null } as const;
  const directories: InodeNumber[] = [];
  while (directories.length < mountCount)
    directories.push((await vfs.makeNode(rootInode, `d${directories.length}` as Name, node, superuser)).attributes.ino);
  await vfs.syncAll();
  for (const directory of directories) mount((mounted) => use(mounted, directory));
});
await until(() => (readyCount < mountCount ? "mounts wait" : servers.unsettled));
// Groups fall quiet after two seconds.
await sim.run(sim.nowUs + 2.5e6);
// Idle nodes ask each other at least every ten seconds.
await measure(`${mountCount} idle mounts`, 10);
work.resolve();
await measure(`${mountCount} working mounts`, 3);

servers.list[0]?.crash("kill");
const killedUs = sim.nowUs;
await sim.run(killedUs + 200_000);
fileCount = 0;
await until(() => (fileCount < mountCount ? "mounts wait" : null));
console.log(`the mounts have synced ${fileCount} files ${(sim.nowUs - killedUs) / 1e6} s after a kill of the coordinator`);
