/**
 * A session as its server keeps it in memory: how long others wait for it, and who fits beside it.
 */
import { CfsError, formatCount } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { sessionVersionWithSnapshots } from "../format/session-format.ts";
import type { Hello } from "../format/session-format.ts";
import type { Rejected } from "./link-owner.ts";
import type { SessionLink } from "./session-link.ts";

/**
 * A client that lost its connection keeps its leases for this long, and longer while there is no
 * other: until then nothing can have changed. One that is connected and says nothing keeps them
 * until somebody waits for what it has.
 */
export const leaseMs = 3_000;
/** The same for a client that connects again. One slow server holds it up on all the others. */
export const returnMs: number = 3 * leaseMs;
/** Each costs some MiB while it works. */
export const sessionsMax = 16_384;

export interface ActiveSession {
  readonly clientId: ClientId;
  readonly hello: Pick<Hello, "host" | "mountpoint" | "isAlone" | "isRepeatable" | "version" | "knowsRoutes" | "sharesWork">;
  readonly tenantId: string;
  /** The release of its program; empty while that is not known. */
  version: string;
  /** From the fence until the next hello. The log says so for longer: until the client resumes. */
  isSuspended: boolean;
  /** As far as this server knows, a supervisor lives that would start another worker. */
  hasSupervisor: boolean;
  readonly sinceMs: number;
  /** Sent to the client, which has not yet said that it got them: sent again when it comes back. */
  rejections: Rejected[];
  link: SessionLink | null;
  /** When an earlier connection last heard it. Its leases may count from then. */
  heardMs: number;
  /** Null while it has a connection, and when nobody has to wait for the next one. */
  lastLink: (Pick<SessionLink, "isConnecting" | "hasTimedOut"> & { readonly endedMs: number }) | null;
}

/** A session, or a hello that is about to get one. */
export type Neighbour = Pick<ActiveSession, "hello" | "link">;

export function patienceOf({ isConnecting }: Pick<SessionLink, "isConnecting">): number {
  return isConnecting ? returnMs : leaseMs;
}

/**
 * Until when a session without a connection keeps its leases. A dead machine closes no connection.
 * So a close under a supervisor means that only the worker has ended, and the next one is starting.
 */
export function keptUntilMs({ lastLink, hasSupervisor }: ActiveSession): number {
  if (lastLink === null) return 0;
  return lastLink.endedMs + (hasSupervisor && !lastLink.hasTimedOut ? returnMs : patienceOf(lastLink));
}

/** The first two releases do not tell their version, but differ in their sessions. */
export function impliedVersion({ version, tellsVersion }: Hello): string {
  if (tellsVersion === true) return "";
  return version < sessionVersionWithSnapshots ? "0.1.0" : "0.2.0";
}

/**
 * A kernel with a write-back cache takes the size of files from nobody else, so such a mount has to
 * be alone. `other`: any other session that is not suspended. If one is alone, it is that one.
 */
export function mustFit({ isAlone }: Pick<Hello, "isAlone">, other: Neighbour | undefined): void {
  if (other === undefined || !(isAlone || other.hello.isAlone)) return;
  const { host, mountpoint } = other.hello;
  const who = mountpoint === "" ? host : `${host}:${mountpoint}`;
  if (other.link === null) throw new CfsError("AGAIN", `${who} lost its connection; it keeps its session for a few seconds`);
  throw new CfsError(
    "BUSY",
    isAlone
      ? `${who} has mounted this file system, and only one mount at a time is possible; unmount it there first (after a lazy unmount: end the programs that still use it)`
      : `${who} has mounted this file system for itself alone; unmount it there first`,
  );
}

export function mustHaveRoom(count: number): void {
  if (count < sessionsMax) return;
  // Only the text of an error reaches the client.
  const text = `this file system has ${formatCount(sessionsMax)} mounts and gateways, which is the limit`;
  throw new CfsError("BUSY", `${text}; unmount one, or let machines share an NFS gateway; see: cfs admin client list`);
}
