/**
 * The nodes that leave their votes to others, because their state would lie on hard disks
 * (docs/adr/0111-one-budget.md). Pure.
 *
 * Invariant: they follow from the tables alone, so all leaders agree. A node or an SSD counts until
 * it is removed, so no outage moves all shards.
 */
import { failureDomains } from "@cfs/engine";
import { rulesWithFlashVoters } from "@cfs/namespace";
import type { DriveRecord, Superblock } from "@cfs/namespace";
import { mayBeDisk } from "@cfs/storage";
import { metadataNodes, metadataNodesMax } from "./replica-plan.ts";

export interface NodeTables extends Pick<Superblock, "nodes" | "rulesVersion"> {
  readonly drives: readonly Pick<DriveRecord, "node" | "state" | "driveClass">[];
}

/** Empty unless the others can fill all seats of a shard, in as many failure domains. */
export function slowNodes({ nodes, drives, rulesVersion }: NodeTables, voterCountMax = 5): ReadonlySet<number> {
  if (rulesVersion < rulesWithFlashVoters) return new Set();
  const [withDisks, withFlash] = [new Set<number>(), new Set<number>()];
  for (const { node, state, driveClass } of drives) if (state !== "removed") (mayBeDisk(driveClass) ? withDisks : withFlash).add(node);
  const slow = new Set([...withDisks].filter((node) => !withFlash.has(node)));
  if (slow.size === 0 || withFlash.size === 0) return new Set();
  const present = nodes.filter(({ state }) => state !== "removed").map((node) => ({ ...node, state: "ok" as const }));
  const seated = [...metadataNodes(present, () => false, metadataNodesMax)];
  const quick = seated.filter((node) => withFlash.has(node));
  const seatCount = [voterCountMax, 5].find((count) => seated.length >= count) ?? 3;
  const domains = failureDomains(nodes);
  const spreadOf = (some: readonly number[]): number => Math.min(seatCount, new Set(some.map((node) => domains.get(node) ?? node)).size);
  return quick.length >= seatCount && spreadOf(quick) === spreadOf(seated) ? slow : new Set();
}
