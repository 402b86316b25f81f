/** What programs do to the files: on a mount, over NFS, through S3, and with `cfs trash`. */
import { draftName } from "@cfs/core";
import type { Amount } from "@cfs/namespace";
import { SimClock } from "../engine/sim-clock.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { SafetyViolation } from "../violation.ts";
import { auditTrash } from "./audit.ts";
import { runChange } from "./changes.ts";
import type { Change } from "./changes.ts";
import { mountDoor, nfsDoor } from "./doors.ts";
import type { Door } from "./doors.ts";
import { areas, innermost, isWithin, newNode, overwritten, parentOf } from "./model-tree.ts";
import type { ModelNode } from "./model-tree.ts";
import { S3Door } from "./s3-door.ts";
import type { Client, Scene } from "./scene.ts";

export interface FileChange extends Change {
  /** `paths` are those of the change, as the client has them. */
  call(door: Door, ...paths: string[]): Promise<unknown>;
}

const fileBytesMax = 900_000;
const namesMax = 30;
const nothing: Amount = { bytes: 0, inodes: 0 };

export function drawNewPath(scene: Scene, letter: string, within = "p"): string {
  const directories = scene.tree.pathsOf("directory").filter((path) => isWithin(path, within));
  return `${scene.random.pick(directories)}/${scene.newName(letter)}`;
}

export function making(scene: Scene, kind: "file" | "directory" | "symlink", path: string = drawNewPath(scene, kind[0] ?? "")): FileChange {
  const node = newNode(kind, Buffer.from(kind === "symlink" ? "nowhere" : ""));
  const made = { kind, mode: node.mode, umask: 0, rdev: 0, target: kind === "symlink" ? node.bytes : null };
  return {
    what: `make ${path}`,
    paths: [path],
    touched: [],
    needs: { bytes: 0, inodes: 1 },
    call: (door, own) => door.make(own, made),
    apply: () => scene.tree.nodes.set(path, node),
  };
}

export function writing(scene: Scene, path: string): FileChange {
  const node = scene.tree.at(path);
  const bytes = scene.drawBytes();
  const { length } = node.bytes;
  const at = Math.min(fileBytesMax - bytes.length, length && scene.random.pick([0, length, length >> 1, length + 70_000]));
  return {
    what: `write ${bytes.length} bytes at ${at} of ${path}`,
    paths: [path],
    touched: [node],
    needs: { bytes: bytes.length, inodes: 0 },
    call: (door, own) => door.write(own, at, bytes),
    apply: () => Object.assign(node, { bytes: overwritten(node.bytes, at, bytes), hasHoles: node.hasHoles || at > length }),
  };
}

function editing(scene: Scene, path: string): FileChange {
  const { random, tree } = scene;
  const node = tree.at(path);
  const edit = (what: string, after: Partial<ModelNode>, call: FileChange["call"]): FileChange => ({
    what: `${what} of ${path}`,
    paths: [path],
    touched: [node],
    call,
    apply: () => Object.assign(node, after),
  });
  const at = random.below(node.bytes.length);
  const kind = node.bytes.length === 0 ? "tag" : random.pick(["cut", "cut", "punch", "mode", "tag"]);
  if (kind === "cut")
    return edit(`cut at ${at}`, { bytes: node.bytes.subarray(0, at) }, (door, own) => door.change(own, { sizeBytes: at }));
  if (kind === "punch") {
    const hole = Buffer.alloc(1 + random.below(node.bytes.length - at));
    const after = { bytes: overwritten(node.bytes, at, hole), hasHoles: true };
    return edit(`punch ${hole.length} bytes at ${at}`, after, (door, own) => door.punch(own, at, hole.length));
  }
  const mode = node.mode ^ 0o100;
  if (kind === "mode") return edit("change the mode", { mode }, (door, own) => door.change(own, { mode }));
  const tag = scene.newName("tag");
  return { ...edit("set the tag", { tag }, (door, own) => door.tag(own, tag)), needs: nothing };
}

export function removing(scene: Scene, path: string): FileChange {
  return {
    what: `remove ${path}`,
    paths: [path],
    touched: [scene.tree.at(path)],
    call: (door, own) => door.remove(own),
    apply: () => scene.tree.nodes.delete(path),
  };
}

/** A rename, or a hard link. */
function naming(scene: Scene, from: string, files: readonly string[]): FileChange | null {
  const { random, tree } = scene;
  const node = tree.at(from);
  const isLink = node.kind === "file" && random.chance(0.3);
  const isReplacing = node.kind === "file" && !isLink && random.chance(0.4);
  const area = innermost(areas, from) ?? "";
  const to = isReplacing ? random.pick(files) : drawNewPath(scene, node.kind[0] ?? "", random.pick([area, "p"]));
  const replaced = tree.nodes.get(to);
  const isAcrossBorder = scene.borderOf(from) !== scene.borderOf(to);
  const hasLinks = isLink || tree.within(from).some(([, { wasLinked }]) => wasLinked);
  if (isWithin(to, from) || replaced === node || (hasLinks && !isAcrossBorder && innermost(areas, to) !== area)) return null;
  const shared = { paths: [from, to], touched: replaced === undefined ? [node] : [node, replaced], isAcrossBorder };
  if (!isLink)
    return {
      ...shared,
      what: `rename ${from} to ${to}`,
      call: (door, one, other) => door.rename(one, other),
      apply: () => tree.move(from, to),
    };
  return {
    ...shared,
    what: `link ${from} to ${to}`,
    needs: nothing,
    call: (door, one, other) => door.link(one, other),
    apply: () => tree.nodes.set(to, Object.assign(node, { wasLinked: true })),
  };
}

/** Null if the draw makes no sense. */
export function drawChange(scene: Scene): FileChange | null {
  const { random, tree } = scene;
  const files = tree.pathsOf("file");
  const entries = [...tree.nodes.keys()].filter((path) => !areas.includes(path));
  const kind = random.pick(["make", "make", "make", "write", "write", "edit", "edit", "name", "name", "name", "remove", "remove"]);
  if (files.length < 4) return making(scene, "file");
  if (kind === "make" && entries.length < namesMax)
    return making(scene, random.pick(["file", "file", "file", "directory", "directory", "symlink"]));
  if (kind === "write") return writing(scene, random.pick(files));
  if (kind === "edit") return editing(scene, random.pick(files));
  const path = random.pick(entries);
  if (kind === "name") return naming(scene, path, files);
  return tree.within(path).length === 1 ? removing(scene, path) : null;
}

/** On a mount, or over NFS. */
export async function changeFiles(scene: Scene, change: FileChange, isNfs: boolean): Promise<boolean> {
  const client = scene.drawClient(change.paths);
  const [path = ""] = change.paths;
  const node = scene.tree.nodes.get(path);
  const goesToTrash = change.what.startsWith("remove") && scene.isBelow("trash", path) && !scene.isCached(path);
  const ino = goesToTrash ? await scene.world.inodeOf(scene.home, path) : null;
  const what = `${change.what}${isNfs ? " over NFS" : ""}`;
  const isMade = await runChange(scene, { ...change, what }, client, (mounted) =>
    change.call((isNfs ? nfsDoor : mountDoor)(mounted), ...change.paths.map(client.own)),
  );
  if (!isMade) return false;
  if (ino !== null && node?.kind === "file" && !scene.world.full.has(scene.home)) {
    // Until then, the move of a directory above it could still make the delete final.
    await scene.world.admin(scene.home, ({ trash }) => trash.whenJudged());
    scene.deleted.push({ path, ino, node, fillCount: scene.world.fillCount });
  }
  if (node === undefined && scene.tree.at(path).kind === "file") await changeFiles(scene, writing(scene, path), isNfs);
  return true;
}

export async function restoreFromTrash(scene: Scene): Promise<void> {
  const { random, world, home, tree } = scene;
  scene.deleted = scene.deleted.filter(({ fillCount }) => fillCount === world.fillCount);
  if (scene.deleted.length === 0) return;
  const deleted = random.pick(scene.deleted);
  const { node, ino } = deleted;
  const entry = (await auditTrash(world, home)).find((one) => one.ino === ino && deleted.path.endsWith(`/${one.name}`));
  if (entry === undefined) throw new SafetyViolation("the trash keeps", `${deleted.path} is not in the trash`);
  const path = `${innermost(areas, deleted.path)}/${scene.newName("f")}`;
  const change: Change = {
    what: `bring ${deleted.path} back as ${path}`,
    paths: [path],
    touched: [node],
    needs: { bytes: node.bytes.length, inodes: 1 },
    apply: () => tree.nodes.set(path, node),
  };
  if (scene.isCached(path)) return;
  const id = { parent: entry.parent, name: entry.name, ino, timeUs: entry.timeUs };
  // `cfs trash` is not for tenants.
  const isMade = await runChange(scene, change, scene.drawClient(["p"]), async ({ vfs }) =>
    vfs.restore(id, ...(await new PathShell(vfs).place(path)), superuser),
  );
  if (isMade) scene.deleted = scene.deleted.filter((one) => one !== deleted);
}

export function s3DoorOf(scene: Scene, client: Client, mounted: Mounted): S3Door {
  const clock = new SimClock(mounted.node.process, scene.world.sim.queue);
  const bucket = client.own(scene.places.get("S3") ?? "");
  return new S3Door({ mounted, clock, random: scene.random.fork(scene.newName("request")), tenant: client.tenant, bucket });
}

async function readObjects(scene: Scene, bucket: string, files: readonly string[]): Promise<void> {
  const client = scene.drawClient([bucket]);
  const door = s3DoorOf(scene, client, await scene.world.mounted(client.node));
  const keys = files.map((path) => path.slice(bucket.length + 1)).toSorted();
  scene.note("list and get the objects of", bucket);
  const listed = await door.keys();
  if (listed.join() !== keys.join()) throw new SafetyViolation("S3 shows the files", `it lists [${listed.join()}] for [${keys.join()}]`);
  for (const key of scene.random.shuffled(keys).slice(0, 3))
    if (!(await door.get(key)).equals(scene.tree.at(`${bucket}/${key}`).bytes))
      throw new SafetyViolation("S3 shows the files", `${key} has other bytes`);
}

export async function changeObjects(scene: Scene): Promise<void> {
  const { random, tree } = scene;
  const bucket = scene.places.get("S3") ?? "";
  const files = tree.pathsOf("file").filter((path) => isWithin(path, bucket));
  const kind = random.pick(files.length === 0 ? ["put", "parts"] : ["put", "put", "parts", "copy", "delete", "read"]);
  if (kind === "read") return readObjects(scene, bucket, files);
  const isOld = kind === "delete" || (files.length > 0 && random.chance(0.5));
  const path = isOld ? random.pick(files) : drawNewPath(scene, "f", bucket);
  const source = kind === "copy" ? random.pick(files) : null;
  if (source === path) return;
  const bytes = source === null ? scene.drawBytes() : tree.at(source).bytes;
  const node = { ...newNode("file", bytes), hasHoles: source !== null && tree.at(source).hasHoles };
  const change: Change = {
    what: `S3: ${kind} ${source ?? bytes.length} ${path}`,
    paths: [path],
    touched: isOld ? [tree.at(path)] : [],
    // The gateway makes folders and records for uploads and versions.
    ...(kind !== "delete" && { needs: { bytes: 2 * bytes.length + (isOld ? tree.at(path).bytes.length : 0), inodes: 8 } }),
    async tidy() {
      const swap = `${parentOf(path)}/${draftName("s3", "swap")}`;
      if ((await scene.world.read(scene.home, bucket)).has(swap)) await scene.home.shell.remove(swap);
      await scene.home.mounted.vfs.syncAll();
    },
    apply: () => (kind === "delete" ? tree.nodes.delete(path) : tree.nodes.set(path, node)),
  };
  const client = scene.drawClient([bucket]);
  const key = path.slice(bucket.length + 1);
  await runChange(scene, change, client, (mounted) => {
    const door = s3DoorOf(scene, client, mounted);
    if (source !== null) return door.copy(source.slice(bucket.length + 1), key);
    return kind === "delete" ? door.delete(key) : door[kind === "put" ? "put" : "putInParts"](key, bytes);
  });
}
