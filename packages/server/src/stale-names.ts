/**
 * A name in DNS can still lead to an address that another server has taken over, as between pods.
 * Every server of the cluster passes the check of certificates, so the caller cannot notice that.
 * It would take the answers of one server for those of another, as long as the connection lasts.
 *
 * So a server refuses whoever has dialled the name of another one. The caller looks it up again.
 */
import { isIP } from "node:net";
import { CfsError } from "@cfs/core";
import type { StreamService } from "@cfs/rpc";

export interface KnownNodes {
  readonly self: number;
  readonly map: { readonly nodes: readonly { readonly number: number; readonly address: string; readonly state: string }[] } | null;
}

/** Numbers never go stale, and "localhost" is another machine for each caller. */
function isName(address: string): boolean {
  const host = address.slice(0, Math.max(0, address.lastIndexOf(":")));
  return host !== "" && host !== "localhost" && !host.startsWith("[") && isIP(host) === 0;
}

/** `own`: all that this server advertises. */
export function staleNames(known: KnownNodes, own: readonly string[]): (dialled: string, service: StreamService | null) => CfsError | null {
  const ownNames = new Set(own.map((address) => address.toLowerCase()));
  return (dialled, service) => {
    const name = dialled.toLowerCase();
    if (ownNames.has(name) || !isName(name)) return null;
    const nodes = known.map?.nodes ?? [];
    const meant = nodes.filter(({ address, state }) => state !== "removed" && address.toLowerCase() === name);
    // A server that has just joined knows no names yet, but the others know its own.
    const isNew = nodes[known.self - 1] === undefined && service === "Raft";
    if (!isNew && (meant.length === 0 || meant.some(({ number }) => number === known.self))) return null;
    return new CfsError("UNREACHABLE", `the name in ${dialled} leads to server ${known.self}, which is ${own[0]}; DNS has an old address`);
  };
}
