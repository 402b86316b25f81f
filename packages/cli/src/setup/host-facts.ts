/** Reads what host-plan.ts needs to know of this machine, and finds the files for its plan. */
import { hostname } from "node:os";
import { CfsError, hostNameOf, usableCoreCount, usableMemoryBytes } from "@cfs/core";
import { holdFileSystem } from "@cfs/trust";
import { serverOptions } from "../commands/server.ts";
import { configuredInstances, type Instance, instanceAt, onlyInstance, textOf } from "./config-files.ts";
import { nodeAt } from "./device-names.ts";
import { planHost, type ServerSetupFlags } from "./host-plan.ts";
import { hasSystemd } from "./systemd.ts";

export interface PlannedServer extends Instance {
  readonly flags: ServerSetupFlags;
}

/** Drives outlast the files in /etc. The server reports an identity that is damaged. */
function sharesOnDrives(data: readonly string[]): string[][] {
  const nodeOf = (path: string): number => Number(/"node":\s*(\d+)/.exec(textOf(`${path}/identity.json`))?.[1] ?? 1);
  const used = data.filter((path) => holdFileSystem([path]));
  return [...Map.groupBy(used, nodeOf)].toSorted(([one], [other]) => one - other).map(([, share]) => share);
}

/** Commands would take a name without letters for the number of a server. */
function ownName(): string {
  const name = hostname().replaceAll(/[^\w.-]/g, "-");
  return (/[a-z]/i.test(name) ? name : `host-${name}`).slice(0, 64);
}

export async function planServers(flags: ServerSetupFlags): Promise<PlannedServer[]> {
  const found = configuredInstances();
  const isAlone = found[0] === onlyInstance;
  // The first file is written last, so without it a set-up was interrupted.
  const isConfigured = isAlone || found[0]?.config === instanceAt(0).config;
  const known = isConfigured && !isAlone ? await Promise.all(found.map(({ config }) => serverOptions({ config }, "join"))) : [];
  const { data = [] } = flags;
  const { kernelClassOf } = await import("@cfs/server");
  const nodes = flags.device?.map(nodeAt) ?? [];
  const classes = await Promise.all(data.map((path, at) => kernelClassOf({ path, device: nodes[at] ? { facts: nodes[at] } : null })));
  const plan = planHost(flags, {
    name: known.map(hostNameOf)[0] ?? ownName(),
    coreCount: usableCoreCount(),
    memoryBytes: usableMemoryBytes(),
    flash: data.filter((_, at) => classes[at] === "ssd"),
    hasSystemd: hasSystemd(),
    shares: isAlone ? [data] : isConfigured ? known.map(({ data: present, namedData = present }) => namedData) : sharesOnDrives(data),
    isConfigured,
  });
  const placeOf = (index: number): Instance =>
    (isConfigured ? found[index] : null) ?? (plan.length === 1 ? onlyInstance : instanceAt(index));
  const servers = plan.map((own, index) => ({ ...placeOf(index), flags: own }));
  const stray = found.find(({ config }) => !servers.some((one) => one.config === config));
  if (stray === undefined) return servers;
  throw new CfsError("EXISTS", `${stray.config} is left from a set-up with more servers`, {
    details: { next: "repeat that command with its --data and --nodes, or remove the file" },
  });
}
