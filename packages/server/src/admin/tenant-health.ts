/** What the status and the metrics say of each tenant. Only the coordinator knows it. */
import type { Ports } from "@cfs/engine";
import { measures } from "@cfs/namespace";
import type { QuotaReport } from "@cfs/namespace";

export interface TenantFigures {
  readonly name: string;
  readonly mountCount: number;
  /** Its own directory has one. A quota around it does not protect its neighbours. */
  readonly hasQuota: boolean;
  /** Of the lower limit, in bytes or inodes, whichever is fuller. 0 without a quota. */
  readonly usedShare: number;
}

/** The alert CfsTenantNearlyFull has the same figure. */
const nearlyFullShare = 0.9;

function usedShareOf(report: QuotaReport | null): number {
  if (report === null) return 0;
  return Math.max(...measures.map((measure) => report.used[measure] / (report[measure].soft || report[measure].hard || Infinity)));
}

export function tenantFigures({ shards, quotas, sessions }: Ports<"shards" | "quotas" | "sessions">): TenantFigures[] {
  if (!shards.team.isCoordinator) return [];
  const { state } = shards.first;
  const { tenants } = state.trust();
  const mounts = Map.groupBy(tenants.size === 0 ? [] : sessions.sessions, ({ tenantId, isConnected }) => (isConnected ? tenantId : ""));
  return [...tenants.values()].map(({ id, name, root }) => ({
    name,
    mountCount: mounts.get(id)?.length ?? 0,
    hasQuota: state.trees.get(root)?.uses.includes("quota") === true,
    usedShare: usedShareOf(quotas.lastReport({ kind: "directory", id: root })),
  }));
}

/** Lines of the form "what; what to do", the fullest first. */
export function nearlyFullLines(tenants: readonly TenantFigures[]): string[] {
  return tenants
    .filter(({ usedShare }) => usedShare > nearlyFullShare)
    .toSorted((one, other) => other.usedShare - one.usedShare)
    .map(
      ({ name, usedShare }) => `tenant ${name} uses ${Math.floor(usedShare * 100)} % of its quota; raise it, or have the team delete files`,
    );
}

export function noQuotaLines(tenants: readonly TenantFigures[]): string[] {
  return tenants.filter(({ hasQuota }) => !hasQuota).map(({ name }) => `tenant ${name} has no quota; it can take the space of all others`);
}
