/**
 * The work on drives that every node does, whether it serves or not, and the service "Maintenance"
 * by which the coordinator asks for it.
 */
import type { MaintenanceService } from "@cfs/api";
import type { CfsError } from "@cfs/core";
import { DriveSet, OwnEncryption, OwnReport } from "@cfs/drives";
import type { EngineParts } from "@cfs/engine";
import { Rebuilder } from "@cfs/engine";
import type { FileGroupLog } from "@cfs/replication";
import type { Handlers, RelayReport } from "@cfs/rpc";
import type { NodeParts } from "./node.ts";

export interface UpkeepParts extends NodeParts, Pick<EngineParts, "own" | "connectDrives"> {
  readonly log: FileGroupLog;
  readonly relayed: () => readonly RelayReport[];
}

export interface Upkeep {
  readonly driveSet: DriveSet;
  readonly ownReport: OwnReport;
  readonly encryption: OwnEncryption;
  readonly rebuilder: Rebuilder;
  readonly handlers: Pick<Handlers<MaintenanceService>, "report" | "openDrive" | "rebuild" | "rotateKey" | "convertContainer">;
  close(): Promise<void>;
}

export async function openUpkeep(parts: UpkeepParts, onFailed: (reason: CfsError) => void): Promise<Upkeep> {
  const { clusterId, nodeId, node, list: open, unusable, plan } = parts.drives;
  const { containers } = parts.own;
  const spreadTrust = async (): Promise<void> => parts.trust()?.spread();
  const hasSecrets = (): boolean => parts.trust() !== null;
  const driveSet = await DriveSet.open({
    ...parts,
    containers,
    spreadTrust,
    hasSecrets,
    open,
    clusterId,
    nodeId,
    nodeNumber: node,
    unusable,
    plan,
    onFailed,
  });
  const encryption = new OwnEncryption(parts);
  const ownReport = new OwnReport({
    ...parts,
    driveSet,
    open,
    encryption,
    isAuthorityLocked: () => parts.trust()?.cluster.isUnlocked === false,
  });
  const rebuilder = new Rebuilder({ ...parts, clusterId, self: node });
  return {
    driveSet,
    ownReport,
    encryption,
    rebuilder,
    handlers: {
      report: (request) => ownReport.answer(request),
      openDrive: async ({ path }) => ({ drive: await driveSet.add(path) }),
      rotateKey: () => encryption.rotate(),
      convertContainer: (request) => encryption.convert(request),
      rebuild: (request, { signal }) => parts.guard.run("repairer", () => rebuilder.rebuild(request, signal)),
    },
    async close() {
      await rebuilder.close();
      await driveSet.close();
    },
  };
}
