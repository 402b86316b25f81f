/** Checks the derived keys, sums and queues of a shard that serves, and repairs them. */
import type { Logger } from "@cfs/core";
import { checkDerived, checkQueues, figuresRange, mendItemsMax } from "@cfs/namespace";
import type { KvReader, MendItem } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

async function* findingsIn(kv: KvReader): AsyncGenerator<readonly { readonly message: string; readonly mend: MendItem }[]> {
  yield* checkDerived(kv);
  yield* checkQueues(kv);
}

/** Returns how many were wrong. `afterPage` can wait, or throw to end the check. */
export async function mendDerived(shard: Shard, afterPage: () => unknown, logger?: Logger): Promise<number> {
  let count = 0;
  await using snapshot = await shard.snapshot();
  for await (const findings of findingsIn(snapshot)) {
    shard.mustLead();
    for (let at = 0; at < findings.length; at += mendItemsMax) {
      const items = findings.slice(at, at + mendItemsMax).map(({ mend }) => mend);
      await shard.commit({ type: "mend", items }, `shard ${shard.id} rejected a repair of its lists`);
    }
    if (count === 0 && findings[0] !== undefined)
      logger?.warn("lists or queues were wrong, and are repaired", { shard: shard.id, first: findings[0].message });
    count += findings.length;
    await afterPage();
  }
  // Only a new count can tell whether a stored one is right.
  const items = (await snapshot.scan({ ...figuresRange, limit: mendItemsMax })).map(({ key }): MendItem => ({
    kind: "queue",
    key,
    deltas: [],
  }));
  if (items.length > 0) await shard.commit({ type: "mend", items }, `shard ${shard.id} kept its counts`);
  return count;
}
