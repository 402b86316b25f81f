/**
 * Says whether the host in a URL names the cluster of a connection. Only `cfs agent` uses this.
 * It asks the resolver, and sends nothing to that host.
 */
import { areAmong } from "@cfs/client";
import { assert, parseServers, UsageError } from "@cfs/core";
import type { Address } from "@cfs/core";
import type { FileSystem } from "./api.ts";
import { connectionsOfFileSystems } from "./file-system.ts";

const serversMax = 64;

/** Empty if the text is no list of addresses. */
function addressesIn(text: string): readonly Address[] {
  try {
    const { others, ...first } = parseServers(text);
    return [first, ...others];
  } catch (reason) {
    if (reason instanceof UsageError) return [];
    throw reason;
  }
}

/** `text`: HOST[:PORT], or several with commas, of which each must be a server of the cluster. */
export async function areOwnServers(fs: FileSystem, text: string): Promise<boolean> {
  const connection = connectionsOfFileSystems.get(fs);
  assert(connection !== undefined, "the library has made the connection");
  const named = addressesIn(text);
  if (named.length === 0 || named.length > serversMax) return false;
  return (await areAmong(named, connection.connected.ways.servers.all.flatMap(addressesIn))).every(Boolean);
}
