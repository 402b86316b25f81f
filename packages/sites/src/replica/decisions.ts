/**
 * Resolves conflicts. Both sites may decide one before they hear of each other, so each decision
 * leaves a file in `/.cfs-conflicts/ID.decided`. That of a decision for the winner is empty. That
 * of a decision for the loser is the former winner, with the note of the opposite conflict.
 *
 * Invariant: a former winner stays until the other site cannot choose it any more.
 */
import { hash } from "node:crypto";
import { CfsError, draftName, msOf } from "@cfs/core";
import type { InodeNumber, Name, Serial } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { pagesOf } from "@cfs/vfs";
import type { LiveTree } from "@cfs/vfs";
import { putVersion, withNote } from "./conflict-folder.ts";
import type { ConflictFolder, Listed } from "./conflict-folder.ts";
import { nullOn, partsOf } from "./contents.ts";
import { Edit } from "./edit.ts";
import { acrossBorders } from "./free-space.ts";
import type { Node, Place } from "./item-format.ts";
import { contentTagOf, nodeOf } from "./nodes.ts";
import type { ReplicaPorts, ReplicaSettings } from "./ports.ts";
import { SharedTree } from "./shared-tree.ts";
import type { Scrap } from "./site-drafts.ts";
import type { ConflictNote } from "./state-format.ts";

export interface DecisionsParts {
  readonly ports: ReplicaPorts;
  readonly settings: ReplicaSettings;
  readonly conflicts: ConflictFolder;
  readonly scrap: Scrap;
  /** Orders the decisions of both sites. It outlives this object, as a command may. */
  readonly turns: Serial;
}

/** Of a file in either folder. */
export function conflictIdOf(name: Name): Name {
  return name.split(".")[0] as Name;
}

export class Decisions {
  readonly ino: InodeNumber;
  readonly #parts: DecisionsParts;
  readonly #tree: LiveTree;
  readonly #now: SharedTree;

  constructor(parts: DecisionsParts, ino: InodeNumber) {
    this.ino = ino;
    this.#parts = parts;
    this.#tree = parts.ports.vfs.liveTree;
    this.#now = new SharedTree(parts.ports, parts.settings.root, live);
  }

  #at(id: string, what: "upheld" | "overturned"): Place {
    return { parent: this.ino, name: `${id}.${what}` as Name };
  }

  /** It lies here and not beside its target, so the next start finds what a kill has left. */
  get #draft(): Place {
    return { parent: this.ino, name: draftName("site", "decision") };
  }

  discardDraft(): Promise<void> {
    return this.#parts.turns.run(() => this.#parts.scrap.discard(this.#draft));
  }

  #edit(inode: Inode): Edit {
    return new Edit(this.#tree, inode, this.#parts.ports.clock.wallTime());
  }

  /** Whether this site had chosen the winner at that cut. */
  async isUpheld({ source }: SharedTree, id: string): Promise<boolean> {
    return (await source.child(this.ino, this.#at(id, "upheld").name)) !== null;
  }

  /** Bringing the loser back is an ordinary local change, which the next round carries. */
  resolve(id: string, keep: "mine" | "theirs"): Promise<void> {
    const { conflicts, settings, turns } = this.#parts;
    return turns.run(async () => {
      const sync = this.#tree.watchDurability();
      const listed = await conflicts.find(id);
      if (listed === null)
        throw new CfsError("NOT_FOUND", "there is no conflict with this id", { details: { next: "see: cfs admin site conflicts" } });
      await this.#discardFormerDraft(listed);
      const hasMineWon = listed.note.hasFirstWon === settings.isFirst;
      await (hasMineWon === (keep === "mine") ? this.#uphold(listed) : this.#overturn(listed));
      await sync();
      await conflicts.remove(id);
      await sync();
    });
  }

  /** Release 0.2.0 wrote the loser beside its target, and a kill left it there. */
  async #discardFormerDraft({ id, note }: Listed): Promise<void> {
    const directory = await this.#now.at(namesOf(note.path).slice(0, -1));
    if (directory?.kind !== "directory") return;
    await this.#parts.scrap.discard({ parent: directory.ino, name: `.cfs-site-${id}` as Name }).catch(nullOn("NOT_PERMITTED"));
  }

  /** The other site does not list the conflict any more. */
  follow(id: string, isUpheld: boolean): Promise<void> {
    return this.#parts.turns.run(async () => {
      if (isUpheld) await this.#reopen(id);
      await this.#parts.conflicts.remove(id);
    });
  }

  /** Behind a merge: the other site has heard of the decisions in our base, and told its own. */
  sweep({ source }: SharedTree): Promise<void> {
    const { conflicts, scrap, turns } = this.#parts;
    return turns.run(async () => {
      for await (const entries of pagesOf(this.#tree, await this.#tree.existing(this.ino), false)) {
        for (const { name, inode } of entries) {
          const [before, open] = await Promise.all([source.child(this.ino, name), source.child(conflicts.ino, conflictIdOf(name))]);
          if (before?.ino === inode.ino && open === null) await scrap.discard({ parent: this.ino, name }).catch(nullOn("NOT_PERMITTED"));
        }
      }
    });
  }

  /** Somebody has chosen the winner. If this site has replaced it, it is listed as a new loser. */
  async #reopen(id: string): Promise<void> {
    const [{ conflicts }, at] = [this.#parts, this.#at(id, "overturned")];
    const former = await this.#tree.child(at.parent, at.name);
    if (former === null) return;
    // A decision that has failed leaves the conflict open, and mostly the winner in its place.
    const open = await conflicts.find(id);
    const present = open && (await this.#now.at(namesOf(open.note.path)));
    if (present !== null && contentTagOf(present) === open?.note.winnerTag) return this.#parts.scrap.remove(at, former);
    await conflicts.adopt(hash("sha256", `${id} ${former.ino}`).slice(0, 12), former, at);
  }

  /** It makes no file, so it works on a full site. */
  async #uphold({ id, place, loser }: Listed): Promise<void> {
    const [edit, to] = [this.#edit(loser), this.#at(id, "upheld")];
    await this.#reopen(id);
    await this.#parts.scrap.discard(to);
    await edit.rename(place, to);
    if (loser.kind === "file") await edit.set({ sizeBytes: 0 });
  }

  /** Keeps what a decision for the loser is about to replace. */
  async #hold({ id, note }: Listed, former: Inode, change: Partial<ConflictNote>): Promise<void> {
    const [{ ports }, to] = [this.#parts, this.#at(id, "overturned")];
    const time = ports.clock.wallTime();
    const node = withNote(await nodeOf(this.#tree, former), { ...note, hasFirstWon: !note.hasFirstWon, timeMs: msOf(time), ...change });
    const fill = (copy: Edit): Promise<void> => copy.clone(this.#now, former);
    const version = note.kind === "attributes" ? { node: { ...node, sizeBytes: 0 } } : { node, beside: former.ino, fill };
    await this.#parts.scrap.discard(to);
    await putVersion(ports, version, this.#draft, to, null);
  }

  async #overturn(listed: Listed): Promise<void> {
    if (this.#parts.settings.role === "copy")
      throw new CfsError("READ_ONLY", "a one-way copy keeps no change of its own", { details: { next: "promote this site first" } });
    const [{ kind, path, otherPath }, now] = [listed.note, this.#now];
    const present = await now.at(namesOf(path));
    const edit = present && this.#edit(present);
    const node = withNote(await nodeOf(this.#tree, listed.loser), null);
    if (kind === "attributes") {
      if (edit?.inode.kind !== node.kind) return cannot("it is gone");
      const { sizeBytes, atime, mtime } = await nodeOf(this.#tree, edit.inode);
      await this.#hold(listed, edit.inode, {});
      return edit.finish({ ...node, sizeBytes, atime, mtime });
    }
    if (kind === "removed" && edit === null) return;
    const at = await placeAt(now, path);
    if (kind !== "moved") return this.#replace(listed, node, at, edit);
    const to = await placeAt(now, otherPath);
    if (edit === null || (await now.child(to)) !== null) return cannot("it is gone, or its other name is taken");
    await this.#hold(listed, listed.loser, { path: otherPath, otherPath: path });
    const move = { inode: edit.inode, from: at.parent, to: to.parent };
    await acrossBorders(this.#parts.ports, move, (crosses) => edit.rename(at, to, null, crosses));
  }

  async #replace(listed: Listed, node: Node, at: Place, edit: Edit | null): Promise<void> {
    const [{ loser, note }, now] = [listed, this.#now];
    if (edit !== null) {
      const { inode } = edit;
      if (inode.kind === "directory") return cannot("a directory has its name");
      if (contentTagOf(inode) !== note.winnerTag)
        throw new CfsError("BUSY", "the file has changed since the conflict, and that work would be lost", {
          details: { next: "rename or delete the file, and run this command again; or keep the winner" },
        });
      await this.#hold(listed, inode, note.kind === "removed" ? { kind: "name", winnerTag: "" } : { winnerTag: contentTagOf(node) });
      if (note.kind === "removed") return edit.unlink(at);
      if (note.kind === "content" && inode.kind === "file" && inode.nlink > 1) return overwrite(now, edit, loser, node);
    }
    const version = { node, beside: loser.ino, fill: (copy: Edit) => copy.clone(now, loser) };
    await putVersion(this.#parts.ports, version, this.#draft, at, edit);
  }
}

function cannot(why: string): never {
  throw new CfsError("BUSY", `the losing version cannot take its place: ${why}`, {
    details: { next: "arrange the files by hand, and then resolve the conflict for its winner" },
  });
}

function namesOf(path: string): Name[] {
  return path.split("/").filter((name) => name !== "") as Name[];
}

async function placeAt(now: SharedTree, path: string): Promise<Place> {
  const names = namesOf(path);
  const [name, directory] = [names.pop(), await now.at(names)];
  if (name === undefined || directory?.kind !== "directory") return cannot("its directory is gone");
  return { parent: directory.ino, name };
}

/** In place, so that all hard links show it. */
async function overwrite({ contents }: SharedTree, edit: Edit, loser: Inode, node: Node): Promise<void> {
  await edit.set({ sizeBytes: 0 });
  for (const { offsetBytes, lengthBytes } of partsOf(await contents.dataSpans(loser)))
    await edit.write({ offsetBytes, bytes: await contents.read(loser.ino, offsetBytes, lengthBytes) });
  await edit.finish(node);
}
