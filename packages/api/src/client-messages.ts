/** The records of proto/admin.proto that describe mounts. */

/** A mount that has a session with the server. */
export interface Client {
  /** 32 hex digits. */
  readonly clientId: string;
  readonly host: string;
  readonly mountpoint: string;
  /** Its address; empty while it is away. */
  readonly peer: string;
  readonly isConnected: boolean;
  readonly connectedMs: number;
  /** Parts of the tree that it works on without asking. */
  readonly leases: number;
  /** The id of the certificate that it has shown; empty without one, and while it is away. */
  readonly certificate: string;
  /** The servers that its machine reaches only through another one. */
  readonly detours: readonly { readonly toNode: number; readonly relayNode: number }[];
  /** It has been silent, and nobody waits for it. Its unsent changes count when it comes back. */
  readonly isSuspended: boolean;
}

/** A request of a mount that has waited for 250 ms or more. A list has the 100 longest. */
export interface Wait {
  /** Client ids. There are up to 8 holders, and none while it only waits behind other requests. */
  readonly waiter: string;
  readonly holders: readonly string[];
  readonly kind: "lease" | "lock";
  readonly mode: "read" | "write";
  readonly waitedMs: number;
  /** 0 for a directory together with its files. */
  readonly inode: number;
  /** From the root of the file system. Empty if it was not found, or the caller may not see it. */
  readonly path: string;
  /** Every user may list all directories above it. */
  readonly isPathPublic: boolean;
}

export type ClientListRequest = Readonly<Record<never, never>>;

export interface ClientListReply {
  readonly clients: readonly Client[];
  readonly waits: readonly Wait[];
}

export interface ClientEvictRequest {
  /** The id or its beginning, a mount point, or HOST:MOUNTPOINT. */
  readonly client: string;
}

export interface ClientEvictReply {
  /** null when the server sent none. */
  readonly client: Client | null;
}
