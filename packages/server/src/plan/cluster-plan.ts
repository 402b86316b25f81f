/**
 * `cfs admin plan`: what a cluster of equal hosts would give. It asks the rules that a running
 * cluster follows, so the two cannot disagree. Pure.
 */
import { mayFailOf } from "@cfs/api";
import type { MayFail, SafetyOption } from "@cfs/api";
import { areVotersSpread, chooseVoters, copiesFor, metadataNodesMax, spareUnitsOf, voterCountMax } from "@cfs/cluster";
import { CfsError, codeText } from "@cfs/core";
import type { Redundancy } from "@cfs/core";
import { planCopies, rankDrives, reserveOf, restingSpace, safetyChoices } from "@cfs/drives";
import { failureDomains, lowerOf, rebuildBytesPerSecondDefault } from "@cfs/engine";
import type { NodeRecord } from "@cfs/namespace";
import { Planner } from "@cfs/storage";
import type { Tolerance } from "@cfs/storage";
import { spareDrivesOf } from "../admin/file-info.ts";
import { lineOf } from "../admin/reasons.ts";
import { safetyOptions, safetyReason } from "../admin/safety-report.ts";
import { hostNeedsOf } from "./host-needs.ts";
import type { HostNeeds, NeedFacts } from "./host-needs.ts";
import { rebuildOf } from "./rebuild-time.ts";
import type { Assumptions, BoughtDrive, Rebuild } from "./rebuild-time.ts";

export interface DriveGroup {
  readonly count: number;
  readonly sizeBytes: number;
  readonly driveClass: string;
}

export interface Purchase {
  readonly hosts: number;
  /** The hosts are spread evenly over them. */
  readonly racks: number;
  /** Of each host. */
  readonly drives: readonly DriveGroup[];
  readonly redundancy: Redundancy;
  readonly fileCount?: number | undefined;
  readonly rebuildBytesPerSecond?: number | undefined;
  readonly networkBytesPerSecond?: number | undefined;
}

export interface ClassPlan {
  /** Empty for all drives together, if no class can hold data alone. */
  readonly name: string;
  readonly driveCount: number;
  readonly rawBytes: number;
  /** Null for a class that cannot hold data alone, and `shortage` says why. */
  readonly data: {
    readonly code: string;
    readonly usableBytes: number;
    readonly survives: MayFail;
    readonly driveRebuild: Rebuild;
    readonly hostRebuild: Rebuild;
  } | null;
  readonly shortage: string | null;
}

export interface ClusterPlan {
  readonly hosts: number;
  readonly racks: number;
  readonly rawBytes: number;
  readonly usableBytes: number;
  /** With so much data, the others have the space to rebuild a host. Null if they never do. */
  readonly rebuildableBytes: number | null;
  readonly newCode: string;
  /** The least of resting data, new data, journal, state and voters. */
  readonly mayFail: MayFail;
  readonly safety: readonly SafetyOption[];
  /** Both figures and the command that chooses; null if safety costs no unusual space. */
  readonly conflict: string | null;
  /** The usual layout once the small drives are full; null if they last. */
  readonly laterCode: string | null;
  readonly classes: readonly ClassPlan[];
  readonly needs: HostNeeds;
  readonly assumptions: Assumptions;
}

function nodesOf({ hosts, racks }: Purchase): NodeRecord[] {
  return Array.from({ length: hosts }, (_, at) => ({ number: at + 1, id: "", address: "", labels: [`rack=${at % racks}`], state: "ok" }));
}

function drivesOf(nodes: readonly NodeRecord[], groups: readonly DriveGroup[]): BoughtDrive[] {
  const domains = failureDomains(nodes);
  const ofHost = groups.flatMap((group) => Array.from({ length: group.count }, () => group));
  return nodes.flatMap(({ number: node }) =>
    ofHost.map(({ sizeBytes, driveClass }, at) => ({
      index: (node - 1) * ofHost.length + at,
      node,
      domain: domains.get(node),
      driveClass,
      weight: sizeBytes,
      bytes: Math.floor(sizeBytes - reserveOf(sizeBytes)),
      presence: "here" as const,
      isLeaving: false,
      isExpected: true,
    })),
  );
}

interface Metadata extends Pick<NeedFacts, "voterCount" | "servingCount" | "copyCount"> {
  readonly tolerance: Tolerance;
}

function metadataOf(nodes: NodeRecord[], planner: Planner, redundancy: Redundancy): Metadata {
  const domains = failureDomains(nodes);
  const countMax = voterCountMax({ nodes, isAuto: true }, [redundancy]);
  const voters = chooseVoters({ nodes, voterCountMax: countMax, voters: [1], leader: 1, isUp: () => true, isLost: () => false });
  const ofHost = planner.writable.filter(({ node }) => node === 1).map(({ driveClass = "" }) => ({ driveId: "", driveClass, isFit: true }));
  const copiesMin = copiesFor(planner.targets.ideal({ redundancy }).m, voters.length, nodes.length >= 6);
  const copyCount = Math.min(planCopies(rankDrives(ofHost), copiesMin).copyCount, ofHost.length);
  const tolerance = {
    drives: spareDrivesOf(voters.map(() => copyCount)),
    nodes: spareUnitsOf(voters, voters.length, (node) => node),
    domains: spareUnitsOf(voters, voters.length, (node) => domains.get(node) ?? node),
  };
  const servingCount = areVotersSpread(nodes) ? Math.min(nodes.length, metadataNodesMax) : voters.length;
  return { tolerance, voterCount: voters.length, servingCount, copyCount };
}

function assumptionsOf({ rebuildBytesPerSecond = rebuildBytesPerSecondDefault, networkBytesPerSecond = 10e9 / 8 }: Purchase): Assumptions {
  return { usedShare: 0.8, rebuildBytesPerSecond, networkBytesPerSecond, hddBytesPerSecond: 100e6, ssdBytesPerSecond: 400e6 };
}

export function planCluster(purchase: Purchase): ClusterPlan {
  const { hosts, racks, redundancy, fileCount } = purchase;
  const [nodes, assumptions] = [nodesOf(purchase), assumptionsOf(purchase)];
  const drives = drivesOf(nodes, purchase.drives);
  const planner = new Planner(drives, drives.length);
  const { targets } = planner;
  const shortage = targets.shortage({ redundancy });
  if (shortage !== null)
    throw new CfsError("INVALID", shortage, {
      details: { next: `plan more ${racks > 1 ? "--racks" : hosts > 1 ? "--hosts" : "--drives"}, or a narrower --redundancy` },
    });
  const shown = (tolerance: Tolerance): MayFail => mayFailOf({ ...tolerance, domainLabel: racks > 1 ? "rack" : null }, hosts);
  const { bytes: usableBytes, parts } = restingSpace(drives, redundancy);
  const isJoint = parts.some(({ target }) => target.driveClass === undefined);
  const classes = (isJoint && targets.classes.length > 1 ? [""] : targets.classes).map((name): ClassPlan => {
    const own = drives.filter(({ driveClass }) => isJoint || driveClass === name);
    const sizes = { name, driveCount: own.length, rawBytes: own.reduce((sum, { weight }) => sum + weight, 0) };
    const part = parts.find(({ target }) => isJoint || target.driveClass === name);
    if (part === undefined) return { ...sizes, data: null, shortage: targets.shortage({ redundancy, driveClass: name }) };
    const stored = { ...part, planner, drives: own };
    const rebuilds = { driveRebuild: rebuildOf("drive", stored, assumptions), hostRebuild: rebuildOf("host", stored, assumptions) };
    const survives = shown(planner.toleranceOfNew(part.target));
    return { ...sizes, data: { code: codeText(part.target), usableBytes: part.bytes, survives, ...rebuilds }, shortage: null };
  });
  const fresh = targets.fresh({ redundancy, driveClass: targets.defaultClass(false) });
  const tolerances = [fresh, ...parts.map(({ target }) => target)].map((target) => planner.toleranceOfNew(target));
  const metadata = metadataOf(nodes, planner, redundancy);
  const choices = safetyChoices(drives, redundancy);
  const [conflict, usual] = [safetyReason(choices, shown), targets.ideal({})];
  const canRebuild = classes.every(({ data }) => data === null || data.hostRebuild.durationMs !== null);
  return {
    hosts,
    racks,
    rawBytes: classes.reduce((sum, { rawBytes }) => sum + rawBytes, 0),
    usableBytes,
    rebuildableBytes: canRebuild
      ? Math.min(
          usableBytes,
          restingSpace(
            drives.filter(({ node }) => node < hosts),
            redundancy,
          ).bytes,
        )
      : null,
    newCode: codeText(fresh),
    mayFail: shown(tolerances.reduce((one, other) => lowerOf(one, other), metadata.tolerance)),
    safety: safetyOptions(choices, shown),
    conflict: conflict && lineOf(conflict),
    laterCode: planner.sizedK < usual.k ? codeText({ k: planner.sizedK, m: usual.m }) : null,
    classes,
    needs: hostNeedsOf({ ...metadata, usableBytes, fileCount, drivesOfHost: drives.filter(({ node }) => node === 1) }, assumptions),
    assumptions,
  };
}
