/** Which address of a gateway a client probably reaches. A layout can name only numbers. */
import { lookup } from "node:dns/promises";
import { BlockList, isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { CfsError } from "@cfs/core";
import type { Peer } from "../rpc/dispatcher.ts";

const networksMax = 32;

/** The networks of an offer. `host` is null, or a wildcard, for all addresses of this machine. */
export async function networksOf(host: string | null): Promise<string[]> {
  if (host !== null && host !== "0.0.0.0" && host !== "::") {
    const { address, family } = await lookup(host).catch((cause: unknown) => {
      const next = "name the address at which clients reach this gateway: --advertise ADDRESS";
      throw new CfsError("NOT_FOUND", `the name ${host} has no address`, { cause, details: { next } });
    });
    return [`${address}/${family === 4 ? 32 : 128}`];
  }
  return Object.values(networkInterfaces())
    .flatMap((list) => list ?? [])
    .filter(({ family, scopeid }) => family === "IPv4" || (host !== "0.0.0.0" && scopeid === 0))
    .flatMap(({ cidr }) => cidr ?? [])
    .slice(0, networksMax);
}

export function addressOf(network: string): string {
  return network.slice(0, network.indexOf("/"));
}

function isLoopback(address: string): boolean {
  return address.startsWith("127.") || address === "::1";
}

/** Prefers the network of the client, and then that of the address which it has mounted. */
export function addressFor({ address, localAddress }: Peer, networks: readonly string[], isThisMachine: boolean): string | null {
  const family = isIP(address) === 6 ? "ipv6" : "ipv4";
  const mayLoop = isThisMachine && isLoopback(address);
  const usable = networks.filter((one) => isIP(addressOf(one)) === isIP(address) && (mayLoop || !isLoopback(addressOf(one))));
  const around = (inside: string): string | undefined =>
    usable.find((network) => {
      const subnet = new BlockList();
      subnet.addSubnet(addressOf(network), Number(network.split("/")[1]), family);
      return subnet.check(inside, family);
    });
  const best = around(address) ?? around(localAddress ?? address) ?? usable[0];
  return best === undefined ? null : addressOf(best);
}
