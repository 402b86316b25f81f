/** A server runs only while it belongs to its cluster. */
import { mustHaveNoTwin, mustNotBeRemoved, searchAddresses } from "@cfs/cluster";
import type { PeerLinks, ServingCallsParts } from "@cfs/cluster";
import { CfsError, Periodic } from "@cfs/core";
import type { Address, Logger } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import { rulesWithLineage } from "@cfs/namespace";
import { lineageOf, lineageText } from "@cfs/trust";

export interface MemberView extends Pick<ServingCallsParts, "clock" | "security"> {
  readonly replicas: Pick<Replicas, "leader" | "map" | "self">;
  readonly logger: Logger;
  readonly links: PeerLinks;
}

const lookMs = 10_000;

/** Clients learn of a repair only when all servers can show it, or they would shun some. */
export function shownLineage({ replicas: { map } }: MemberView, clusterId: string): string {
  return lineageText(lineageOf(clusterId, map !== null && map.rulesVersion >= rulesWithLineage ? map.mapEpoch : 0));
}

/** Throws if another server runs on a copy of these drives, or if this one was removed. */
export async function mustBeMember(view: MemberView, seeds: readonly Address[] = []): Promise<void> {
  const [security, nodes] = [view.security(), view.replicas.map?.nodes ?? []];
  const own = nodes[view.replicas.self - 1];
  if (own === undefined || nodes.length === 1) return;
  await mustNotBeRemoved({ ...view, security }, own, nodes, seeds);
  if (security !== null) await mustHaveNoTwin({ ...view, security }, own);
}

/**
 * Servers that a repair has given up can start while no survivor answers, and serve as a second
 * cluster. Each coordinator of theirs stops when it hears of that. Returns what ends the watch.
 */
function watchRemoval(view: MemberView, onRemoved: (reason: CfsError) => void): () => Promise<void> {
  const looks = new Periodic(view, { intervalMs: lookMs, failure: "asking silent servers failed" }, async () => {
    const { map, leader, self } = view.replicas;
    const own = map?.nodes[self - 1];
    if (map === null || own === undefined || leader !== self) return;
    const silent = map.nodes.filter(({ number }) => view.links.heardAt(number) === null);
    await mustNotBeRemoved({ ...view, security: view.security() }, own, silent).catch((reason: unknown) =>
      onRemoved(CfsError.from(reason)),
    );
  });
  looks.start();
  return () => looks.close();
}

/** Looks for servers that have moved, and for the own removal. Returns what ends both. */
export function watchMembers(view: MemberView, seeds: readonly Address[], onRemoved: (reason: CfsError) => void): () => Promise<void> {
  const ends = [searchAddresses(view, seeds), watchRemoval(view, onRemoved)];
  return async () => void (await Promise.all(ends.map((end) => end())));
}
