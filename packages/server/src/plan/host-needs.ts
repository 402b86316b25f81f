/**
 * The memory, the flash and the time that the metadata of a planned cluster takes. All of it is
 * extrapolated in proportion from one table of measured costs. Pure.
 */
import { budgetBaseBytes, budgetOf, scrubPeriodMsDefault, scrubRate } from "@cfs/core";
import type { Assumptions, BoughtDrive } from "./rebuild-time.ts";

/** By test/bench/size. A segment has 2 MiB in 4+2; wider ones cost less for each byte. */
export const measuredCosts = {
  /** The largest size at which they were measured. */
  fileCount: 20_000_000,
  dataBytes: 50e12,
  segmentDataBytes: 2_097_152,
  fragmentBytes: 528_384,
  recordsPerFile: 3.5,
  recordsPerSegment: 12.5,
  /** Before compression, and without the data of files of up to 4 KiB. */
  stateBytesPerFile: 170,
  stateBytesPerSegment: 345,
  /** Processor time. A whole fsck was measured only on 50 GB. */
  fsckUsPerRecord: 42,
  rebuildUsPerFragment: 4_400,
} as const;

export interface HostNeeds {
  /** Of the cluster. */
  readonly dataBytes: number;
  readonly fileCount: number;
  /** One copy, on a host that votes. */
  readonly stateBytes: number;
  /** All its copies, twice: a copy of a shard arrives beside the old one. */
  readonly flashBytes: number;
  readonly copyCount: number;
  readonly lacksFlash: boolean;
  readonly memoryBytesMin: number;
  /** With this `--memory`, the cache holds the whole state. */
  readonly memoryBytesForAll: number;
  /** With one server on each host. The first two count only the processor. */
  readonly fsckMs: number;
  readonly driveRebuildMs: number;
  /** At the default pace, unless a drive is slower. */
  readonly scrubMs: number;
  readonly measured: typeof measuredCosts;
}

export interface NeedFacts {
  readonly usableBytes: number;
  /** Default: as many for each byte as were measured. */
  readonly fileCount: number | undefined;
  readonly drivesOfHost: readonly BoughtDrive[];
  readonly voterCount: number;
  /** The hosts that have shards. */
  readonly servingCount: number;
  readonly copyCount: number;
}

const gibibyte = 2 ** 30;

/** The smallest power of two that suffices. */
function memoryFor(stateBytes: number): number {
  let totalBytes = 2 * budgetBaseBytes;
  while ((budgetOf(totalBytes).stateCacheBytes * 7) / 8 < stateBytes) totalBytes *= 2;
  return totalBytes;
}

function scrubSecondsOf(drives: readonly BoughtDrive[], { usedShare, hddBytesPerSecond, ssdBytesPerSecond }: Assumptions): number {
  const storedBytes = usedShare * drives.reduce((sum, { bytes }) => sum + bytes, 0);
  const ofDrives = drives.map(
    ({ bytes, driveClass }) => (usedShare * bytes) / (driveClass === "hdd" ? hddBytesPerSecond : ssdBytesPerSecond),
  );
  return Math.max(storedBytes / scrubRate(storedBytes, scrubPeriodMsDefault), ...ofDrives);
}

export function hostNeedsOf(facts: NeedFacts, assumptions: Assumptions): HostNeeds {
  const { drivesOfHost, voterCount, servingCount, copyCount } = facts;
  const costs = measuredCosts;
  const dataBytes = Math.round(facts.usableBytes * assumptions.usedShare);
  const { fileCount = Math.ceil((dataBytes * costs.fileCount) / costs.dataBytes) } = facts;
  const ofHost = (perFile: number, perSegment: number): number =>
    (fileCount * perFile + (dataBytes / costs.segmentDataBytes) * perSegment) / servingCount;
  const stateBytes = Math.ceil(voterCount * ofHost(costs.stateBytesPerFile, costs.stateBytesPerSegment));
  const flashBytes = 2 * copyCount * stateBytes;
  const lostFragments = (assumptions.usedShare * Math.max(...drivesOfHost.map(({ bytes }) => bytes))) / costs.fragmentBytes;
  return {
    dataBytes,
    fileCount,
    stateBytes,
    flashBytes,
    copyCount,
    lacksFlash: drivesOfHost.filter(({ driveClass, bytes }) => driveClass !== "hdd" && bytes >= 2 * stateBytes).length < copyCount,
    memoryBytesMin: gibibyte,
    memoryBytesForAll: memoryFor(stateBytes),
    fsckMs: Math.ceil((ofHost(costs.recordsPerFile, costs.recordsPerSegment) * costs.fsckUsPerRecord) / 1000),
    driveRebuildMs: Math.ceil((lostFragments * costs.rebuildUsPerFragment) / servingCount / 1000),
    scrubMs: Math.ceil(1000 * scrubSecondsOf(drivesOfHost, assumptions)),
    measured: costs,
  };
}
