/**
 * Removes what the other site has removed.
 *
 * Invariant: only what that site has seen goes. Anything newer stays, with the directories above
 * it, and is listed as a conflict.
 */
import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { nullOn } from "./contents.ts";
import type { Place } from "./item-format.ts";
import type { Merge } from "./merge.ts";
import type { Outcome } from "./state-format.ts";
import { fact } from "./store.ts";

export async function mergeDrop(merge: Merge, theirs: Place): Promise<Outcome> {
  const place = await merge.store.placeFor(theirs);
  const before = await merge.baseChild(place);
  if (place === null || before === null) return "same";
  if (merge.site.settings.role === "source") return "declined";
  const inode = await merge.now.child(place);
  return inode?.ino !== before.ino || (await remove(merge, place, inode, before, true)) ? "taken" : "declined";
}

/** False if it stays. `before`: what the base has under this name. */
async function remove(merge: Merge, place: Place, inode: Inode, before: Inode | null, mayList: boolean): Promise<boolean> {
  const { store, now, site } = merge;
  const stays = async (isConflict = true): Promise<false> => {
    // A one-way copy loses it with the next round, and lists it then.
    if (isConflict && mayList && site.settings.role === "both")
      await merge.record({ kind: "removed", winner: "mine", place, winningFile: inode });
    return false;
  };
  if (await store.knows(inode.ino, fact.missed)) return stays(await store.knows(inode.ino, fact.removedThere));
  if (before?.ino !== inode.ino) return stays();
  if (isSealed(inode) && site.settings.role === "both") return stays();
  if (inode.kind !== "directory") {
    const { edit, isChanged, isForeign } = await merge.claim(inode, before);
    if (isForeign) await merge.keepMine("one-way", place, inode, null);
    else if ((isChanged && inode.nlink === 1) || (await merge.isLastLinkOfTheirs(before, inode))) return stays();
    return (await edit.unlink(place).catch(nullOn("NOT_PERMITTED"))) !== null || refused(merge, stays);
  }
  if (await store.knows(inode.ino, fact.kept)) return false;
  let isEmpty = true;
  for await (const entries of now.pages(inode)) {
    const olds = await Promise.all(entries.map(({ name }) => merge.baseChild({ parent: inode.ino, name })));
    await site.ports.turn();
    for (const [index, { name }] of entries.entries()) {
      const at = { parent: inode.ino, name };
      const child = await now.child(at);
      if (child !== null && !(await remove(merge, at, child, olds[index] ?? null, mayList))) isEmpty = false;
    }
  }
  if (!isEmpty) return false;
  return (await merge.editOf(inode).unlink(place).catch(nullOn("NOT_PERMITTED", "BUSY"))) !== null || refused(merge, stays);
}

/** The source of a one-way copy would send the removal again for ever. */
function refused(merge: Merge, stays: () => Promise<false>): Promise<false> {
  if (merge.site.settings.role === "both") return stays();
  throw new CfsError("NOT_PERMITTED", "a lock or a flag on this site forbids its removal");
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
  const aside = merge.asideOf(place, before.ino);
  const inode = await merge.now.child(aside);
  if (inode === null || (await remove(merge, aside, inode, before, false))) return;
  await renameLoser(merge, await merge.tree.existing(inode.ino), aside, place);
}
