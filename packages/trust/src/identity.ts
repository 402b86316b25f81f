/**
 * Who a certificate belongs to, and the URI in which it says so:
 *
 *     cfs://CLUSTER/node/ID
 *     cfs://CLUSTER/client/ID?grants=admin+root
 *
 * The authority writes this URI itself and never copies it from a request. So a certificate names
 * exactly one cluster, one role and one id.
 */
import { isTenantGrant, parseIdsGrant } from "@cfs/core";
import { isManageGrant } from "./managed-path.ts";
import { isTenantAdminGrant } from "./role-grants.ts";

export const roles = ["node", "client"] as const;
export type Role = (typeof roles)[number];

/**
 * root: user 0 of this machine is root in the file system. admin: may manage the cluster.
 * viewer, operator and tenant-admin:ID: a part of what admin may do, and no access to files.
 * ids:FIRST-LAST: the machine may act as these users and groups only.
 * manage:PATH: it may make some admin calls below this directory.
 * tenant:ID: it reaches only the directory of this tenant. A release that does not know a grant
 * rejects the whole certificate, so it never takes this machine for one without that limit.
 */
export const grantNames = ["admin", "operator", "viewer", "root"] as const;
export type Grant =
  | (typeof grantNames)[number]
  | `ids:${number}-${number}`
  | `tenant:${string}`
  | `tenant-admin:${string}`
  | `manage:${string}`;
/** For messages. */
export const grantKinds = "viewer, operator, admin, tenant-admin:NAME, root, ids:FIRST-LAST and manage:PATH";

/** Who is at the other end of a connection. */
export interface PeerIdentity {
  readonly role: Role;
  /** 32 hex digits. */
  readonly id: string;
  readonly grants: readonly Grant[];
  /** Who has signed in with the login provider. A machine has none. */
  readonly person?: string;
  /** What identifies that person at the provider. */
  readonly subject?: string;
}

export interface NamedIdentity extends PeerIdentity {
  readonly clusterId: string;
}

const pattern =
  /^cfs:\/\/(?<clusterId>[0-9a-f]{32})\/(?<role>node|client)\/(?<id>[0-9a-f]{32})(?:\?grants=(?<grants>[\w:./-]+(?:\+[\w:./-]+)*))?$/;

export function isGrant(text: string): text is Grant {
  return (
    (grantNames as readonly string[]).includes(text) ||
    parseIdsGrant(text) !== null ||
    isTenantGrant(text) ||
    isManageGrant(text) ||
    isTenantAdminGrant(text)
  );
}

export function identityUri({ clusterId, role, id, grants }: NamedIdentity): string {
  return `cfs://${clusterId}/${role}/${id}${grants.length === 0 ? "" : `?grants=${[...grants].sort().join("+")}`}`;
}

/** Null for anything that is not exactly such a URI. */
export function parseIdentityUri(uri: string): NamedIdentity | null {
  const parts = pattern.exec(uri)?.groups;
  if (parts === undefined) return null;
  const grants = parts["grants"]?.split("+") ?? [];
  if (!grants.every(isGrant)) return null;
  return { clusterId: parts["clusterId"] as string, role: parts["role"] as Role, id: parts["id"] as string, grants };
}
