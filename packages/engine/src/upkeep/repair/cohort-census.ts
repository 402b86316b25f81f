/**
 * What the sums of a cohort say about the members that a census has not read. Pure.
 *
 * Invariants: no member survives less than the tolerance says, and if one may be unreadable, there
 * are doubtful bytes. All other sizes are estimates.
 */
import { crowdsOf, fragmentHeaderBytes } from "@cfs/namespace";
import type { Cohort, Topology } from "@cfs/namespace";
import type { Planner, Tolerance } from "@cfs/storage";
import type { CensusResult, Needs } from "./census.ts";

export interface Sampled extends Needs {
  /** A drive that must get empty has a fragment. */
  readonly isDisplaced: boolean;
}

/** A copy with its spread in this topology; null if only the records of its members can tell. */
export function placedIn(topology: Topology, planner: Planner, cohort: Cohort): Cohort | null {
  const copy = { ...cohort, drives: new Map(cohort.drives) };
  if (cohort.epoch === topology.epoch) return copy;
  const sites = [...cohort.drives.keys()].flatMap((drive) => (planner.drives.has(drive) ? (topology.drives.get(drive) ?? []) : []));
  const [hosts, domains] = [crowdsOf(sites, "host"), crowdsOf(sites, "domain")];
  const [driveClass = "", ...others] = new Set(sites.map((site) => site.driveClass));
  if (cohort.drives.size === cohort.writtenCount) return { ...copy, hosts, domains, driveClass: others.length > 0 ? "" : driveClass };
  // All choices of drives are alike if they are in one unit, or each in its own.
  if (others.length > 0 || [hosts, domains].some(([most = sites.length]) => most < sites.length)) return null;
  return { ...copy, hosts: hosts.map(() => cohort.writtenCount), domains: domains.map(() => cohort.writtenCount), driveClass };
}

function absentOf(planner: Planner, { drives }: Cohort): [drive: number, count: number][] {
  return [...drives].filter(([drive, count]) => count > 0 && planner.drives.get(drive)?.presence !== "here");
}

/** How many of the largest units have no more than `spareCount` fragments together. */
function unitsWithin(crowds: readonly number[], spareCount: number): number {
  let count = -1;
  for (let left = spareCount; left >= 0; left -= crowds[count] ?? 1) count++;
  return count;
}

/** Of a member that has as many fragments on absent drives as its spread allows. */
export function leastToleranceOf(topology: Topology, planner: Planner, cohort: Cohort): Tolerance {
  const { k, writtenCount, hosts, domains } = cohort;
  const absent = absentOf(planner, cohort).map(([drive]) => topology.drives.get(drive) ?? { host: drive, domain: drive, driveClass: "" });
  const [hitHosts, hitDomains] = [crowdsOf(absent, "host", 1), crowdsOf(absent, "domain", 1)];
  const lostIn = (hit: number[], crowds: readonly number[]): number =>
    hit.reduce((sum, count, at) => sum + Math.min(count, crowds[at] ?? 1), 0);
  const drives = Math.max(-1, writtenCount - k - Math.min(lostIn(hitHosts, hosts), lostIn(hitDomains, domains)));
  const unitsOf = (hit: number[], crowds: readonly number[]): number =>
    Math.max(unitsWithin(crowds, drives), unitsWithin(crowds, writtenCount - k) - hit.length);
  return { drives, nodes: unitsOf(hitHosts, hosts), domains: unitsOf(hitDomains, domains) };
}

/** Whether single fragments of it move. Otherwise it gets another layout. */
function isRepaired(planner: Planner, cohort: Cohort, drive: number): boolean {
  return !planner.isUnfit(cohort) || (cohort.hasOwnCode === true && planner.drives.get(drive)?.presence !== "here");
}

/** False if no fragment on the drive can move: each drive with space has a part of each member. */
export function mayLeave(planner: Planner, cohort: Cohort, drive: number): boolean {
  if ((cohort.drives.get(drive) ?? 0) <= 0 || !isRepaired(planner, cohort, drive)) return false;
  return planner.writable.some(
    ({ index, driveClass, isFull, isKeptForUsers, isKeptForState }) =>
      !isFull &&
      !isKeptForUsers &&
      (!isKeptForState || cohort.driveClass === "" || cohort.driveClass === driveClass) &&
      (cohort.drives.get(index) ?? 0) < cohort.count,
  );
}

export interface CohortFacts {
  readonly cohort: Cohort;
  readonly tolerance: Tolerance;
  readonly sample: readonly Sampled[];
}

/** `isSearched`: the repairer is going to read the list of this drive. */
export function estimate(
  planner: Planner,
  { cohort, tolerance, sample }: CohortFacts,
  isSearched: (drive: number) => boolean,
): CensusResult {
  const { k, m, hasOwnCode = false, driveClass, writtenCount, count, fragmentBytes, liveBytes } = cohort;
  const meanOf = (valueOf: (one: Sampled) => number | boolean): number =>
    sample.reduce((sum, one) => sum + Number(valueOf(one)), 0) / Math.max(1, sample.length);
  const unreadable = tolerance.drives < 0 ? meanOf((one) => one.isUnreadable) : 0;
  const shares = absentOf(planner, cohort).map(([, onDrive]) => Math.min(1, onDrive / count));
  const [ifApart, byChance] = [shares.reduce((sum, one) => sum + one, 0), 1 - shares.reduce((rest, one) => rest * (1 - one), 1)];
  const hit = writtenCount < k + m ? 1 : Math.min(1, tolerance.drives === m - 1 ? ifApart : byChance);
  const degradedBytes = liveBytes * Math.max(0, hit - unreadable);
  const riskBytesOf = (least: number, crowds: readonly number[]): number =>
    least > 0 ? 0 : unitsWithin(crowds, writtenCount - k) === 0 ? liveBytes * (1 - unreadable) : degradedBytes;
  let moveCount = count * meanOf((one) => !one.isDisplaced && one.moveCount);
  let unplacedFragments = count * meanOf((one) => !one.isDisplaced && one.unplacedCount);
  for (const [drive, onDrive] of cohort.drives) {
    if (!planner.mustEmpty(drive)) continue;
    if (isSearched(drive) && mayLeave(planner, cohort, drive)) moveCount += onDrive;
    else if (!planner.isUnfit(cohort)) unplacedFragments += onDrive * (1 - unreadable);
  }
  const sums = {
    unreadableBytes: liveBytes * unreadable,
    doubtfulBytes: tolerance.drives < 0 ? degradedBytes : 0,
    degradedBytes,
    nodeRiskBytes: riskBytesOf(tolerance.nodes, cohort.hosts),
    domainRiskBytes: riskBytesOf(tolerance.domains, cohort.domains),
    moveBytes: (moveCount * fragmentBytes) / count,
    reencodeBytes: liveBytes * (planner.mustReencode(cohort) ? 1 - unreadable : meanOf((one) => one.isNarrow)),
    unplacedFragments,
  };
  const rawBytes = (k + m) * (fragmentBytes + count * fragmentHeaderBytes);
  return {
    sums: Object.fromEntries(Object.entries(sums).map(([name, value]) => [name, value > 0 ? Math.max(1, Math.round(value)) : 0])),
    tolerance,
    loads: [],
    codes: [{ k, m, hasOwnCode, driveClass, segmentCount: count, storedBytes: liveBytes, rawBytes, tolerance }],
  };
}
