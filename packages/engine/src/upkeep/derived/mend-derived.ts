/** Checks the derived keys and sums of a shard that serves, and repairs them. */
import { checkDerived, mendItemsMax } from "@cfs/namespace";
import type { DerivedFinding } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

/** `onPage` hears what was repaired after each page. It can wait, or throw to end the check. */
export async function mendDerived(shard: Shard, onPage: (repaired: readonly DerivedFinding[]) => unknown): Promise<void> {
  await using snapshot = await shard.snapshot();
  for await (const findings of checkDerived(snapshot)) {
    shard.mustLead();
    for (let at = 0; at < findings.length; at += mendItemsMax) {
      const items = findings.slice(at, at + mendItemsMax).map(({ mend }) => mend);
      await shard.commit({ type: "mend", items }, `shard ${shard.id} rejected a repair of its lists`);
    }
    await onPage(findings);
  }
}
