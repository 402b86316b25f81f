/**
 * Gives the directories that a restore has made again the settings of those in the snapshot.
 * Settings belong to inodes, and a directory that was deleted or moved out comes back as a new one.
 *
 * Invariant: no setting of a live directory is replaced, so the call may be repeated.
 */
import type { RestoredSetting, SnapshotRestoreSettingsReply } from "@cfs/api";
import { CfsError, policyNames, policyTable, rootInode } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { directoryOrNull, isDeleted, shownName, ViewTree } from "@cfs/engine";
import type { Directory, Ports } from "@cfs/engine";
import { live } from "@cfs/namespace";
import type { Tenant } from "@cfs/namespace";
import { mustHaveRoom, policyStores, readRecords } from "../policies/policy-stores.ts";
import type { StorePorts } from "../policies/policy-stores.ts";
import { nameOf } from "./snapshot-calls.ts";
import { leaveOldDirectory, moveTenant } from "./tenant-calls.ts";

export type RestoredSettingsPorts = StorePorts & Ports<"shards" | "sessions">;

export interface RestoredSettingsParts {
  readonly engine: RestoredSettingsPorts;
  readonly clock: Clock;
}

interface Setting {
  readonly kind: string;
  readonly root: InodeNumber;
  readonly give: (to: Directory) => Promise<unknown>;
  /** Whether that directory may get it. Absent: each may. */
  readonly isFor?: (root: InodeNumber) => boolean;
}

/** With the longest paths, a reply stays below 1 MiB. */
const listedMax = 100;

/** A schedule stays with a directory that was moved out, and passes on from a deleted one. */
async function policiesOf(engine: RestoredSettingsPorts): Promise<Setting[]> {
  const all: Setting[] = [];
  for (const policy of policyNames.filter((one) => one !== "schedule")) {
    const records = await readRecords(engine, policy);
    for (const { root, settings } of records.values()) {
      const give = async (to: Directory): Promise<void> => {
        mustHaveRoom(policy, records.set(to.root, { ...to, settings }));
        await policyStores[policy].write(engine, to, settings, {});
      };
      all.push({ kind: policyTable[policy].title, root, give });
    }
  }
  return all;
}

/** A tenant has one directory. So it stays with one that was only moved out. */
async function tenantsOf(parts: RestoredSettingsParts): Promise<Setting[]> {
  const { shards, views } = parts.engine;
  const settings: Setting[] = [];
  for (const tenant of [...shards.first.state.trust().tenants.values()]) {
    if (await isDeleted(views, tenant.root))
      settings.push({ kind: "tenant", root: tenant.root, give: (to) => moveTenant(parts, tenant, to) });
  }
  return settings;
}

/** An earlier call has given a tenant its new directory, and was interrupted then. */
async function unfinishedMovesOf(engine: RestoredSettingsPorts): Promise<Setting[]> {
  const { shards, trees, views } = engine;
  const tenants = new Map([...shards.first.state.trust().tenants.values()].map((tenant) => [tenant.root, tenant]));
  const settings: Setting[] = [];
  for (const { root, uses } of await trees.list()) {
    if (!uses.includes("tenant") || tenants.has(root) || !(await isDeleted(views, root))) continue;
    const give = (to: Directory): Promise<void> => leaveOldDirectory(engine, { ...(tenants.get(to.root) as Tenant), root });
    settings.push({ kind: "tenant", root, give, isFor: (to) => tenants.has(to) });
  }
  return settings;
}

/** `part`: only this directory of the snapshot was restored. */
export async function restoreSettings(
  parts: RestoredSettingsParts,
  name: string,
  part?: InodeNumber,
): Promise<SnapshotRestoreSettingsReply> {
  const { engine } = parts;
  const { snapshots, views } = engine;
  const { cut, root: top } = await snapshots.named(nameOf(name));
  const [inside, whole] = [new ViewTree(views, cut, part ?? top), new ViewTree(views, cut, rootInode)];
  const all = [...(await tenantsOf(parts)), ...(await unfinishedMovesOf(engine)), ...(await policiesOf(engine))];
  const present = new Set(all.map(({ kind, root }) => `${kind} ${root}`));
  const results: RestoredSetting[] = [];
  for (const { kind, root: old, give, isFor } of all) {
    const path = (await inside.pathOfDirectory(old)) === null ? null : await whole.pathOfDirectory(old);
    const root = path === null ? null : await directoryOrNull(views, live, path);
    if (path === null || root === null || root === old || present.has(`${kind} ${root}`) || isFor?.(root) === false) continue;
    results.push({ path: shownName(path), kind, problem: await give({ root, path }).then(() => "", problemOf) });
  }
  // Each mount has then heard of the new quotas, and where new directories belong.
  if (results.length > 0) await snapshots.flushMounts();
  return { settings: results.sort((one, other) => other.problem.length - one.problem.length).slice(0, listedMax) };
}

/** One setting that is refused does not stop the others. The end of the epoch stops all. */
function problemOf(reason: unknown): string {
  if (!(reason instanceof CfsError) || ["AGAIN", "UNREACHABLE", "TIMED_OUT"].includes(reason.code)) throw reason;
  return reason.text;
}
