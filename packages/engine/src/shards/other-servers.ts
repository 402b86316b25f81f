/** Joins the sessions of this node with those of the other nodes that serve. */
import { CfsError } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { ownerOf, shardOf } from "@cfs/namespace";
import type { LockedFile, OtherServers, SessionServer, Sharing, TakenLocks } from "@cfs/session/server";
import type { Shards } from "./shards.ts";

export interface OtherServersParts {
  readonly shards: Shards;
  readonly sessions: () => SessionServer;
  readonly sharing: Sharing;
  readonly usages: OtherServers["usages"];
  readonly addressOf: (node: number) => string | null;
}

export function otherServers({ shards, sessions, sharing, usages, addressOf }: OtherServersParts): OtherServers {
  const { team } = shards;
  const { epoch, present, dark, others, isCoordinator } = team;
  const callsOf = team.offer({
    hasSession: (clientId: ClientId) => sessions().has(clientId),
    // A coordinator of an older release ignores the last argument, and ends the session.
    endSession: (clientId: ClientId, why: string, maySuspend?: boolean) =>
      maySuspend === true ? sessions().departures.suspend(clientId, why) : sessions().evict(clientId, why),
    fenceSession: (clientId: ClientId, why: string, isSuspended?: boolean) =>
      sessions().departures.fence(clientId, why, isSuspended === true),
    suspendedSession: (clientId: ClientId, takenLocks: TakenLocks) => sharing.suspend(clientId, takenLocks),
    noteTaken: (clientIds: readonly ClientId[], file: LockedFile) => sessions().departures.suspensions.noteTaken(clientIds, file),
    forgetSession: (clientId: ClientId) => sessions().departures.forget(clientId),
  });
  const { hasSession, endSession, noteTaken } = callsOf(team.coordinator);
  const length = others.length === 0 && team.isWhole ? 0 : shards.count;
  const servers = Array.from({ length }, (_, shard) => (team.isDark(shard) ? 0 : present.indexOf(team.ownerOf(shard))));
  return {
    isCoordinator,
    map: { epoch, others: present.slice(1).map((node) => addressOf(node) ?? ""), servers, ...(!team.isWhole && { dark }) },
    hasSession,
    suspendSession: (clientId, why) => endSession(clientId, why, true),
    noteTaken,
    fence: (...what) => Promise.all(others.map((node) => callsOf(node).fenceSession(...what))),
    suspended: (...what) => Promise.all(others.map((node) => callsOf(node).suspendedSession(...what))),
    forget: (clientId) => Promise.all(others.map((node) => callsOf(node).forgetSession(clientId))),
    read: (wanted) => shards.access(shardOf(ownerOf(wanted), shards.count)).read(wanted),
    usages: () => (isCoordinator ? usages() : Promise.reject(new CfsError("INVALID", "only the coordinator has the statistics"))),
  };
}
