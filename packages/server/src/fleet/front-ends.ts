/** The mounts and gateways of a cluster, each with what it last said of itself. Pure. */
import type { Gateway } from "@cfs/api";
import type { HostFigures } from "@cfs/core";
import type { GatewayCard } from "@cfs/session";
import type { SessionInfo, WatchedMount } from "@cfs/session/server";

export interface FrontEnd extends Pick<SessionInfo, "clientId" | "host" | "version" | "tenantId"> {
  readonly state: Gateway["state"];
  /** Null for a mount. Without `servedCount`, nobody knows what it serves. */
  readonly gateway: GatewayCard | null;
  readonly figures: HostFigures | null;
  readonly ageMs: number;
}

/** Three reports of a mount are missing then. */
export const staleMs = 15_000;

/** A gateway that is away, or of release 0.2.0, is known only by the name of its session. */
export function gatewayNamed(name: string): GatewayCard | null {
  const card = (kind: GatewayCard["kind"], address: string): GatewayCard => ({ kind, address, serves: [] });
  const s3 = /^s3 gateway on (\S{1,256})$/.exec(name);
  if (s3 !== null) return card("s3", s3[1] ?? "");
  const nfs = /^nfs gateway on port (\d{1,5})\b/.exec(name);
  if (nfs !== null) return card("nfs", `:${nfs[1]}`);
  const smb = /^\/run\/cfs-smb\/([^/]{1,64})-(\d{1,5})\/share$/.exec(name);
  if (smb !== null) return card("smb", `${smb[1]}:${smb[2]}`);
  return /^(cfs )?gateway nbd\b/.test(name) ? card("nbd", "") : null;
}

export function frontEndsOf(sessions: readonly SessionInfo[], watched: readonly WatchedMount[], nowMs: number): FrontEnd[] {
  const reports = new Map(watched.map(({ clientId, load }) => [clientId, load.front]));
  return sessions.map(({ clientId, host, mountpoint, version, tenantId, isConnected, isSuspended }) => {
    const report = reports.get(clientId);
    const ageMs = Math.floor(nowMs - (report?.atMs ?? nowMs));
    const state = isSuspended || ageMs > staleMs ? "silent" : isConnected ? "connected" : "away";
    return {
      clientId,
      host,
      version,
      tenantId,
      state,
      ageMs,
      figures: report?.host ?? null,
      gateway: report?.gateway ?? gatewayNamed(mountpoint),
    };
  });
}
