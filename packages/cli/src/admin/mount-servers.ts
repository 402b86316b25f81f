/** The servers that the mounts of this machine know. A mount learns all of its cluster. */
import { listCfsMounts } from "@cfs/core";
import type { MountEntry } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import { formatAddress, parseServers } from "../input/parse.ts";
import type { Address, ServerAddress } from "../input/parse.ts";

const timeoutMs = 2_000;

export const allOf = ({ others, ...first }: ServerAddress): Address[] => [first, ...others];

/** Those of its source come first, because the first address chooses the certificate. */
export async function serversOfMount(mount: MountEntry): Promise<ServerAddress> {
  const named = allOf(parseServers(mount.source)).map(formatAddress);
  // A mount that is old, stopped, or of another user says nothing.
  const learned = await callMount<string[]>(mount, { method: "servers", args: {} }, { signal: AbortSignal.timeout(timeoutMs) }).catch(
    () => [],
  );
  return parseServers([...new Set([...named, ...learned])].join());
}

/** All servers of the clusters that have one of these, as far as mounts know them. */
export async function serversBeside(server: ServerAddress): Promise<Address[]> {
  const named = new Set(allOf(server).map(formatAddress));
  // Another program may have written a source that is no address.
  const answers = await Promise.allSettled(listCfsMounts().map(serversOfMount));
  const clusters = answers.map((answer) => (answer.status === "fulfilled" ? allOf(answer.value) : []));
  return clusters.filter((all) => all.some((one) => named.has(formatAddress(one)))).flat();
}
