/**
 * Tells a cluster from the servers that a forced repair has given up (docs/adr/0085-lineage.md).
 * Both have the same id, and mostly the same authority.
 *
 *     as text      CLUSTER/REPAIRS/LEADER
 *     map epoch    | repairs 13 bits | leader 12 bits | changes of the tables 28 bits |
 */
export interface Lineage {
  readonly clusterId: string;
  readonly repairCount: number;
  /** The node that has led the last repair. It tells two sides apart that were both repaired. */
  readonly leader: number;
}

const leaderStep = 2 ** 28;
const repairStep = 2 ** 40;

export function lineageOf(clusterId: string, mapEpoch: number): Lineage {
  return { clusterId, repairCount: Math.floor(mapEpoch / repairStep), leader: Math.floor((mapEpoch % repairStep) / leaderStep) };
}

export function mapEpochAfterRepair(mapEpoch: number, leader: number): number {
  return (Math.floor(mapEpoch / repairStep) + 1) * repairStep + ((leader * leaderStep) % repairStep);
}

export function lineageText({ clusterId, repairCount, leader }: Lineage): string {
  return `${clusterId}/${repairCount}/${leader}`;
}

/** Null for any other text. */
export function parseLineage(text: string): Lineage | null {
  const [, clusterId, repairCount, leader] = /^([0-9a-f]{32})\/(\d{1,4})\/(\d{1,4})$/.exec(text) ?? [];
  return clusterId === undefined ? null : { clusterId, repairCount: Number(repairCount), leader: Number(leader) };
}

/** Whether a server that shows this has missed the known repair of its cluster. */
export function missesRepair(shown: Lineage, known: Lineage): boolean {
  return shown.repairCount < known.repairCount || (shown.repairCount === known.repairCount && shown.leader !== known.leader);
}
