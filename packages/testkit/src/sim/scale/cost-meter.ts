/**
 * What the processes of a cluster spend, by their role.
 *
 * Messages and bytes are exact, and count for the sender and for the receiver. The CPU time from
 * one piece of work to the next counts for the first. So it includes the simulated disks and wires.
 * Pieces with a garbage collection count for nobody, because all processes share one heap.
 */
import { GCProfiler } from "node:v8";
import type { SimProcess } from "../engine/sim-process.ts";
import type { SimCluster } from "../mount/sim-cluster.ts";

export const roles = ["mount", "storage", "metadata", "coordinator"] as const;
export type Role = (typeof roles)[number];

export interface Cost {
  messages: number;
  bytes: number;
  cpuUs: number;
}

/** No collection is shorter. */
const collectionUsMin = 1_000;

function byRole<Value>(valueOf: (role: Role) => Value): Record<Role, Value> {
  return Object.fromEntries(roles.map((role) => [role, valueOf(role)])) as Record<Role, Value>;
}

export interface Costs extends Record<Role, Cost> {
  /** In the order of their numbers. */
  readonly nodes: readonly Cost[];
}

/** Each node, and the mean of each role, during the work. Roles are those of its begin. */
export async function measureCosts({ servers, mounts, wires }: SimCluster, work: () => Promise<unknown>): Promise<Costs> {
  const members = byRole((): Cost[] => []);
  // They share one sum, because each look at the CPU time is a system call.
  const ofMounts = { messages: 0, bytes: 0, cpuUs: 0 };
  const byId: Cost[] = [];
  let [running, sinceUs]: [Cost | null, number] = [null, 0];
  const collections = new GCProfiler();
  const hasCollected = (): boolean => {
    const { statistics } = collections.stop();
    collections.start();
    return statistics.length > 0;
  };
  const watch = (one: SimProcess, role: Role): void => {
    const sum = (byId[one.id] = role === "mount" ? ofMounts : { messages: 0, bytes: 0, cpuUs: 0 });
    if (one.isUp) members[role].push(sum);
    one.onRun = () => {
      if (running === sum) return;
      // Linux advances the time of a thread only at its ticks, or when the whole process is asked.
      process.cpuUsage();
      const { user, system } = process.threadCpuUsage();
      const spentUs = user + system - sinceUs;
      if (running !== null && (spentUs < collectionUsMin || !hasCollected())) running.cpuUs += spentUs;
      [running, sinceUs] = [sum, user + system];
    };
  };
  for (const { process, service, replicas } of servers.list)
    watch(process, service?.book ? "coordinator" : (replicas?.heldGroups.length ?? 0) > 1 ? "metadata" : "storage");
  for (const { process } of mounts) watch(process, "mount");
  wires.onMessage = (from, to, frames) => {
    const bytes = frames.reduce((sum, { head, payload }) => sum + head.length + payload.length, 0);
    for (const cost of [byId[from], byId[to]] as Cost[]) {
      cost.messages++;
      cost.bytes += bytes;
    }
  };
  collections.start();
  await work().finally(() => collections.stop());
  wires.onMessage = () => undefined;
  for (const { process } of [...servers.list, ...mounts]) process.onRun = () => undefined;
  const means = byRole((role) => {
    const mean = (name: keyof Cost): number =>
      [...new Set(members[role])].reduce((sum, cost) => sum + cost[name] / members[role].length, 0);
    return { messages: mean("messages"), bytes: mean("bytes"), cpuUs: mean("cpuUs") };
  });
  return { ...means, nodes: byId.slice(1, servers.list.length + 1) };
}
