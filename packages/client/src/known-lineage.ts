/**
 * Keeps a client from the servers that a forced repair has given up (docs/adr/0085-lineage.md).
 *
 * Invariant: such a server counts as unreachable, so it can neither end the session nor name other
 * servers. For a cluster that was never repaired, nothing is written.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { LineageJudge } from "@cfs/rpc";
import { CredentialStore, lineageOf, missesRepair, parseLineage } from "@cfs/trust";
import type { Lineage } from "@cfs/trust";
import type { HandOver } from "@cfs/vfs";

export interface KnownLineageParts {
  readonly logger: Logger;
  /** Without it, only this mount remembers. */
  readonly home?: string | undefined;
  readonly handOver?: Pick<HandOver, "fact" | "note"> | undefined;
}

/** `certifiedId`: the cluster of the client's certificate, if it has one. */
export function lineageJudge({ logger, home, handOver }: KnownLineageParts, certifiedId?: string): LineageJudge {
  const store = home === undefined ? null : new CredentialStore(home);
  let own = (handOver?.fact("lineage") as Lineage | undefined) ?? null;
  const withFile = <Result>(work: () => Result): Result | null => {
    try {
      return work();
    } catch (reason) {
      logger.warn("this machine cannot remember a repair of its cluster", { reason: CfsError.from(reason).message });
      return null;
    }
  };
  return (text, peer) => {
    const named = parseLineage(text);
    const clusterId = named?.clusterId ?? certifiedId ?? own?.clusterId;
    if (clusterId === undefined) return null;
    // Another process may have met the repaired cluster meanwhile.
    const [shown, saved] = [named ?? lineageOf(clusterId, 0), withFile(() => store?.loadLineage(clusterId))];
    if ([own, saved].some((known) => known?.clusterId === clusterId && missesRepair(shown, known))) {
      const undo = store === null ? "" : `; only if that is lost, unmount and delete ${store.lineagePathOf(clusterId)}`;
      return new CfsError("UNREACHABLE", `${peer} is no part of the cluster that cfs repair --force-quorum has made`, {
        details: { next: `switch it off, and name a server of the repaired cluster${undo}` },
      });
    }
    if (shown.repairCount === 0) return null;
    own = shown;
    handOver?.note("lineage", shown);
    if (shown.repairCount !== saved?.repairCount) withFile(() => store?.saveLineage(shown));
    return null;
  };
}
