/**
 * The session of a child process that ends with its server. No user has such a mount, and nobody
 * comes back for its changes.
 *
 *     id: 16 random hex digits, and the mark
 *
 * The id says it, because after a crash the next coordinator knows nothing else of a session. The
 * mark gives no right: a client that takes it only loses its own session sooner.
 */
import type { ClientId, Random } from "@cfs/core";

const mark = Buffer.from("cfschild").toString("hex");

export function newChildSession(random: Random): ClientId {
  return `${Buffer.from(random.bytes(new Uint8Array(8))).toString("hex")}${mark}` as ClientId;
}

export function isChildSession(clientId: string): boolean {
  return clientId.endsWith(mark);
}
