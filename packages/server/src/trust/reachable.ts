/** Where other machines find this server: what tokens say, and what clients remember. */
import { networkInterfaces } from "node:os";
import { formatAddress } from "@cfs/core";
import type { Address } from "@cfs/rpc";

const everywhere: ReadonlySet<string> = new Set(["0.0.0.0", "::"]);
const usualNames: readonly string[] = ["127.0.0.1", "localhost"];
const addressesMax = 4;

/** `advertised`: what the operator says; if that is nothing, the addresses of this machine. */
export function reachableAt(listen: Address, advertised: readonly Address[]): readonly string[] {
  if (advertised.length > 0) return advertised.map(({ host, port }) => formatAddress({ host, port: port || listen.port }));
  if (!everywhere.has(listen.host)) return [formatAddress(listen)];
  const found = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(({ internal, family, address }) => !internal && (family === "IPv4" || (listen.host === "::" && !address.startsWith("fe80"))));
  return found.slice(0, addressesMax).map(({ address }) => formatAddress({ host: address, port: listen.port }));
}

/** Where the other nodes reach this one: the first of these addresses. */
export function ownAddress(listen: Address, advertised: readonly Address[]): string {
  return reachableAt(listen, advertised)[0] ?? formatAddress({ host: "127.0.0.1", port: listen.port });
}

/** How programs on this machine call it. */
export function localNames({ host, port }: Address): readonly string[] {
  const names = everywhere.has(host) || usualNames.includes(host) ? usualNames : [host];
  return names.map((name) => formatAddress({ host: name, port }));
}
