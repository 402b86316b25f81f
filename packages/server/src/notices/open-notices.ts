/** Joins the notices with the parts of a real node. */
import { maintenanceService, mayFailOf } from "@cfs/api";
import { CfsError, hostNameOf } from "@cfs/core";
import type { DiskRegistry, NodeCallsParts, OpenDrives } from "@cfs/drives";
import type { Replicas } from "@cfs/engine";
import { addressOf, callUnary } from "@cfs/rpc";
import type { NodeDetails } from "../admin/details.ts";
import { ownHealth } from "../admin/own-health.ts";
import type { OwnFacts } from "../admin/own-health.ts";
import type { Sight } from "../admin/reasons.ts";
import { NodeNotices } from "./node-notices.ts";
import type { NodeNoticesParts } from "./node-notices.ts";

export interface OpenNoticesParts extends NodeCallsParts, Pick<NodeNoticesParts, "keys" | "random" | "logger"> {
  readonly drives: OpenDrives;
  readonly replicas: Pick<Replicas, "self" | "leader" | "voters" | "map">;
  readonly isUp: (node: number) => boolean;
  readonly facts: () => OwnFacts;
  readonly coordinator: () => (Pick<NodeDetails, "nodes" | "protection"> & { sight(): Sight }) | null;
  readonly disks: () => Pick<DiskRegistry, "of">;
}

export interface NoticeOptions {
  readonly home: string;
  readonly authoritySecret: string | null;
  /** It starts without a drive if that is safe, and can send a notice without any drive. */
  readonly isUnattended?: boolean | undefined;
}

export function openNotices(parts: OpenNoticesParts, { home, authoritySecret: file, isUnattended }: NoticeOptions): NodeNotices {
  const { drives, replicas, isUp, facts, coordinator, clock, security } = parts;
  return new NodeNotices({
    ...parts,
    self: replicas.self,
    hasHomeCopy: isUnattended === true,
    drives: () => drives.list,
    secretPlace: { home, clusterId: drives.clusterId, file },
    neighbourhood: () => {
      const nodes = (replicas.map?.nodes ?? []).flatMap(({ number, state }) => (state === "removed" ? [] : number));
      return { leader: replicas.leader, voters: replicas.voters, nodes, isUp };
    },
    sight: () => {
      const status = facts().lostMajority === null ? coordinator() : null;
      if (status === null) return null;
      const hosts = new Map(
        status.nodes.map((one) => [one.number, hostNameOf(one) ?? (parts.disks().of(one.number)?.host || one.address)]),
      );
      return { ...status.sight(), hosts, mayFail: mayFailOf(status.protection, hosts.size) };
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
