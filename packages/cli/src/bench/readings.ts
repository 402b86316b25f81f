/**
 * Reads the busy times of all that takes part in `cfs bench`: this program, its machine, and for a
 * cfs mount its worker and its servers.
 */
import { performance } from "node:perf_hooks";
import { BusyMeter, CfsError, placeOf } from "@cfs/core";
import type { BusyPart, MountEntry } from "@cfs/core";
import { queryMount } from "@cfs/mount";
import { withAdmin } from "../admin/admin-client.ts";
import { serversOfMount } from "../admin/mount-servers.ts";
import type { Reading } from "./limits.ts";

export interface Readings {
  /** This machine is read last before a step and first after it, because servers take longer. */
  around<Result>(step: () => Promise<Result>): Promise<{ result: Result; before: Reading[]; after: Reading[] }>;
  /** What could not be read, and why. */
  readonly gaps: ReadonlySet<string>;
}

async function workerOf(mount: MountEntry): Promise<number | null> {
  const answer = await queryMount(mount);
  return answer.kind === "answers" ? (answer.status.workerPid ?? answer.status.pid) : null;
}

async function readHere(meter: BusyMeter, worker: number | null): Promise<Reading[]> {
  const [own, mount] = await Promise.all([meter.read(process.pid), worker === null ? [] : meter.threadsOf(worker)]);
  const atMs = performance.now();
  return [
    { of: "this machine", atMs, parts: own.filter(({ kind }) => kind !== "thread") },
    { of: "cfs bench", atMs, parts: own.filter(({ kind }) => kind === "thread") },
    { of: "the mount", atMs, parts: mount },
  ];
}

/** A part that cannot be read never fails the benchmark. */
export async function withReadings<Result>(
  path: string,
  signal: AbortSignal,
  work: (readings: Readings) => Promise<Result>,
): Promise<Result> {
  const [{ mount }, meter, gaps] = [placeOf(path), new BusyMeter(), new Set<string>()];
  const worker = mount === null ? null : await workerOf(mount);
  if (mount === null) await meter.follow([path]);
  else if (worker === null) gaps.add("the mount: only its user and root can see its threads");
  const without = (reason: unknown): Reading[] => {
    signal.throwIfAborted();
    gaps.add(`the servers: ${CfsError.from(reason).text}`);
    return [];
  };
  const run = (readServers: () => Promise<Reading[]>): Promise<Result> =>
    work({
      gaps,
      async around(step) {
        const before = [...(await readServers()), ...(await readHere(meter, worker))];
        const result = await step();
        return { result, before, after: [...(await readHere(meter, worker)), ...(await readServers())] };
      },
    });
  if (mount === null) return run(async () => []);
  let isConnected = false;
  try {
    return await withAdmin(await serversOfMount(mount), { signal }, (admin) => {
      let hasFailed = false;
      const read = async (): Promise<Reading[]> => {
        const { servers, missing } = await admin.busyTimes({});
        for (const node of missing) gaps.add(`server ${node}: it is down, or runs a release before 0.4.0`);
        return servers.map(({ node, atMs, parts }) => ({ of: `server ${node}`, atMs, parts: parts as readonly BusyPart[] }));
      };
      isConnected = true;
      return run(async () => (hasFailed ? [] : read().catch((reason: unknown) => ((hasFailed = true), without(reason)))));
    });
  } catch (reason) {
    if (isConnected) throw reason;
    without(reason);
    return run(async () => []);
  }
}
