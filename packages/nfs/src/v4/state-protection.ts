/**
 * Binds the state of a client to the principal that has made it (RFC 8881, section 2.10.8.3).
 *
 * Invariant: no other principal makes or ends a session of the client, or reclaims its locks. With
 * SP4_MACH_CRED, a session also takes calls only on connections that this principal has named.
 */
import { isWeaker, senderOf } from "../kerberos/flavors.ts";
import type { Call } from "../rpc/dispatcher.ts";
import type { XdrWriter } from "../rpc/xdr-format.ts";
import { refusal } from "../status.ts";
import { bitmapOf, readBitmap } from "./attributes.ts";
import type { Client, StateProtection } from "./client-table.ts";
import type { Compound } from "./compound.ts";

const how = { none: 0, machine: 1 };
/** BIND_CONN_TO_SESSION, EXCHANGE_ID, CREATE_SESSION, DESTROY_SESSION and DESTROY_CLIENTID. */
const guardedOperations = [41, 42, 43, 44, 57];

/**
 * Goes before the name of a client in its key, and so into the records for a restart. A name has
 * only bytes, so it cannot imitate the brackets.
 */
export function scopeOf({ principal }: Call): string {
  return principal === null ? "" : `\u27e8${principal.name}\u27e9`;
}

export function readProtection({ args, principal }: Call): StateProtection | null {
  const wanted = args.u32();
  if (wanted === how.none) return principal && { principal: principal.name, connections: null };
  if (wanted !== how.machine || principal === null || isWeaker(principal, "krb5i")) throw refusal("INVAL");
  // The reply says which of the client's wishes count.
  readBitmap(args);
  readBitmap(args);
  return { principal: principal.name, connections: new WeakSet() };
}

export function writeProtection(reply: XdrWriter, { protection }: Client): void {
  if (protection?.connections) reply.u32(how.machine).words(bitmapOf(guardedOperations)).words([]);
  else reply.u32(how.none);
}

/** For the guarded operations. Their connection may carry the client's calls from then on. */
export function mustOwn({ call, parts }: Pick<Compound, "call" | "parts">, { protection }: Client): void {
  if (protection === null) return;
  const { principal, peer } = call;
  if (principal?.name !== protection.principal || (protection.connections !== null && isWeaker(principal, "krb5i"))) {
    parts.shares.refusals.add("principal", { client: peer.address, sender: senderOf(principal), owner: protection.principal });
    throw refusal("WRONG_CRED");
  }
  protection.connections?.add(peer);
}
