/** Brings their content and attributes into a file that both sites have. The inode stays. */
import { assert } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import type { FileSpan, Inode } from "@cfs/namespace";
import { Edit } from "./edit.ts";
import { endOf } from "./item-format.ts";
import type { Place, Put } from "./item-format.ts";
import type { Claim, Merge } from "./merge.ts";
import { ctimeOf, hasSameAttributes, isSameTime, mtimeOf, nodeOf } from "./nodes.ts";
import { sealedRefusal } from "./refusals.ts";
import { fact } from "./store.ts";
import type { TheirFile } from "./their-file.ts";

export interface Update {
  readonly put: Put;
  readonly theirs: TheirFile;
  readonly before: Inode | null;
  readonly claim: Claim;
  readonly place: Place;
}

/** "old": they have nothing new. "equal": both sites have the same bytes now. */
async function judge(merge: Merge, { put, theirs, before, claim }: Update): Promise<"old" | "equal" | "new"> {
  const { inode } = claim.edit;
  if (put.content === "same" || (await merge.store.knows(inode.ino, fact.taken | fact.kept))) return "old";
  const isDoubted = claim.isChanged || claim.isForeign;
  if (inode.kind !== "file" || (isDoubted && (await theirs.equals(merge.now, inode)))) return "equal";
  if (put.content !== "whole" || before === null || merge.base === null) return "new";
  return (isDoubted || isSameTime(mtimeOf(before), put.node.mtime)) && (await theirs.equals(merge.base, before)) ? "old" : "new";
}

export async function mergeContent(merge: Merge, update: Update): Promise<void> {
  const { put, theirs, before, claim, place } = update;
  const { edit } = claim;
  const { inode } = edit;
  const verdict = await judge(merge, update);
  if (verdict === "new" && !(claim.isChanged && merge.isMineLater(inode, put.node))) return takeContent(merge, update);
  if (verdict === "new") {
    await merge.record({ kind: "content", winner: "mine", place, loser: theirs.version, winningFile: inode });
    await merge.store.learn(inode.ino, fact.kept);
  }
  const node = await merge.mergedAttributes(before, inode, put.node, place);
  if (verdict === "equal") {
    // A locked file cannot get the mark, and needs nothing else.
    if (isSealed(inode) && hasSameAttributes(node, await nodeOf(merge.tree, inode))) await merge.store.vouchFor(inode);
    else await edit.finish(node, merge.done);
    return merge.store.learn(inode.ino, fact.taken);
  }
  const wanted = claim.isChanged ? { ...node, mtime: mtimeOf(inode) } : node;
  if (!hasSameAttributes(wanted, await nodeOf(merge.tree, inode))) await edit.finish(wanted);
}

async function takeContent(merge: Merge, { put, theirs, before, claim, place }: Update): Promise<void> {
  const { edit } = claim;
  const { inode } = edit;
  if (isSealed(inode)) throw sealedRefusal();
  const isLost = claim.isChanged || claim.isForeign;
  const isWhole = put.content === "whole" || isLost || before === null || (await merge.store.knows(inode.ino, fact.missed));
  const spans = isWhole ? await theirs.wholeSpans() : put.spans;
  const write = await theirs.prepare(spans, inode.ino);
  if (isLost) await merge.keepMine("content", place, inode, put.node);
  const { sizeBytes, mtime, atime } = put.node;
  const node = { ...(await merge.mergedAttributes(before, inode, put.node, place)), sizeBytes, mtime, atime };
  await merge.site.ports.turn();
  edit.time = merge.busy;
  if (!isWhole && (await isHalfWritten(merge, before, inode))) await restoreBase(merge, before, edit);
  // Space is freed last, so the way back needs none, and no reader meets an empty file.
  await write(edit);
  for (const span of isWhole ? holesBetween(spans, sizeBytes) : spans) if (span.isHole) await edit.punch(span);
  await edit.finish(node, merge.done);
  await merge.store.learn(inode.ino, fact.taken);
}

/** An earlier try has written to it, and nothing proves that all has arrived. */
async function isHalfWritten(merge: Merge, before: Inode | null, inode: Inode): Promise<boolean> {
  if (inode.kind !== "file" || !merge.hasStamped(inode) || (await merge.store.knows(inode.ino, fact.taken))) return false;
  await merge.store.sync();
  return merge.differsFromBase(before, inode);
}

async function restoreBase({ base }: Merge, before: Inode, edit: Edit): Promise<void> {
  assert(base !== null, "an inode of the base has a base");
  const spans = await base.contents.dataSpans(before);
  await edit.set({ sizeBytes: before.sizeBytes });
  for (const span of holesBetween(spans, before.sizeBytes)) await edit.punch(span);
  await edit.clone(base, before, spans);
}

function holesBetween(data: readonly FileSpan[], sizeBytes: number): FileSpan[] {
  return [0, ...data.map(endOf)]
    .map((offsetBytes, index) => ({ offsetBytes, lengthBytes: (data[index]?.offsetBytes ?? sizeBytes) - offsetBytes, isHole: true }))
    .filter(({ lengthBytes }) => lengthBytes > 0);
}

/**
 * After a failure, half a version must not stay. If it has to, its mark keeps it out of the round.
 */
export async function undoContent(merge: Merge, inode: Inode): Promise<void> {
  const before = (await merge.base?.inode(inode.ino)) ?? null;
  if (before === null || merge.hasMade(inode) || !(await isHalfWritten(merge, before, inode))) return;
  const edit = new Edit(merge.tree, inode, merge.busy);
  await restoreBase(merge, before, edit);
  edit.time = ctimeOf(before);
  await edit.set({ mtime: mtimeOf(before) });
}
