/** What the sessions of a server tell its other parts about mounts. */
import type { ClientId } from "@cfs/core";
import type { CacheReport } from "../format/cache-report-format.ts";

/** What a mount says about a late change that it could not apply. */
export interface ConflictReport extends Pick<SessionInfo, "clientId" | "host" | "certificate"> {
  readonly path: string;
  readonly result: string;
}

export interface SessionInfo {
  readonly clientId: ClientId;
  readonly host: string;
  readonly mountpoint: string;
  /** The release of its program; empty while that is not known. */
  readonly version: string;
  readonly peer: string;
  /** The id of its certificate; empty without one, or while it is away. */
  readonly certificate: string;
  /** Empty for a mount of no tenant, and for one that has been away since the epoch began. */
  readonly tenantId: string;
  readonly isConnected: boolean;
  /** It has been silent, and nobody waits for it. Its unsent changes count when it comes back. */
  readonly isSuspended: boolean;
  readonly sinceMs: number;
  /** Slots that it may use. */
  readonly leases: number;
  /** Null without a cache on its local disk, and while it is away. */
  readonly cache: CacheReport | null;
}

/** The server has ended a session against the will of its mount. */
export interface Eviction extends Pick<SessionInfo, "clientId" | "host" | "mountpoint"> {
  readonly why: string;
}
