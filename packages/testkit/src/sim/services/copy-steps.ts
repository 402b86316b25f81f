/**
 * Snapshots, clones and restores, with kills in the middle.
 *
 * Promises: the same command completes one that was killed or refused. A quota stops it only if its
 * result does not fit. A restore leaves locked files in their directories, and caches alone.
 */
import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { clone, inodeIn, resolvePath, restore, viewSource } from "@cfs/vfs";
import type { ApplyOptions, ApplyResult } from "@cfs/vfs";
import type { Mounted } from "../mount/mount-node.ts";
import type { SimSite } from "../sites/sim-site.ts";
import { SafetyViolation } from "../violation.ts";
import { auditQuotas, auditSnapshot, auditTree, judgeTree, mustHaveNoDraft } from "./audit.ts";
import { drawNewPath } from "./file-steps.ts";
import { areas, cacheArea, isLocked, isWithin, ModelTree, nameOf, parentOf, plainAreas, top } from "./model-tree.ts";
import type { ModelNode } from "./model-tree.ts";
import { liftQuotas } from "./quota-steps.ts";
import type { Cut, ModelSnapshot, Scene } from "./scene.ts";
import { isSameContent, usageOf } from "./seen-tree.ts";
import type { SeenTree } from "./seen-tree.ts";

const root = { uid: 0, gid: 0, pid: 0, groups: [] };
const snapshotsMax = 4;

const namesOf = (path: string): Name[] => path.split("/") as Name[];

export async function cutSnapshot({ world }: Scene, site: SimSite, area: string, name: string): Promise<Cut> {
  const directory = { root: await world.inodeOf(site, area), path: `/${area}` };
  const { cut } = await world.admin(site, async ({ snapshots }) => {
    const old = (await snapshots.list()).find((one) => one.name === name);
    return old ?? (await snapshots.create({ name: name as Name, isScheduled: false }, async () => directory)).snapshot;
  });
  return { name, area, cut, root: directory.root };
}

export async function dropSnapshot({ world }: Scene, site: SimSite, name: string): Promise<void> {
  await world.admin(site, async ({ snapshots }) => {
    if ((await snapshots.list()).some((one) => one.name === name)) await snapshots.remove(name as Name);
  });
}

export async function forgetSnapshot(scene: Scene): Promise<void> {
  for (const snapshot of scene.snapshots.splice(scene.random.below(scene.snapshots.length), 1)) {
    scene.note("delete the snapshot", snapshot.name);
    await auditSnapshot(scene, snapshot);
    await dropSnapshot(scene, scene.home, snapshot.name);
  }
}

export async function makeSnapshot(scene: Scene): Promise<void> {
  if (scene.snapshots.length >= snapshotsMax) await forgetSnapshot(scene);
  const area = scene.random.pick([top, ...plainAreas]);
  const name = scene.newName("s");
  const tree = scene.tree.copy(area);
  if (scene.on.has("caches")) tree.empty(cacheArea);
  scene.note("make the snapshot", name, "of", area);
  const cut = await cutSnapshot(scene, scene.home, area, name);
  const seen = await auditTree(scene);
  const inodes = new Map([...tree.nodes.keys()].map((path) => [path, seen.get(path)?.ino ?? 0]));
  scene.snapshots.push({ ...cut, tree, inodes });
}

/** A snapshot of this moment must lack the unfinished work. */
export async function lookForDrafts(scene: Scene, site: SimSite): Promise<void> {
  const { name } = await cutSnapshot(scene, site, top, scene.newName("look"));
  mustHaveNoDraft(`a snapshot of ${site.name}`, (await scene.world.read(site, `${top}/.snapshots/${name}`)).keys());
  await dropSnapshot(scene, site, name);
}

interface Copying {
  readonly what: string;
  readonly paths: readonly string[];
  /**
   * Whether the error is right, and ends the work. `wasKilled`: an earlier run may have done all.
   */
  readonly isExcused: (error: CfsError, wasKilled: boolean) => boolean;
  readonly run: (options: Omit<ApplyOptions, "source">, mounted: Mounted, ...paths: string[]) => Promise<ApplyResult>;
  /** Brings the model to the result. */
  readonly apply: (seen: SeenTree) => void;
}

function optionsOf({ vfs, session, node }: Mounted): Omit<ApplyOptions, "source"> {
  const turn = (): Promise<void> => new Promise<void>((resolve) => node.process.after(100, resolve)).then(() => session.checkLeases());
  return { tree: vfs.liveTree, caller: root, signal: new AbortController().signal, turn, onProgress: () => undefined };
}

/** Does what the manual says after each failure: make space, and run the command again. */
async function complete(scene: Scene, { what, paths, isExcused, run, apply }: Copying): Promise<void> {
  const { world, home } = scene;
  const client = scene.drawClient(paths);
  const limits = new Map(scene.quotas);
  let quotaError: CfsError | null = null;
  for (let wasKilled = false, isOver = false; !isOver;) {
    scene.note(what, "on", client.node.process.id);
    const outcome = await world.attempt(home, client.node, wasKilled ? scene.killRate : 4 * scene.killRate, async (mounted) => {
      const { problems } = await run(optionsOf(mounted), mounted, ...paths.map(client.own));
      const errors = problems.map(({ code, path, message }) => new CfsError(code, `${path}: ${message}`));
      const error = errors.find((one) => !isExcused(one, false));
      if (error !== undefined) throw error;
    });
    if (outcome === "killed") {
      wasKilled = true;
      await lookForDrafts(scene, home);
    } else if (outcome === "done" || isExcused(outcome, wasKilled)) isOver = true;
    else if (outcome.code === "NO_SPACE" && world.full.has(home)) await world.setFull(home, false);
    else if (outcome.code === "QUOTA" && quotaError === null) {
      quotaError = outcome;
      await liftQuotas(scene);
    } else throw new SafetyViolation("a refusal has a cause", `${what}: ${outcome.message}`);
  }
  const seen = await world.read(home, top);
  apply(seen);
  judgeTree(scene, seen, "a copy is complete");
  await auditQuotas(scene, seen);
  const fits = [...limits].every(([directory, limit]) => {
    const { bytes, inodes } = usageOf(seen, directory);
    // Moved files wait in one more directory behind each border.
    return bytes <= limit.bytes && inodes + areas.filter((area) => isWithin(area, directory)).length <= limit.inodes;
  });
  if (quotaError !== null && fits) throw new SafetyViolation("what fits a quota is made", `${what}: ${quotaError.message}`);
}

export async function cloneSomething(scene: Scene): Promise<void> {
  const { random } = scene;
  const snapshot = scene.snapshots.length > 0 && random.chance(0.5) ? random.pick(scene.snapshots) : null;
  const source = snapshot?.tree ?? scene.tree;
  const kind = random.pick(["file", "directory"]);
  const candidates = source.pathsOf(kind).filter((path) => !areas.includes(path));
  if (candidates.length === 0) return;
  const from = random.pick(candidates);
  const to = drawNewPath(scene, kind[0] ?? "");
  const shown = snapshot === null ? from : `${snapshot.area}/.snapshots/${snapshot.name}${from.slice(snapshot.area.length)}`;
  const copy = source.copy(from, to);
  await complete(scene, {
    what: `clone ${shown} to ${to}`,
    // A tenant cannot enter the snapshots from before its time.
    paths: snapshot === null ? [shown, to] : [shown, to, top],
    isExcused: ({ code }, wasKilled) => wasKilled && (code === "EXISTS" || code === "NOT_EMPTY"),
    async run(options, { vfs, session }, ownFrom = "", ownTo = "") {
      const found = await resolvePath(vfs.liveTree, namesOf(ownFrom), root, session);
      return clone({ ...options, source: found.source }, found.inode, namesOf(ownTo));
    },
    apply: () => scene.tree.add(copy),
  });
}

/**
 * The snapshot, and beside it each file that was locked before the restore could change it. Such a
 * file keeps its name and its directory, but that directory may move back. So may a moved file
 * whose former place a locked file or a cache has now.
 */
function applyRestore(scene: Scene, { area, tree: past, inodes }: ModelSnapshot, seen: SeenTree): void {
  const { tree } = scene;
  const old = new ModelTree();
  old.add(tree);
  const isLeftAlone = (path: string): boolean => scene.isCached(path) || areas.includes(path);
  for (const [path] of old.within(area)) if (!isLeftAlone(path)) tree.nodes.delete(path);
  const byInode = new Map([...old.nodes.values()].map((node) => [node.ino, node]));
  for (const [path, node] of past.copy(area).nodes) {
    if (isLeftAlone(path)) continue;
    tree.nodes.set(path, node);
    node.mayGetDate = byInode.get(seen.get(path)?.ino ?? 0)?.mayGetDate === true;
  }
  const keep = (path: string, node: ModelNode | undefined): void => {
    if (node === undefined) return;
    tree.nodes.set(path, node);
    const above = parentOf(path);
    if (!tree.nodes.has(above)) keep(above, byInode.get(seen.get(above)?.ino ?? 0));
  };
  const stayers = old.within(area).map(([oldPath, node]) => {
    const { ino } = old.at(parentOf(oldPath) || top);
    const directory = [...seen].find(([, one]) => one.ino === ino)?.[0] ?? parentOf(oldPath);
    return [`${directory}/${nameOf(oldPath)}`, node] as const;
  });
  const taken = new Set<string>();
  for (const [path, node] of stayers) {
    const found = seen.get(path);
    const restored = tree.nodes.get(path);
    const isLockedMeanwhile = found?.ino === node.ino && found.isLocked && (restored === undefined || !isSameContent(restored, found));
    if (!isLocked(node) && !isLockedMeanwhile) continue;
    keep(path, node);
    taken.add(path);
  }
  const homeless = new Set([...inodes].flatMap(([path, ino]) => (taken.has(path) || scene.isCached(path) ? [ino] : [])));
  for (const [path, node] of stayers)
    if (homeless.has(node.ino) && seen.get(path)?.ino === node.ino && !tree.nodes.has(path)) keep(path, node);
}

export async function restoreSnapshot(scene: Scene): Promise<void> {
  if (scene.snapshots.length === 0) return makeSnapshot(scene);
  const snapshot = scene.random.pick(scene.snapshots);
  const before = await auditTree(scene);
  const mayMeetLock = [...before].some(([path, { isLocked: is }]) => is && isWithin(path, snapshot.area)) || scene.on.has("retention");
  // The restore may change the other names of such a file, and with them what the trash has.
  scene.deleted = scene.deleted.filter(({ node }) => !node.wasLinked);
  await complete(scene, {
    what: `restore ${snapshot.name} of ${snapshot.area}`,
    paths: [top],
    isExcused: ({ code }) => (code === "BUSY" ? scene.on.has("caches") : mayMeetLock && (code === "NOT_PERMITTED" || code === "NOT_EMPTY")),
    async run(options, { vfs, session }) {
      const source = viewSource(vfs.liveTree, session, snapshot.cut);
      return restore({ ...options, source }, await inodeIn(source, snapshot.root), () => Promise.resolve());
    },
    apply: (seen) => applyRestore(scene, snapshot, seen),
  });
}
