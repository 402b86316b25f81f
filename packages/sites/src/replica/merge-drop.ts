/**
 * Removes what the other site has removed.
 *
 * Invariant: only what that site has seen goes. Anything newer stays, with the directories above
 * it, and is listed as a conflict.
 */
import type { Name } from "@cfs/core";
import { hasOrigin, isCached, isSealed } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { pagesOf } from "@cfs/vfs";
import type { Place } from "./item-format.ts";
import type { Merge } from "./merge.ts";
import { Refusal, refusalOf } from "./refusals.ts";
import { isSiteDraft, isUnfinished } from "./site-drafts.ts";
import type { Outcome } from "./state-format.ts";
import { fact } from "./store.ts";

/** It is gone; it stays and goes back to the other site; it stays until a refusal ends. */
type Fate = Extract<Outcome, "taken" | "declined" | "failed">;

interface Removal {
  readonly place: Place;
  readonly inode: Inode;
  /** What the base has under this name. */
  readonly before: Inode | null;
  readonly mayList: boolean;
}

export async function mergeDrop(merge: Merge, theirs: Place): Promise<Outcome> {
  const place = await merge.store.placeFor(theirs);
  const before = await merge.baseChild(place);
  if (place === null || before === null) return "same";
  if (merge.site.settings.role === "source") return "declined";
  const inode = await merge.now.child(place);
  return inode?.ino === before.ino ? remove(merge, { place, inode, before, mayList: true }) : "taken";
}

async function stays(merge: Merge, { place, inode, mayList }: Removal, isConflict = true): Promise<Fate> {
  // A one-way copy loses it with the next round, and lists it then.
  if (!isConflict || !mayList || merge.site.settings.role !== "both") return "declined";
  await merge.record({ kind: "removed", winner: "mine", place, winningFile: inode }).catch((reason: unknown) => {
    return merge.refusals.note(place, refusalOf(reason));
  });
  return "declined";
}

/** A refusal concerns this entry alone, so those beside it still go. */
async function remove(merge: Merge, removal: Removal): Promise<Fate> {
  try {
    return await tryToRemove(merge, removal);
  } catch (reason) {
    const error = refusalOf(reason);
    if (error.code === "AGAIN" || error.code === "NOT_EMPTY") throw error;
    // It has only moved there, and the refusal of its put is known.
    if (merge.refused.get(removal.inode.ino)) return "failed";
    // Where both sites take writes, a lock beats a removal as a change does.
    if (merge.site.settings.role === "both") return stays(merge, removal);
    await merge.refusals.note(removal.place, error);
    return "failed";
  }
}

async function tryToRemove(merge: Merge, removal: Removal): Promise<Fate> {
  const { store } = merge;
  const { place, inode, before } = removal;
  if (await store.knows(inode.ino, fact.missed)) return stays(merge, removal, await store.knows(inode.ino, fact.removedThere));
  if (before?.ino !== inode.ino) return stays(merge, removal);
  if (inode.kind === "directory") return removeDirectory(merge, removal);
  await merge.mustBeRemovable(inode, place);
  const { edit, isChanged, isForeign } = await merge.claim(inode, before);
  if (isForeign) await merge.keepMine("one-way", place, inode, null);
  else if ((isChanged && inode.nlink === 1) || (await merge.isLastLinkOfTheirs(before, inode))) return stays(merge, removal);
  await edit.unlink(place);
  return "taken";
}

async function removeDirectory(merge: Merge, { place, inode, mayList }: Removal): Promise<Fate> {
  const { store, tree, now, site } = merge;
  if (await store.knows(inode.ino, fact.kept)) return merge.refused.get(inode.ino) ? "failed" : "declined";
  // The other site has never seen the files of a cache or an origin.
  if (isCached(inode) || hasOrigin(inode) || isSealed(inode)) await merge.mustBeRemovable(inode, place);
  const fates = new Set<Fate>();
  let hasDraft = false;
  for await (const entries of pagesOf(tree, inode, false)) {
    const olds = await Promise.all(entries.map(({ name }) => merge.baseChild({ parent: inode.ino, name })));
    await site.ports.turn();
    for (const [index, { name }] of entries.entries()) {
      const at = { parent: inode.ino, name };
      const child = await now.child(at);
      if (child !== null) fates.add(await remove(merge, { place: at, inode: child, before: olds[index] ?? null, mayList }));
      else if (isSiteDraft(name)) await store.scrap.discard(at);
      else hasDraft ||= isUnfinished(name);
    }
  }
  for (const fate of ["declined", "failed"] as const) if (fates.has(fate)) return fate;
  if (hasDraft) throw new Refusal("BUSY", "a copy into it is under way on this site, or has left a draft");
  await merge.mustBeRemovable(inode, place);
  await merge.editOf(inode).unlink(place);
  return "taken";
}

/** For something that has lost its name to another inode, and cannot go. */
export async function renameLoser(merge: Merge, inode: Inode, from: Place, lost: Place): Promise<void> {
  const suffix = `.conflict-${merge.store.cursor.round}-${inode.ino.toString(36)}`;
  const place = { parent: lost.parent, name: `${lost.name.slice(0, 255 - suffix.length)}${suffix}` as Name };
  await merge.record({ kind: "moved", winner: "theirs", place, otherPlace: lost });
  await (inode.kind === "directory" ? merge.editOf(inode) : (await merge.claim(inode, null)).edit).rename(from, place);
}

/** At the end of a round: what was set aside for this place, and has got no other name, goes. */
export async function sweepAside(merge: Merge, place: Place, before: Inode): Promise<void> {
  for (const aside of merge.asidesOf(place, before.ino)) {
    const inode = await merge.now.child(aside);
    if (inode === null || (await remove(merge, { place: aside, inode, before, mayList: false })) === "taken") continue;
    await renameLoser(merge, await merge.tree.existing(inode.ino), aside, place);
  }
}
