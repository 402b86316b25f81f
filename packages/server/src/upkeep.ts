/**
 * The work on drives that every node does, whether it serves or not, and the service "Maintenance"
 * by which the coordinator asks for it.
 */
import { maintenanceService } from "@cfs/api";
import type { MaintenanceService } from "@cfs/api";
import type { CfsError } from "@cfs/core";
import { disksRoot } from "@cfs/disks";
import { DeviceSigner, DriveSet, NodeCalls, OwnDisks, OwnEncryption, OwnReport } from "@cfs/drives";
import type { EngineParts } from "@cfs/engine";
import { DriveVerifier, Rebuilder } from "@cfs/engine";
import { rulesWithSignatures } from "@cfs/namespace";
import type { FileGroupLog } from "@cfs/replication";
import type { Handlers, RelayReport } from "@cfs/rpc";
import { noteDrives } from "./cluster-note.ts";
import type { NodeParts } from "./node-parts.ts";

export interface UpkeepParts extends NodeParts, Pick<EngineParts, "own" | "connectDrives"> {
  readonly log: FileGroupLog;
  readonly home: string;
  /** Of the first shard, as this node knows it. */
  readonly rulesVersion: () => number;
  readonly relayed: () => readonly RelayReport[];
  readonly addressOf: (node: number) => string | null;
}

export interface Upkeep {
  readonly driveSet: DriveSet;
  readonly disks: OwnDisks;
  readonly ownReport: OwnReport;
  readonly encryption: OwnEncryption;
  readonly rebuilder: Rebuilder;
  readonly handlers: Pick<
    Handlers<MaintenanceService>,
    "report" | "openDrive" | "switchLight" | "rebuild" | "sum" | "verify" | "rotateKey" | "convertContainer"
  >;
  close(): Promise<void>;
}

/** A helper gives up a source after 8 s, and the whole rebuild has 30 s. */
const sumTimeoutMs = 12_000;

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
    onAdded: () => signer.sign().then(() => disks.noteNewDrive()),
    onRegistry: (registry) => noteDrives(parts.logger, parts.home, parts.drives, registry),
  });
  const signer: DeviceSigner = new DeviceSigner({ ...parts, open, isUpgradeFinal: () => parts.rulesVersion() >= rulesWithSignatures });
  const disks: OwnDisks = new OwnDisks({ ...parts, self: node, open, members: () => driveSet.list(), root: disksRoot() });
  await disks.start();
  const encryption = new OwnEncryption(parts);
  const ownReport = new OwnReport({
    ...parts,
    driveSet,
    open,
    encryption,
    self: node,
    disks: disks.registry,
    isAuthorityLocked: () => parts.trust()?.cluster.isUnlocked === false,
  });
  const calls = new NodeCalls({ ...parts, security: () => parts.trust()?.security ?? null });
  const rebuilder = new Rebuilder({
    ...parts,
    clusterId,
    self: node,
    sumAt: (helper, request) => calls.call(helper, maintenanceService.sum, request, sumTimeoutMs),
  });
  const verifier = new DriveVerifier({ clusterId, budget: parts.budget, containers, pool: parts.io.pool });
  return {
    driveSet,
    disks,
    ownReport,
    encryption,
    rebuilder,
    handlers: {
      report: (request) => ownReport.answer(request),
      openDrive: async ({ path, device }) => ({ drive: await driveSet.add(path, device ?? undefined) }),
      switchLight: (request) => disks.light(request),
      verify: (request, { signal }) => verifier.verify(request, signal),
      rotateKey: () => encryption.rotate(),
      convertContainer: (request) => encryption.convert(request),
      rebuild: (request, { signal }) => parts.guard.run("repairer", () => rebuilder.rebuild(request, signal)),
      sum: (request, { signal }) => parts.guard.run("repairer", () => rebuilder.sum(request, signal)),
    },
    async close() {
      await calls.close();
      await rebuilder.close();
      await disks.close();
      await signer.close();
      await driveSet.close();
    },
  };
}
