/** Checks the derived keys and sums of a shard that serves, and repairs them. */
import type { Logger } from "@cfs/core";
import { checkDerived, mendItemsMax } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

/** Returns how many were wrong. `afterPage` can wait, or throw to end the check. */
export async function mendDerived(shard: Shard, afterPage: () => unknown, logger?: Logger): Promise<number> {
  let count = 0;
  await using snapshot = await shard.snapshot();
  for await (const findings of checkDerived(snapshot)) {
    shard.mustLead();
    for (let at = 0; at < findings.length; at += mendItemsMax) {
      const items = findings.slice(at, at + mendItemsMax).map(({ mend }) => mend);
      await shard.commit({ type: "mend", items }, `shard ${shard.id} rejected a repair of its lists`);
    }
    if (count === 0 && findings[0] !== undefined)
      logger?.warn("lists of segments were wrong, and are repaired", { shard: shard.id, first: findings[0].message });
    count += findings.length;
    await afterPage();
  }
  return count;
}
