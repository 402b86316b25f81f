/**
 * What the steps of one merge share: the base, the live tree, and how to judge and keep a version.
 *
 * The merge gives each file that it changes a ctime of its own: `busy` while the content is half
 * written, `done` when it equals that of the other site. Any other change ends that ctime. So the
 * inode itself tells, also after a crash, whether a program has changed it.
 */
import { hash } from "node:crypto";
import { draftName, msOf, RecentMap } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin, isKeptTop, isSealed, live, nameCookie } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { markedTime, markOf } from "@cfs/vfs";
import type { LiveTree, Time } from "@cfs/vfs";
import { withNote } from "./conflict-folder.ts";
import type { Version } from "./conflict-folder.ts";
import { Downloads } from "./downloads.ts";
import { Edit } from "./edit.ts";
import type { Node, Place } from "./item-format.ts";
import { changedMsOf, contentTagOf, ctimeOf, isSameTime, mergeAttributes, nodeOf } from "./nodes.ts";
import type { Ask } from "./peer.ts";
import type { SiteConflict } from "./ports.ts";
import { Refusal, Refusals, sealedRefusal } from "./refusals.ts";
import { SharedTree } from "./shared-tree.ts";
import { baseOf } from "./site.ts";
import type { Site } from "./site.ts";
import { fact } from "./store.ts";
import type { Store } from "./store.ts";

/** A live file of any kind but a directory. */
export interface Claim {
  readonly edit: Edit;
  /** It has content that the other site has not seen. */
  readonly isChanged: boolean;
  /** On a one-way copy: the source has seen its content, and may not have taken it. */
  readonly isForeign: boolean;
}

export interface Loss extends Pick<SiteConflict, "kind" | "winner"> {
  readonly place: Place;
  readonly otherPlace?: Place;
  readonly loser?: Version;
  /** The only file that a decision for the loser may delete. */
  readonly winningFile?: Node | Inode | null;
}

/** Two of them must fit into an attribute. */
const pathBytesMax = 30_000;

export class Merge {
  readonly site: Site;
  readonly store: Store;
  readonly tree: LiveTree;
  readonly base: SharedTree | null;
  readonly now: SharedTree;
  readonly ask: Ask;
  readonly downloads: Downloads;
  readonly busy: Time;
  readonly done: Time;
  /** The first names of new files that will get more. */
  readonly linked: RecentMap<InodeNumber, Place> = new RecentMap(65_536);
  /** Their directories that are drafts, or lie in one. Only release 0.2.0 sends such. */
  readonly ignored: RecentMap<InodeNumber, true> = new RecentMap(65_536);
  /** Our inodes whose put was refused. The drop of an old name is then no removal. */
  readonly refused: RecentMap<InodeNumber, true> = new RecentMap(65_536);
  readonly refusals: Refusals;

  constructor(site: Site, ask: Ask) {
    const { ports, settings, store, counts } = site;
    this.site = site;
    this.store = store;
    this.tree = ports.vfs.liveTree;
    this.base = baseOf(site);
    this.now = new SharedTree(ports, settings.root, live);
    this.refusals = new Refusals(this.now, store.cursor.donePages === 0 ? null : store.cursor.problem);
    this.ask = ask;
    this.downloads = new Downloads(ask, (count) => {
      counts.receivedBytes += count;
      counts.doneBytes += count;
    });
    this.busy = markedTime(store.cursor.stampMs, "busy");
    this.done = markedTime(store.cursor.stampMs, "done");
  }

  async baseChild(place: Place | null): Promise<Inode | null> {
    return this.base === null ? null : this.base.child(place);
  }

  #idOf(ino: InodeNumber): string {
    return `${this.store.cursor.stampMs.toString(36)}-${ino.toString(36)}`;
  }

  /** Where a file is written before it gets its name. */
  draftOf(parent: InodeNumber, theirs: InodeNumber): Place {
    return { parent, name: draftName("site", this.#idOf(theirs)) };
  }

  /** The same, if release 0.2.0 has begun this round. */
  formerDraftOf(parent: InodeNumber, theirs: InodeNumber): Place {
    return { parent, name: `.cfs-site-${this.#idOf(theirs)}` as Name };
  }

  /**
   * Where an inode waits that must give up its name before it gets the next one. It is a file of a
   * user, so its name tells what it was. Release 0.2.0 has used the second place.
   */
  asidesOf({ parent, name }: Place, ino: InodeNumber): readonly [Place, Place] {
    const id = `${this.#idOf(ino)}-${nameCookie(name).toString(36)}`;
    const suffix = `.replaced-${id}`;
    return [
      { parent, name: `${name.slice(0, 255 - suffix.length)}${suffix}` as Name },
      { parent, name: `.cfs-site-${id}` as Name },
    ];
  }

  /** Else each try would list a conflict, or fetch a file, before the file system refuses. */
  async mustBeRemovable(inode: Inode, at: Place): Promise<void> {
    if (isSealed(inode)) throw sealedRefusal();
    if (isSealed(await this.tree.existing(at.parent)))
      throw new Refusal("NOT_PERMITTED", "its directory is immutable or append-only on this site");
    if (hasOrigin(inode)) throw new Refusal("BUSY", "it shows a bucket on this site, so it stays in its place");
    if (isKeptTop(inode)) throw new Refusal("BUSY", "it is a cache or has a retention default on this site, so it stays in its place");
  }

  hasMade({ birthSec, birthNsec }: Inode): boolean {
    return birthSec === this.busy.sec && birthNsec === this.busy.nsec;
  }

  /** No program has changed it behind this merge. */
  hasStamped(inode: Inode): boolean {
    return isSameTime(ctimeOf(inode), this.done) || isSameTime(ctimeOf(inode), this.busy);
  }

  /** A copy from before a crash. The servers may lack a part of it. */
  async isLeftOver(inode: Inode): Promise<boolean> {
    return inode.kind !== "directory" && this.hasMade(inode) && this.hasStamped(inode) && !(await this.store.isPaired(inode.ino));
  }

  isMineLater(mine: Inode, theirs: Node): boolean {
    const { settings, rules } = this.site;
    if (settings.role === "copy" || this.hasStamped(mine)) return false;
    const changedMs = changedMsOf(mine);
    return changedMs === theirs.changedMs ? rules.winsTie(settings.isFirst) : changedMs > theirs.changedMs;
  }

  editOf(directory: Inode): Edit {
    return new Edit(this.tree, directory, this.busy);
  }

  async differsFromBase(before: Inode | null, inode: Inode): Promise<boolean> {
    return this.base === null || before === null || (await this.now.contents.since(this.base.contents, before, inode)).content !== "same";
  }

  /**
   * It marks the ctime first and compares then, so the edit notices each later write.
   * `before`: the inode in the base, if it was inside.
   */
  async claim(inode: Inode, before: Inode | null): Promise<Claim> {
    const edit = new Edit(this.tree, inode, ctimeOf(inode));
    if (this.hasStamped(inode)) return { edit, isChanged: false, isForeign: false };
    const mark = markOf(inode.ctimeNsec);
    if (mark === null && !isSealed(inode)) {
      edit.time = markedTime(msOf(edit.time), "seen");
      await edit.set({});
    }
    const isUntouched = mark === "done" && before !== null && isSameTime(ctimeOf(before), ctimeOf(inode));
    const isChanged =
      (await this.store.knows(inode.ino, fact.missed | fact.kept | fact.taken)) ||
      (!isUntouched && (await this.differsFromBase(before, inode)));
    const isForeign = this.site.settings.role === "copy" && (isChanged ? !isUntouched : !(await this.#isFromSource(before)));
    if (!isChanged && !isForeign) edit.time = this.done;
    return { edit, isChanged, isForeign };
  }

  /** In a new era, a file without a partner may be all that is left of what the source has lost. */
  async #isFromSource(before: Inode | null): Promise<boolean> {
    return before !== null && (await this.store.isPaired(before.ino)) && this.store.isTheirs(before);
  }

  /** They have written to it under a name that was removed here, so they count on its content. */
  async isLastLinkOfTheirs(before: Inode, { ino, nlink }: Inode): Promise<boolean> {
    return before.nlink > 1 && nlink === 1 && this.store.knows(ino, fact.taken);
  }

  /** The attributes that a live inode shall have. If both sites have set one, it lists that. */
  async mergedAttributes(before: Inode | null, inode: Inode, theirs: Node, place: Place): Promise<Node> {
    const [mine, isMineLater] = [await nodeOf(this.tree, inode), this.isMineLater(inode, theirs)];
    // They have not seen our base, so it does not tell who has changed what.
    const isUnseen = await this.store.knows(inode.ino, fact.missed);
    const old = before === null || this.base === null || isUnseen ? null : await nodeOf(this.base.source, before);
    const { node, isConflict } = mergeAttributes(old, mine, theirs, isMineLater || isUnseen);
    const [winner, loser] = isMineLater || isUnseen ? (["mine", theirs] as const) : (["theirs", mine] as const);
    if (isConflict) await this.record({ kind: "attributes", winner, place, loser: { node: { ...loser, sizeBytes: 0 } } });
    return node;
  }

  /** Durable when it returns. The copy shares the data of the file. */
  async keepMine(kind: Loss["kind"], place: Place, inode: Inode, winningFile: Node | null): Promise<void> {
    const loser = { node: await nodeOf(this.tree, inode), beside: inode.ino, fill: (copy: Edit) => copy.clone(this.now, inode) };
    await this.record({ kind: this.site.settings.role === "copy" ? "one-way" : kind, winner: "theirs", place, loser, winningFile });
  }

  /** The id follows from the loser, so a merge that is repeated lists nothing twice. */
  async record({ kind, winner, place, otherPlace, loser, winningFile }: Loss): Promise<void> {
    const { settings, conflicts, ports } = this.site;
    const { era, round } = this.store.cursor;
    const time = ports.clock.wallTime();
    const pathOf = async (at: Place): Promise<string> => (await this.now.pathOf(at)).slice(0, pathBytesMax);
    const paths = { path: await pathOf(place), otherPath: otherPlace === undefined ? "" : await pathOf(otherPlace) };
    const version = loser && [loser.beside, loser.node.changedMs, loser.node.mtime, loser.node.sizeBytes];
    const id = hash("sha256", JSON.stringify([settings.id, era, round, kind, winner, place.parent, place.name, version])).slice(0, 12);
    const empty = { kind: "file", mode: 0o600, uid: 0, gid: 0, rdev: 0, sizeBytes: 0, changedMs: 0, target: null, xattrs: [] } as const;
    const winnerTag = winningFile ? contentTagOf(winningFile) : "";
    const note = { kind, ...paths, winnerTag, timeMs: msOf(time), hasFirstWon: (winner === "mine") === settings.isFirst };
    await conflicts.add(id, { ...loser, node: withNote(loser?.node ?? { ...empty, atime: time, mtime: time }, note) });
  }
}
