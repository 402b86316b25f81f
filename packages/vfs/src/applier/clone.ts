/**
 * A writable copy of a tree or a file, which shares its data with the source.
 *
 * Invariant: a clone destroys nothing of its user. Its target is new, empty, or has the mark of an
 * unfinished clone of the same source.
 */
import { CfsError, draftName } from "@cfs/core";
import type { Name } from "@cfs/core";
import { isSealed, nameHash } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { Applier } from "./applier.ts";
import { InodeCopies } from "./inode-copies.ts";
import type { EntryName } from "./live-tree.ts";
import { mustEnter, mustHaveNoOrigin, resolvePath, shownPath } from "./tree-paths.ts";
import { mayCopy } from "./tree-source.ts";
import { walking } from "./walk.ts";
import type { ApplyOptions, ApplyResult, Walk } from "./walk.ts";

export const unfinishedMark = "user.cfs.unfinished-clone";

/** Smaller files may still fit. But all count for the same quota, and each refusal takes time. */
const quotaRefusalsMax = 1_000;

/** `target`: a path from the root. Resolves when the clone is durable. */
export function clone(options: ApplyOptions, from: Inode, target: readonly Name[]): Promise<ApplyResult> {
  const { tree, source, caller } = options;
  return walking(options, from, async (walk) => {
    walk.quotaRefusalsMax = quotaRefusalsMax;
    if (!(await mayCopy(source, from, caller))) throw new CfsError("ACCESS_DENIED", `user ${caller.uid} may not read the source`);
    const [above, name] = [target.slice(0, -1), target.at(-1)];
    if (name === undefined) throw new CfsError("EXISTS", "the target is the root of the file system");
    const { inode: parent } = await resolvePath(tree, above, caller);
    await mustEnter(tree, parent, above, caller);
    mustHaveNoOrigin(parent, shownPath(above));
    const at = { parent: parent.ino, name };
    await (from.kind === "directory" ? cloneTree : cloneFile)(walk, from, at, shownPath(target));
  });
}

async function makeTop(walk: Walk, from: Inode, at: EntryName, path: string): Promise<Inode> {
  try {
    return await new InodeCopies(walk).make(from, at);
  } catch (cause) {
    if (!(cause instanceof CfsError) || (cause.code !== "ACCESS_DENIED" && cause.code !== "NOT_PERMITTED")) throw cause;
    throw new CfsError(cause.code, `user ${walk.options.caller.uid} may not make ${path}`, { cause });
  }
}

async function cloneTree(walk: Walk, from: Inode, at: EntryName, path: string): Promise<void> {
  const { tree, source, caller, onFilled, turn } = walk.options;
  const mark = Buffer.from(`${source.id} ${from.ino}`);
  const to = (await tree.child(at.parent, at.name)) ?? (await makeTop(walk, from, at, path));
  if (source.isLive && to.ino === from.ino) throw new CfsError("INVALID", `${path} is the source itself`);
  if (to.kind !== "directory") throw new CfsError("EXISTS", `${path} exists, and is a ${to.kind}`);
  mustHaveNoOrigin(to, path);
  if (caller.uid !== 0 && to.uid !== caller.uid) throw new CfsError("EXISTS", `${path} exists, and belongs to user ${to.uid}`);
  if (to.entryCount > 0 && !mark.equals((await tree.xattr(to.ino, unfinishedMark)) ?? Buffer.of()))
    throw new CfsError("NOT_EMPTY", `${path} is not empty`, { details: { next: "name a new or an empty directory" } });
  if (tree.busyTargets.has(to.ino)) throw new CfsError("BUSY", `another command makes ${path}`, { details: { next: "wait for its end" } });
  tree.busyTargets.add(to.ino);
  try {
    await new InodeCopies(walk).open(to);
    await tree.setXattr(to.ino, unfinishedMark, mark, caller);
    await new Applier(walk, { from, to: to.ino, isRestore: false }).run(unfinishedMark, async () => {
      if (onFilled === undefined) return;
      await onFilled(to.ino, from.flags, { ...walk.result, madeCount: walk.result.madeCount + 1 });
      // The leases may have ended meanwhile.
      await turn();
    });
  } finally {
    tree.busyTargets.delete(to.ino);
  }
  walk.result.madeCount++;
}

/** The file gets its name when it is complete. The next run removes what a killed one has left. */
export async function cloneFile(walk: Walk, from: Inode, at: EntryName, path: string, mayReplace = false): Promise<void> {
  const { tree, caller } = walk.options;
  const isTaken = (await tree.child(at.parent, at.name)) !== null;
  if (isTaken && !mayReplace) throw new CfsError("EXISTS", `${path} exists`);
  const copies = new InodeCopies(walk);
  const id = `${caller.uid}-${nameHash(at.name)}`;
  const draft = { parent: at.parent, name: draftName("clone", id) };
  // Release 0.2.0 has another name for it, and a retention default may have locked that one.
  for (const name of [draft.name, `.cfs-clone-${id}` as Name]) {
    const left = await tree.child(at.parent, name);
    if (left !== null && !isSealed(left)) await tree.unlink(left, { parent: at.parent, name }, caller);
  }
  const to = await makeTop(walk, from, draft, path);
  const isOurs = async (): Promise<boolean> => (await tree.child(draft.parent, draft.name))?.ino === to.ino;
  try {
    await copies.fill(from, to);
    await walk.settle();
    if (!(await isOurs())) throw new CfsError("BUSY", `another command makes ${path}`);
    await tree[isTaken ? "replace" : "rename"](to.ino, draft, at, caller);
  } catch (reason) {
    if (await isOurs()) await tree.unlink(to, draft, caller);
    throw reason;
  }
  await copies.copyFlags(from, to.ino);
  walk.result[isTaken ? "changedCount" : "madeCount"]++;
}
