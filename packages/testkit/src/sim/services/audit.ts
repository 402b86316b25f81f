/**
 * Compares a cluster with the model.
 *
 * Promises: the tree and each snapshot equal the model; a locked file stays as it is, and only
 * retention locks one; quotas count what `du` counts; no draft shows in a snapshot, the trash or
 * the feed.
 */
import { isDeepStrictEqual } from "node:util";
import { isDraftName, isDraftPath } from "@cfs/core";
import type { ListedTrash, TrashQuery } from "@cfs/session/client";
import { superuser } from "../mount/mount-user.ts";
import type { SimSite } from "../sites/sim-site.ts";
import { SafetyViolation } from "../violation.ts";
import { isLocked, top } from "./model-tree.ts";
import type { ModelSnapshot, Scene } from "./scene.ts";
import { difference, usageOf } from "./seen-tree.ts";
import type { SeenTree } from "./seen-tree.ts";
import type { World } from "./world.ts";

/** The uploads of the S3 gateway have no such name, and root sees them in snapshots. */
const hasDraftName = (path: string): boolean => path.split("/").some(isDraftName);

export function mustHaveNoDraft(where: string, paths: Iterable<string>, isDraft: (path: string) => boolean = hasDraftName): void {
  const draft = [...paths].find(isDraft);
  if (draft !== undefined) throw new SafetyViolation("no draft shows", `${where} has ${draft}`);
}

/** The model learns the inode numbers, and what a retention default has locked meanwhile. */
export function judgeTree(scene: Scene, seen: SeenTree, promise: string): void {
  const wrong = difference(scene.tree, seen);
  if (wrong !== null) throw new SafetyViolation(promise, wrong);
  scene.noteChange();
  for (const [path, found] of seen) {
    const node = scene.tree.nodes.get(path);
    if (node === undefined) continue;
    scene.checkCount++;
    if (isLocked(node) && (!found.isLocked || found.ino !== node.ino))
      throw new SafetyViolation("locked files stay", `${path} has lost its lock or its inode`);
    if (found.isLocked && !isLocked(node) && !node.mayGetDate) throw new SafetyViolation("only retention locks", `${path} is locked`);
    if (node.kind === "file" && !node.hasHoles && found.allocatedBytes !== node.bytes.length)
      throw new SafetyViolation("quotas count right", `${path} takes ${found.allocatedBytes} bytes, and has ${node.bytes.length}`);
    node.hasDate ||= found.isLocked && !node.isHeld;
    node.ino = found.ino;
  }
}

export async function auditTree(scene: Scene, promise = "the tree is right"): Promise<SeenTree> {
  const seen = await scene.world.read(scene.home, top);
  judgeTree(scene, seen, promise);
  return seen;
}

/** The files of a killed client count until the servers have removed them, so this may wait. */
export async function auditQuotas({ world, home, quotas }: Scene, seen: SeenTree): Promise<void> {
  for (const directory of quotas.keys()) {
    const account = { kind: "directory", id: await world.inodeOf(home, directory) } as const;
    const wanted = usageOf(seen, directory);
    await world.until("quotas count right", async () => {
      const [report] = await world.admin(home, (engine) => engine.quotas.report([account]));
      const used = { bytes: report?.used.bytes, inodes: report?.used.inodes };
      return isDeepStrictEqual(used, wanted) ? null : `${directory} counts ${JSON.stringify(used)}, and has ${JSON.stringify(wanted)}`;
    });
  }
}

export async function auditSnapshot(scene: Scene, { name, area, tree }: ModelSnapshot): Promise<void> {
  const seen = await scene.world.read(scene.home, `${area}/.snapshots/${name}`, area);
  mustHaveNoDraft(`the snapshot ${name}`, seen.keys());
  const wrong = difference(tree, seen);
  if (wrong !== null) throw new SafetyViolation("snapshots stay", `in ${name}, ${wrong}`);
  scene.checkCount += seen.size;
}

/** Returns all its entries. */
export async function auditTrash(world: World, site: SimSite): Promise<ListedTrash[]> {
  const entries: ListedTrash[] = [];
  let after: TrashQuery["after"] = null;
  do {
    const query: TrashQuery = { action: "list", path: "", parent: 0, caller: superuser, after };
    const page = await world.admin(site, ({ trash }) => trash.answer(query));
    entries.push(...page.entries);
    after = page.next;
  } while (after !== null);
  const paths = entries.flatMap(({ path, name }) => [path, name]);
  mustHaveNoDraft(`the trash of ${site.name}`, paths, isDraftPath);
  // A restore parks files there, and their users would not find them again.
  const parked = paths.find((path) => path.includes(".cfs-restore-"));
  if (parked !== undefined) throw new SafetyViolation("the trash has the paths of users", `it lists ${parked}`);
  return entries;
}

/** Reads all events behind the position, and returns their number. */
export async function auditFeed(world: World, site: SimSite, position: string): Promise<number> {
  const caller = { uid: 0, gid: 0, groups: [] };
  await world.admin(site, ({ feed }) => feed.start());
  for (let since = position, count = 0; ;) {
    const query = { caller, path: "", since };
    const page = await world.admin(site, ({ feed }) => feed.watch(query, { waitMs: 0 }));
    mustHaveNoDraft(
      `the feed of ${site.name}`,
      page.events.flatMap(({ path, from }) => [path, from]),
      isDraftPath,
    );
    count += page.events.length;
    since = page.next;
    if (page.completeUntilMs !== 0) return count;
  }
}
