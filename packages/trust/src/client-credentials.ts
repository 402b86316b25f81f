/**
 * What a user's machine keeps of a cluster: the content of `~/.cfs/CLUSTER/credentials.json`, with
 * mode 0600.
 */
import { CfsError } from "@cfs/core";
import { Fields } from "./fields.ts";
import { isGrant } from "./identity.ts";
import type { Grant } from "./identity.ts";

const format = 1;

export interface ClientCredentials {
  readonly clusterId: string;
  readonly id: string;
  readonly grants: readonly Grant[];
  /** HOST:PORT of nodes of the cluster, as this machine knows them. */
  readonly addresses: readonly string[];
  /** PEM. */
  readonly authorities: readonly string[];
  readonly key: string;
  readonly certificate: string;
  /**
   * Only a ticket of Kerberos renews a certificate that has these. A server is cfs/HOST by its own
   * name if that is listed, and otherwise by the first one.
   */
  readonly kerberosHosts?: readonly string[];
  /** Only an identity token renews it. */
  readonly isByIdentity?: true;
}

/** Beside the present ones: names that the user has typed, and addresses of the past. */
const otherAddressesMax = 32;

/** The present addresses come first, so that nobody waits for those that servers have left. */
export function withAddresses(known: readonly string[], present: readonly string[]): string[] {
  const first = new Set(present);
  // Only these tell a cluster on this machine from a server without certificates.
  const isLocal = (address: string): boolean => /^(127\.|localhost:|\[::1\]:)/.test(address);
  const others = known.filter((address) => !first.has(address)).toSorted((a, b) => Number(isLocal(b)) - Number(isLocal(a)));
  return [...first, ...others.slice(0, otherAddressesMax)];
}

export function encodeCredentials(credentials: ClientCredentials): string {
  return `${JSON.stringify({ format, ...credentials }, null, 2)}\n`;
}

export function decodeCredentials(text: string, path: string): ClientCredentials {
  const fields = Fields.parse(text, path);
  fields.format(format);
  const grants = fields.texts("grants");
  if (!grants.every(isGrant)) throw new CfsError("CORRUPT", `${path} is damaged: it has an unknown grant`);
  return {
    clusterId: fields.text("clusterId"),
    id: fields.text("id"),
    grants,
    addresses: fields.texts("addresses"),
    authorities: fields.texts("authorities"),
    key: fields.text("key"),
    certificate: fields.text("certificate"),
    ...(fields.has("kerberosHosts") && { kerberosHosts: fields.texts("kerberosHosts") }),
    ...(fields.has("isByIdentity") && { isByIdentity: true as const }),
  };
}
