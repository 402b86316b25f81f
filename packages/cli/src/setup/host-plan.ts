/**
 * How many servers a host runs, and the drives, ports and labels of each (docs/adr/0084-hosts.md).
 * Pure.
 *
 * Invariants: a drive stays with the server that has it, and a device with its directory. The only
 * server of a host gets the flags as they were given.
 */
import { CfsError, counted, formatBytes, hostLabel, hostNameOf } from "@cfs/core";
import type { ServerStartFlags } from "../commands/server.ts";
import { pairDevices, type WipeFlags } from "../input/device-flags.ts";
import type { DriveKeyFlags } from "../input/drive-key-flags.ts";
import { memoryBytesOf } from "../input/memory-flag.ts";
import { type Address, defaultPort, UsageError } from "../input/parse.ts";

export interface ServerSetupFlags
  extends
    DriveKeyFlags,
    WipeFlags,
    Pick<ServerStartFlags, "data" | "device" | "advertise" | "label" | "http" | "shards" | "scrubEvery" | "memory" | "driveThreads"> {
  readonly listen?: Address;
  readonly nodes?: number;
  readonly force?: true;
}

export interface HostFacts {
  readonly name: string;
  readonly coreCount: number;
  readonly memoryBytes: number;
  readonly hasSystemd: boolean;
  /** Those of the drives that do not rotate. */
  readonly flash: readonly string[];
  /** The drives of each server that the host has already. */
  readonly shares: readonly (readonly string[])[];
  /** Those servers have their files, so they need no defaults. */
  readonly isConfigured: boolean;
}

/** With two drives, a server outlasts the loss of one. */
const perNode = { drives: 2, cores: 4, memoryBytes: 4 * 2 ** 30 };
const defaultCountMax = 8;
/** The port between two servers is that of the dashboard. */
const portStep = 2;

function defaultCount(driveCount: number, { coreCount, memoryBytes, flash, hasSystemd }: HostFacts): number {
  // Any server may have to vote, so each gets flash for its state if the host has some.
  const countMax = Math.min(defaultCountMax, flash.length || Infinity);
  const count = Math.min(driveCount / perNode.drives, coreCount / perNode.cores, memoryBytes / perNode.memoryBytes, countMax);
  // Of two servers, neither can take over from the other.
  return count >= 3 && hasSystemd ? Math.floor(count) : 1;
}

function sharesOf({ data = [], nodes }: ServerSetupFlags, host: HostFacts): readonly (readonly string[])[] {
  const { shares } = host;
  if (shares.length > 0 && nodes !== undefined && nodes !== shares.length) {
    throw new CfsError("EXISTS", `this host has ${counted(shares.length, "server")}, and this command asks for ${nodes}`, {
      details: { next: "leave out --nodes; to change the number, take the host out of the cluster, and join with empty drives" },
    });
  }
  const count = shares.length > 0 ? shares.length : (nodes ?? defaultCount(data.length, host));
  if (count === 1) return [data];
  if (!host.hasSystemd)
    throw new UsageError("several servers on a host need systemd", "use --nodes 1, or run each by: cfs server join --label host=NAME");
  if (data.length === 0 && shares.length > 0) return shares;
  const twice = data.find((path, index) => data.indexOf(path) !== index);
  if (twice !== undefined) throw new UsageError(`${twice} is given twice; each drive needs its own directory`);
  const dealt = Array.from({ length: count }, (_, at) => (shares[at] ?? []).filter((path) => data.includes(path)));
  const isFlash = (path: string): boolean => host.flash.includes(path);
  const fresh = data.filter((one) => !shares.flat().includes(one));
  // Flash is spread evenly, and the disks then even out the numbers.
  for (const path of [...fresh.filter(isFlash), ...fresh.filter((one) => !isFlash(one))]) {
    const loadOf = (share: readonly string[]): number => (isFlash(path) ? share.filter(isFlash) : share).length;
    dealt.reduce((one, other) => (loadOf(other) < loadOf(one) ? other : one)).push(path);
  }
  if (dealt.some(({ length }) => length === 0))
    throw new UsageError(`one of ${count} servers would have no drive`, "name all drives of the host with --data, or use fewer --nodes");
  return dealt;
}

function shifted({ host, port }: Address, index: number): Address {
  const own = port === 0 ? 0 : port + portStep * index;
  if (own > 65_535) throw new UsageError(`server ${index + 1} of this host would need port ${own}; begin with a lower port than ${port}`);
  return { host, port: own };
}

function mustFitMemory(memory: string, serverCount: number, usableBytes: number): void {
  const bytes = serverCount * memoryBytesOf(memory, { usableBytes, serverCount, requestBytes: 0 });
  if (bytes <= usableBytes) return;
  const text = `${counted(serverCount, "server")} with --memory ${memory} would take ${formatBytes(bytes)} of ${formatBytes(usableBytes)}`;
  throw new UsageError(text, "--memory is for each server; lower it, or leave it out");
}

/** The flags of each server. */
export function planHost(flags: ServerSetupFlags, host: HostFacts): ServerSetupFlags[] {
  const [devices, shares] = [pairDevices(flags.data ?? [], flags.device), sharesOf(flags, host)];
  if (flags.memory !== undefined) mustFitMemory(flags.memory, shares.length, host.memoryBytes);
  if (shares.length === 1) return [flags];
  const driveThreads = Math.min(256, Math.ceil(host.coreCount / shares.length));
  const defaults: ServerSetupFlags = host.isConfigured ? {} : { listen: { host: "0.0.0.0", port: defaultPort }, label: [], driveThreads };
  const { listen, http, advertise, label, shards, ...common } = { ...defaults, ...flags };
  return shares.map((data, index) => ({
    ...common,
    data,
    ...(devices.size > 0 && { device: data.flatMap((path) => devices.get(path)?.path ?? []) }),
    ...(index === 0 && shards !== undefined && { shards }),
    ...(listen && { listen: shifted(listen, index) }),
    ...(http && { http: shifted(http, index) }),
    ...(advertise && { advertise: advertise.map((address) => shifted(address, index)) }),
    ...(label && { label: hostNameOf({ labels: label }) === undefined ? [...label, hostLabel(host.name)] : label }),
  }));
}
