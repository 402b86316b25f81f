/** Joins the notices with the parts of a real node. */
import { maintenanceService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { NodeCallsParts, OpenDrives } from "@cfs/drives";
import type { Replicas } from "@cfs/engine";
import { addressOf, callUnary } from "@cfs/rpc";
import { ownHealth } from "../admin/own-health.ts";
import type { OwnFacts } from "../admin/own-health.ts";
import type { Sight } from "../admin/reasons.ts";
import { NodeNotices } from "./node-notices.ts";
import type { NodeNoticesParts } from "./node-notices.ts";
import type { Margins } from "./standing.ts";

export interface OpenNoticesParts extends NodeCallsParts, Pick<NodeNoticesParts, "keys" | "random" | "logger"> {
  readonly drives: OpenDrives;
  readonly replicas: Pick<Replicas, "self" | "leader" | "voters" | "map">;
  readonly isUp: (node: number) => boolean;
  readonly facts: () => OwnFacts;
  readonly coordinator: () => { sight(): Sight; readonly margins: Margins } | null;
}

export interface NoticeOptions {
  readonly home: string;
  readonly authoritySecret: string | null;
}

export function openNotices(parts: OpenNoticesParts, { home, authoritySecret: file }: NoticeOptions): NodeNotices {
  const { drives, replicas, isUp, facts, coordinator, clock, security } = parts;
  return new NodeNotices({
    ...parts,
    self: replicas.self,
    drives: () => drives.list,
    secretPlace: { home, clusterId: drives.clusterId, file },
    neighbourhood: () => {
      const nodes = (replicas.map?.nodes ?? []).flatMap(({ number, state }) => (state === "removed" ? [] : number));
      return { leader: replicas.leader, voters: replicas.voters, nodes, isUp };
    },
    sight: () => {
      const status = facts().lostMajority === null ? coordinator() : null;
      return status && { ...status.sight(), ...status.margins };
    },
    ownReasons: () => ownHealth({ ...facts(), hasCoordinator: false }).reasons,
    // Exchanges are rare, so none keeps its connection.
    call: async (node, request, timeoutMs) => {
      const address = parts.addressOf(node);
      if (address === null) throw new CfsError("UNREACHABLE", `the address of server ${node} is not known`);
      return await callUnary({ clock, security: security() }, addressOf(address), maintenanceService.notices, request, { timeoutMs });
    },
  });
}
