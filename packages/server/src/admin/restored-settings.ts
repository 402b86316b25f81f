/**
 * Gives the directories that a restore has made again the settings of those in the snapshot.
 * Settings belong to inodes, and a directory that was deleted or moved out comes back as a new one.
 *
 * Invariant: no setting of a live directory is replaced, so the call may be repeated.
 */
import type { RestoredSetting, SnapshotRestoreSettingsReply } from "@cfs/api";
import { CfsError, rootInode } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { directoryOrNull, isDeleted, shownName, ViewTree } from "@cfs/engine";
import type { Engine } from "@cfs/engine";
import { live } from "@cfs/namespace";
import { nameOf } from "./snapshot-calls.ts";
import { moveTenant } from "./tenant-calls.ts";

export interface RestoredSettingsParts {
  readonly engine: Engine;
  readonly clock: Clock;
}

interface Directory {
  readonly root: InodeNumber;
  /** As bytes. */
  readonly path: string;
}

interface Setting {
  readonly kind: string;
  readonly root: InodeNumber;
  readonly give: (to: Directory) => Promise<unknown>;
}

/** With the longest paths, a reply stays below 1 MiB. */
const listedMax = 100;

async function quotasOf({ quotas }: Engine): Promise<Setting[]> {
  return (await quotas.listOfDirectories()).map((quota) => ({
    kind: "quota",
    root: quota.id as InodeNumber,
    give: ({ root: id, path }) => {
      const limits = { bytes: { ...quota.bytes, overSinceSec: 0 }, inodes: { ...quota.inodes, overSinceSec: 0 } };
      return quotas.set({ kind: "directory", id }, path, (own) => own ?? { ...quota, ...limits, id });
    },
  }));
}

async function reductionsOf({ trees, reduction }: Engine): Promise<Setting[]> {
  return (trees.wasEverUsed ? await trees.listAll() : []).flatMap(({ root, reduce }): Setting[] =>
    reduce === undefined ? [] : [{ kind: "reduction", root, give: (to) => reduction.set(to.root, to.path, reduce) }],
  );
}

/** A directory with a default or a cache cannot be deleted, but one above it can be moved out. */
function keepingsOf({ trash, keep: { directories } }: Engine): Setting[] {
  const { defaults, caches } = directories.settings;
  const giveTrash = (keepMs: number, to: Directory): Promise<void> =>
    trash.change((all) => (all.some(({ root }) => root === to.root) ? all : [...all, { ...to, keepMs }]));
  return [
    ...trash.roots.map(({ root, keepMs }): Setting => ({ kind: "trash", root, give: (to) => giveTrash(keepMs, to) })),
    ...defaults.map((one): Setting => ({
      kind: "retention default",
      root: one.root,
      give: (to) => directories.setDefault({ ...one, ...to }),
    })),
    ...caches.map((one): Setting => ({ kind: "cache", root: one.root, give: (to) => directories.setCache({ ...one, ...to }) })),
  ];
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

export async function restoreSettings(parts: RestoredSettingsParts, name: string): Promise<SnapshotRestoreSettingsReply> {
  const { engine } = parts;
  const { snapshots, views } = engine;
  const { cut, root: top } = await snapshots.named(nameOf(name));
  const [inside, whole] = [new ViewTree(views, cut, top), new ViewTree(views, cut, rootInode)];
  const all = [...(await tenantsOf(parts)), ...(await quotasOf(engine)), ...(await reductionsOf(engine)), ...keepingsOf(engine)];
  const present = new Set(all.map(({ kind, root }) => `${kind} ${root}`));
  const results: RestoredSetting[] = [];
  for (const { kind, root: old, give } of all) {
    const path = (await inside.pathOfDirectory(old)) === null ? null : await whole.pathOfDirectory(old);
    const root = path === null ? null : await directoryOrNull(views, live, path);
    if (path === null || root === null || root === old || present.has(`${kind} ${root}`)) continue;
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
