/**
 * Which changes of settings an operator and the administrator of a tenant may make. The stored
 * settings decide that, so it is checked in the turn of the change, whichever call has asked.
 */
import { policyTable, settingsOf } from "@cfs/core";
import type { Settings } from "@cfs/core";
import { trashBeyond } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import type { Account, Amount } from "@cfs/namespace";
import { callingGrants, limitedRoleOf, needsRole } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import { shareUsedUp, TenantRealm, tenantShares } from "./tenant-realm.ts";
import type { RealmPorts } from "./tenant-realm.ts";
import { lineOf } from "./policy-paths.ts";
import { changesOf } from "./policy-plan.ts";
import type { Step } from "./policy-plan.ts";
import { readRecords } from "./policy-stores.ts";
import type { StorePorts } from "./policy-stores.ts";

export type RightsPorts = StorePorts & RealmPorts;

/**
 * The least role that changes a setting. A lock cannot be undone, and a code can lower the safety.
 * No quota counts parity or the class of drives, and a cluster has few different ages for zstd.
 */
const roleBySetting: Readonly<Record<keyof Settings, "tenant-admin" | "operator" | "admin">> = {
  "quota.bytes": "tenant-admin",
  "quota.inodes": "tenant-admin",
  "quota.soft-bytes": "tenant-admin",
  "quota.soft-inodes": "tenant-admin",
  "quota.grace": "tenant-admin",
  dedupe: "tenant-admin",
  compress: "tenant-admin",
  "compress.after": "operator",
  redundancy: "admin",
  "redundancy.after": "operator",
  placement: "operator",
  trash: "tenant-admin",
  retention: "admin",
  "retention.after": "admin",
  "cache.ttl": "tenant-admin",
  "cache.size": "tenant-admin",
  "snapshots.every": "tenant-admin",
  "snapshots.keep": "tenant-admin",
  "snapshots.keep-daily": "tenant-admin",
};

const keptBy = (settings: Step["after"]): number => (settings?.["snapshots.keep"] ?? 0) + (settings?.["snapshots.keep-daily"] ?? 0);

/** The trash beyond a quota is the first to go, so a lower limit can cost deleted files. */
export async function mustKeepTrash(
  engine: Ports<"trash" | "quotas">,
  caller: Caller,
  account: Account,
  after: Partial<Amount>,
): Promise<void> {
  if (limitedRoleOf(callingGrants(caller)) !== "operator") return;
  const trash = await engine.trash.excess.shareOf(account);
  if (trash.entryCount === 0) return;
  const [old] = await engine.quotas.report([account]);
  const used = old?.used ?? (await engine.quotas.usageOfAccount(account));
  const limits = { bytes: old?.bytes.hard ?? 0, inodes: old?.inodes.hard ?? 0 };
  const [now, then] = [trashBeyond(limits, used, trash), trashBeyond({ ...limits, ...after }, used, trash)];
  if (then.bytes > now.bytes || then.inodes > now.inodes)
    throw needsRole("admin", "set a quota below its files and its trash together, which lets that trash go early", "operator");
}

/** The deed, if the step makes data go sooner. */
async function lossOf(engine: RightsPorts, { policy, directory, before, after }: Step): Promise<string | false> {
  const isLowered = (absent: number): boolean =>
    settingsOf(policy).some(({ name }) => Number(after?.[name] ?? absent) < Number(before?.[name] ?? absent));
  if (policy === "cache") return isLowered(Infinity) && "let a cache delete more files";
  if (policy === "trash") {
    const records = await readRecords(engine, policy);
    const [inherited = 0] = (await lineOf(engine, directory)).slice(1).flatMap(({ root }) => records.get(root)?.settings.trash ?? []);
    return (after === null || isLowered(inherited)) && "shorten a trash or turn it off";
  }
  if (policy !== "schedule") return false;
  // With a shorter period, new snapshots push the old ones out sooner.
  if (before !== null) return isLowered(0) && "let a schedule keep less";
  const left = (await engine.snapshots.list()).filter(
    ({ isScheduled, root, path }) => isScheduled && (root === directory.root || path === directory.path),
  );
  return left.length > 0 && "set a schedule that will delete the snapshots of an earlier one";
}

async function mustFitTenant(engine: RightsPorts, realm: TenantRealm, step: Step, earlier: readonly Step[]): Promise<void> {
  const { policy, directory, before, after } = step;
  const planned = (sizeOf: typeof keptBy): number =>
    earlier.filter((one) => one.policy === policy).reduce((sum, one) => sum + sizeOf(one.after) - sizeOf(one.before), 0);
  if (!(await realm.holds(directory))) throw realm.refusal("the directory with this setting");
  if (policy === "quota" && directory.root === realm.tenant.root)
    throw needsRole("operator", "change the quota of a tenant", "tenant-admin");
  if (keptBy(after) > keptBy(before)) await realm.mustHaveRoomForSnapshots(keptBy(after) + planned(keptBy), directory.root);
  if (before !== null || after === null) return;
  const max = tenantShares[policy === "trash" || policy === "cache" ? policy : "settings"];
  const { trees } = engine.shards.first.state;
  let count = planned((settings) => Number(settings !== null));
  for (const record of (await readRecords(engine, policy)).values())
    if (trees.isWithin(record.root, realm.tenant.root) || (await realm.holds(record))) count++;
  if (count >= max) throw shareUsedUp(realm.tenant.name, max, `directories with a ${policyTable[policy].title}`);
}

/** `earlier`: the steps before it in a plan, which are not stored yet. */
export async function mustHaveRight(engine: RightsPorts, caller: Caller, step: Step, earlier: readonly Step[] = []): Promise<void> {
  const held = limitedRoleOf(callingGrants(caller));
  if (held === null) return;
  for (const { name } of changesOf(step)) {
    const needed = roleBySetting[name as keyof Settings];
    if (needed !== "tenant-admin" && needed !== held) throw needsRole(needed, `change the setting ${name}`, held);
  }
  const realm = await TenantRealm.of(engine, caller);
  if (realm !== null) return mustFitTenant(engine, realm, step, earlier);
  const { "quota.bytes": bytes = 0, "quota.inodes": inodes = 0 } = step.after ?? {};
  if (step.policy === "quota") await mustKeepTrash(engine, caller, { kind: "directory", id: step.directory.root }, { bytes, inodes });
  const loss = await lossOf(engine, step);
  if (loss !== false) throw needsRole("admin", loss, held);
}
