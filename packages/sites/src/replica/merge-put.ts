/**
 * Merges one put: compares it with the base to see what they have changed, and the live tree with
 * the base to see what we have. docs/internals/sites.md has the table of cases.
 *
 * Invariant: it may stop at any point and run again, also behind later items of its round.
 */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { hasOrigin, isCached, isImmutable, isSealed } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { Edit } from "./edit.ts";
import { acrossBorders, enteredQuotas, freedBy, mustFitQuotas } from "./free-space.ts";
import { dataBytesOf, topPlace } from "./item-format.ts";
import type { Place, Put } from "./item-format.ts";
import { mergeContent } from "./merge-content.ts";
import { renameLoser } from "./merge-drop.ts";
import type { Merge } from "./merge.ts";
import { hasSameAttributes, isSameKind, nodeOf } from "./nodes.ts";
import { cacheRefusal, Refusal, sealedRefusal } from "./refusals.ts";
import { malformed } from "./shape-format.ts";
import { isSamePlace } from "./shared-tree.ts";
import { isUnfinished } from "./site-drafts.ts";
import type { Outcome } from "./state-format.ts";
import { fact } from "./store.ts";
import type { TheirFile } from "./their-file.ts";

/** An inode inside, with one of its names. */
interface Found {
  readonly inode: Inode;
  readonly place: Place;
}

export class PutMerge {
  readonly #merge: Merge;
  readonly #put: Put;
  readonly #theirs: TheirFile;

  constructor(merge: Merge, put: Put, theirs: TheirFile) {
    this.#merge = merge;
    this.#put = put;
    this.#theirs = theirs;
  }

  async run(): Promise<Outcome> {
    const [{ store, base, now, site }, put] = [this.#merge, this.#put];
    // Our snapshot would hide it, so our next round would remove it there.
    if (isUnfinished(put.name) || this.#merge.ignored.get(put.parent)) {
      if (put.node.kind === "directory") this.#merge.ignored.set(put.ino, true);
      return "same";
    }
    const to = put.ino === rootInode ? topPlace : await store.placeFor(put);
    if (to !== null && now.isReserved(to)) malformed("a reserved name");
    const ours = await store.oursFor(put.ino);
    const before = ours === null ? null : await this.#findBefore(ours, to);
    const isNamed = before !== null && isSamePlace(before.place, to);
    const hasContent = put.node.kind === "file" && put.content !== "same";
    if (isNamed && base !== null && !hasContent && hasSameAttributes(await nodeOf(base.source, before.inode), put.node)) {
      // On a one-way copy, a whole put ends the doubt about a file.
      if (site.settings.role !== "copy" || put.content === "same" || put.node.kind === "directory") return "same";
    }
    if (site.settings.role === "source") {
      if (ours !== null && put.node.kind !== "directory") await store.learn(ours, fact.kept);
      return "declined";
    }
    const mine = ours === null ? null : await this.#findMine(ours, before, to);
    if (mine === null && isNamed && !hasContent) return "declined";
    if (mine === null)
      return before === null && put.content === "whole" && (await this.#isOpen(to)) ? this.#create(to as Place) : "orphaned";
    if (before === null && put.content !== "whole" && !this.#merge.hasMade(mine.inode)) return "orphaned";
    return mine.inode.kind === "directory" ? this.#directory(before, mine, to) : this.#file(before, mine, to);
  }

  /** False if the directory is gone. Throws if it takes no new name. */
  async #isOpen(to: Place | null): Promise<boolean> {
    const directory = to && (await this.#merge.now.directory(to.parent));
    if (directory !== null && isCached(directory)) throw cacheRefusal();
    if (directory !== null && hasOrigin(directory))
      throw new Refusal(
        "NOT_SUPPORTED",
        "an origin takes no files of the other site, so move that file out of the directory that shows a bucket",
      );
    return directory !== null;
  }

  #found(inode: Inode | null, place: Place | null): Found | null {
    if (inode === null || place === null) return null;
    return isSameKind(inode, this.#put.node) ? { inode, place } : malformed("an inode that has changed its kind");
  }

  async #findBefore(ino: InodeNumber, to: Place | null): Promise<Found | null> {
    const { base } = this.#merge;
    const inode = base && (await base.inode(ino));
    return this.#found(inode, base && (await base.placeOf(inode, to)));
  }

  async #findMine(ino: InodeNumber, before: Found | null, to: Place | null): Promise<Found | null> {
    const { now } = this.#merge;
    const inode = await now.inode(ino);
    if (inode === null || to === topPlace) return this.#found(inode, to);
    for (const hint of [to, before?.place, ...(before ? this.#merge.asidesOf(before.place, ino) : []), this.#merge.linked.get(ino)])
      if (hint && (await now.child(hint))?.ino === ino) return this.#found(inode, hint);
    return this.#found(inode, await now.placeOf(inode));
  }

  async #create(to: Place): Promise<Outcome> {
    const [merge, put] = [this.#merge, this.#put];
    const { store, tree } = merge;
    const twin = await tree.child(to.parent, to.name);
    if (twin !== null && (await this.#isTwin(twin, to))) {
      await store.pair(put.ino, twin.ino);
      return this.run();
    }
    if (put.node.kind === "directory") {
      await (await this.#makeRoom(to))?.victim?.unlink(to);
      const edit = await Edit.make(tree, to, put.node, merge.busy);
      await store.pair(put.ino, edit.inode.ino);
      await edit.finish(put.node);
      return "taken";
    }
    if (twin !== null && (await this.#losesTo(twin, to))) return "declined";
    if (twin !== null) await merge.mustBeRemovable(twin, to);
    const { draft, edit } = await this.#draft(to, twin);
    await edit.finish(put.node, merge.done);
    const room = await this.#makeRoom(to);
    if (room === null) return edit.unlink(draft).then(() => "declined");
    await this.#rename(edit, draft, to, room.victim);
    await store.pair(put.ino, edit.inode.ino);
    if (!put.isOnlyName) merge.linked.set(edit.inode.ino, to);
    return "taken";
  }

  /** Beside its target as a rule, because it then lies in the right shard. */
  async #draft(to: Place, twin: Inode | null): Promise<{ readonly draft: Place; readonly edit: Edit }> {
    const [merge, put] = [this.#merge, this.#put];
    const { ports } = merge.site;
    const directory = await merge.tree.existing(to.parent);
    const [near, far] = [merge.draftOf(to.parent, put.ino), merge.draftOf(merge.store.folder, put.ino)];
    if (isImmutable(directory)) throw new Refusal("NOT_PERMITTED", "its directory is immutable on this site");
    try {
      // No draft could leave a directory that is append-only.
      if (!isSealed(directory)) return { draft: near, edit: await this.#theirs.draft(near, put.spans) };
    } catch (reason) {
      // A file may fit a quota only in place of the one that it replaces.
      const mayFit = CfsError.from(reason).code === "QUOTA" && twin !== null && !put.displaces;
      if (!mayFit || (await enteredQuotas(ports, far.parent, to.parent)).length === 0) throw reason;
      await Edit.discard(merge.tree, near, merge.busy);
    }
    const need = { bytes: dataBytesOf(put.spans), inodes: 1 };
    mustFitQuotas(ports, await enteredQuotas(ports, far.parent, to.parent), need, freedBy(twin ?? undefined));
    return { draft: far, edit: await this.#theirs.draft(far, put.spans) };
  }

  #rename(edit: Edit, from: Place, to: Place, victim: Edit | null): Promise<void> {
    const move = { inode: edit.inode, from: from.parent, to: to.parent, victim: victim?.inode };
    return acrossBorders(this.#merge.site.ports, move, (crosses) => edit.rename(from, to, victim, crosses));
  }

  /** Both sites have made the same thing under one name. */
  async #isTwin(inode: Inode, at: Place): Promise<boolean> {
    const merge = this.#merge;
    if ((await merge.store.isPaired(inode.ino)) || (await merge.isLeftOver(inode))) return false;
    const isSeen = (await merge.base?.placeOf(await merge.base.inode(inode.ino), at)) ?? null;
    return isSeen === null && this.#theirs.equals(merge.now, inode);
  }

  async #directory(before: Found | null, mine: Found, to: Place | null): Promise<Outcome> {
    const [merge, put, { inode }] = [this.#merge, this.#put, mine];
    const edit = merge.editOf(inode);
    const isBlank = before === null && (merge.hasMade(inode) || to === topPlace);
    const present = await nodeOf(merge.tree, inode);
    const merged = isBlank ? put.node : await merge.mergedAttributes(before?.inode ?? null, inode, put.node, mine.place);
    const node = isBlank ? merged : { ...merged, mtime: present.mtime };
    if (!hasSameAttributes(node, present)) await edit.finish(node);
    if (isSamePlace(mine.place, to) || (before !== null && isSamePlace(before.place, to))) return "taken";
    if (to === null || !(await this.#isOpen(to))) return "orphaned";
    if (!(await this.#isAbove(inode.ino, to.parent))) return this.#move(edit, before, mine, to);
    await merge.record({ kind: "moved", winner: "mine", place: mine.place, otherPlace: to });
    return "declined";
  }

  async #isAbove(ino: InodeNumber, directory: InodeNumber): Promise<boolean> {
    const { tree, now } = this.#merge;
    let at = directory;
    while (at !== ino && at !== now.root && at !== rootInode) at = (await tree.existing(at)).parent as InodeNumber;
    return at === ino;
  }

  async #file(before: Found | null, mine: Found, to: Place | null): Promise<Outcome> {
    const [merge, put] = [this.#merge, this.#put];
    const claim = await merge.claim(mine.inode, before?.inode ?? null);
    const isCopy = merge.hasMade(mine.inode);
    if (!isCopy) await mergeContent(merge, { put, theirs: this.#theirs, before: before?.inode ?? null, claim, place: mine.place });
    if (isSamePlace(mine.place, to) || (before === null ? isCopy && put.isOnlyName : isSamePlace(before.place, to))) return "taken";
    if (to === null || !(await this.#isOpen(to))) return "orphaned";
    if (put.isOnlyName && before?.inode.nlink === 1 && mine.inode.nlink === 1) return this.#move(claim.edit, before, mine, to);
    if (isSealed(mine.inode)) throw sealedRefusal();
    const room = await this.#makeRoom(to);
    if (room === null) return "declined";
    await room.victim?.unlink(to);
    const move = { inode: mine.inode, from: mine.inode.ino, to: to.parent };
    await acrossBorders(merge.site.ports, move, (crosses) => claim.edit.link(to, crosses));
    return "taken";
  }

  async #move(edit: Edit, before: Found | null, { inode, place }: Found, to: Place): Promise<Outcome> {
    const merge = this.#merge;
    // They still have it where it was before our move, which goes out again.
    if (await merge.store.knows(inode.ino, fact.missed)) return "declined";
    const isAtRest = before !== null && [before.place, ...merge.asidesOf(before.place, inode.ino)].some((one) => isSamePlace(one, place));
    if (!isAtRest && merge.isMineLater(inode, this.#put.node)) {
      await merge.record({ kind: "moved", winner: "mine", place, otherPlace: to });
      return "declined";
    }
    await merge.mustBeRemovable(inode, place);
    const room = await this.#makeRoom(to);
    if (room === null) return "declined";
    if (!isAtRest) await merge.record({ kind: "moved", winner: "theirs", place: to, otherPlace: place });
    if (inode.kind === "directory") await room.victim?.unlink(to);
    await this.#rename(edit, place, to, inode.kind === "directory" ? null : room.victim);
    return "taken";
  }

  /** Whether they knew that this inode has the name. */
  async #seenAs({ ino }: Inode, at: Place): Promise<Inode | null> {
    const before = await this.#merge.baseChild(at);
    return before?.ino === ino && !(await this.#merge.store.knows(ino, fact.missed)) ? before : null;
  }

  /** If so, their file is kept as a conflict. A directory wins against any file. */
  async #losesTo(rival: Inode, place: Place): Promise<boolean> {
    const [merge, put] = [this.#merge, this.#put];
    if (put.node.kind === "directory" || merge.site.settings.role === "copy") return false;
    const before = await this.#seenAs(rival, place);
    if (rival.kind === "directory" ? before !== null : !merge.isMineLater(rival, put.node)) return false;
    if (before !== null && (put.displaces || !(await merge.differsFromBase(before, rival)))) return false;
    await merge.record({ kind: "name", winner: "mine", place, loser: this.#theirs.version, winningFile: rival });
    return true;
  }

  /** Null if our inode keeps the name. Else it is free, or has a file that may go. */
  async #makeRoom(at: Place): Promise<{ readonly victim: Edit | null } | null> {
    const merge = this.#merge;
    const rival = await merge.tree.child(at.parent, at.name);
    if (rival === null) return { victim: null };
    if (await this.#losesTo(rival, at)) return null;
    await merge.mustBeRemovable(rival, at);
    if (await merge.isLeftOver(rival)) return merge.store.scrap.remove(at, rival).then(() => ({ victim: null }));
    const before = await this.#seenAs(rival, at);
    const [aside] = merge.asidesOf(at, rival.ino);
    if (rival.kind === "directory") {
      await (before === null ? renameLoser(merge, rival, at, at) : merge.editOf(rival).rename(at, aside));
      return { victim: null };
    }
    const { edit, isChanged, isForeign } = await merge.claim(rival, before);
    if (before !== null && this.#put.displaces) return edit.rename(at, aside).then(() => ({ victim: null }));
    const isLost = before === null || isChanged || isForeign || (await merge.isLastLinkOfTheirs(before, rival));
    if (isLost) await merge.keepMine("name", at, rival, this.#put.node);
    return { victim: edit };
  }
}
