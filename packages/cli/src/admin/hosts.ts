/** Hosts in the admin commands: an argument that names a server or a host, and their states. */
import type { Node } from "@cfs/api";
import { CfsError, hostNameOf, shellWord, shownText } from "@cfs/core";
import { numberBetween, parseAddress, UsageError } from "../input/parse.ts";
import type { AdminClient } from "./admin-client.ts";

/** The number of a server, or the name or address of a host. */
export type Target = number | string;

export interface Chosen {
  readonly numbers: readonly [number, ...number[]];
  /** "server 3" or "host n1". */
  readonly name: string;
  /** For the next command. */
  readonly word: string;
}

const namedHostsMax = 5;

export function parseTarget(text: string): Target {
  if (/^[\s+-]*\d*(?:[.,]\d*)?\s*$/.test(text)) return numberBetween(1, 1_000_000)(text);
  if (/^[!-~]{1,255}$/.test(text.trim())) return text.trim();
  throw new UsageError("expected the number of a server or the name of a host, as in: cfs admin node list");
}

export async function chooseServers(admin: Pick<AdminClient, "nodeList">, target: Target): Promise<Chosen> {
  if (typeof target === "number") return { numbers: [target], name: `server ${target}`, word: String(target) };
  const { nodes } = await admin.nodeList();
  const named = nodes.filter((node) => hostNameOf(node) === target);
  const found = named.length > 0 ? named : nodes.filter(({ address }) => parseAddress(address).host === target);
  // Each rack may have its own "host=top", and hosts behind NAT share an address.
  const labels = [...new Set(found.flatMap((node) => node.labels))];
  const unit = ["zone", "rack", "host"].find((name) => labels.filter((one) => one.startsWith(`${name}=`)).length > 1);
  if (unit !== undefined) {
    throw new CfsError("INVALID", `${target} stands for several hosts: its servers differ in the label ${unit}`, {
      details: { next: "name each server by its number, from: cfs admin node list" },
    });
  }
  const [first, ...others] = found.map(({ number }) => number);
  if (first !== undefined) return { numbers: [first, ...others], name: `host ${target}`, word: shellWord(target) };
  throw new CfsError("NOT_FOUND", `there is no host ${target} in this cluster`, {
    details: { next: "use a number, an address without its port, or the name behind host= from: cfs admin node list" },
  });
}

/** "2 of 3 up; n2 is down". */
export function hostsText(nodes: readonly Node[]): string {
  const hosts = Map.groupBy(nodes, (node) => hostNameOf(node) ?? `that of server ${node.number}`);
  const troubles = [...hosts].flatMap(([name, own]) => {
    const upCount = own.filter(({ state }) => state === "NODE_UP").length;
    if (upCount === own.length) return [];
    return `${shownText(name)} ${upCount === 0 ? "is down" : `runs ${upCount} of ${own.length} servers`}`;
  });
  return [`${hosts.size - troubles.length} of ${hosts.size} up`, ...troubles.slice(0, namedHostsMax)].join("; ");
}
