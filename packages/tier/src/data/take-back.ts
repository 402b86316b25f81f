/**
 * `cfs admin tier take-back`: a cluster gets its bucket back from a restore or from a clone. The
 * sets of the other cluster stay for their retention time.
 */
import { CfsError } from "@cfs/core";
import { Keyring } from "../bucket/keyring.ts";
import { Knock, knockWaitMs, readOwner, unlock } from "../bucket/owner.ts";
import { garbageKey, ledgerKey } from "../garbage/ledger.ts";
import { becomeOwner, openBucket } from "../open-bucket.ts";
import type { TierHost } from "../tier-host.ts";
import type { TierLead } from "../tier-lead.ts";

export async function takeBack(host: TierHost, lead: TierLead, keys: readonly string[]): Promise<void> {
  const { ownership, settings, engine } = lead.node.tier;
  const { clusterId } = host.parts;
  const isOwner = await ownership.check().then(
    () => true,
    (reason: unknown) => (CfsError.from(reason).code === "NOT_PERMITTED" ? false : Promise.reject(reason)),
  );
  if (isOwner) return host.change({ ...settings, state: "active" });
  using bucket = await openBucket(host.parts, settings);
  const owner = await readOwner(bucket);
  const { key, dataKeys } = owner === null ? { key: "", dataKeys: [] } : unlock(bucket, owner, keys);
  if (owner === null || settings.dataKeys.some((own, at) => own !== dataKeys[at]))
    throw new CfsError("NOT_FOUND", `${bucket.store.location} does not hold this file system any more`, {
      details: { next: "run cfs admin tier remove, then set a tier with a new prefix" },
    });
  bucket.keyring = new Keyring(dataKeys, bucket.random);
  const knock = new Knock(bucket, owner.clusterId);
  await knock.send();
  if (await knock.isAnswered(knockWaitMs))
    throw new CfsError("BUSY", `the cluster that owns ${bucket.store.location} still runs`, { details: { next: "stop it first" } });
  await host.change({ ...settings, dataKeys, state: "paused" });
  await lead.forgetBucket();
  // The other cluster may use objects that this one had condemned.
  for (const list of [garbageKey(clusterId), ledgerKey(clusterId)]) await bucket.delete(list);
  const head = await bucket.readHead(owner.clusterId);
  if (head === null) throw new CfsError("CORRUPT", `${bucket.store.location} has lost the list of its sets`);
  const stamp = await ownership.stamp(head.revision + 1);
  await bucket.writeHead(clusterId, { ...head, ...stamp, epoch: engine.shards.team.epoch, foreignSet: head.sets.at(-1)?.number ?? 0 });
  await becomeOwner(bucket, { clusterId, key, dataKeys, isForced: false });
  return await host.change({ ...settings, dataKeys, state: "active" });
}
