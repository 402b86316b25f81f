/**
 * The losing versions, in `/.cfs-conflicts/ID`. Each one is an inode with its own owner and rights,
 * and a note in an attribute. Only root can enter the folder, because the directories above the
 * original may have kept readers out.
 *
 * Invariant: an entry gets its name only when it is complete and durable.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { pagesOf } from "@cfs/vfs";
import type { LiveTree } from "@cfs/vfs";
import { nullOn, partsOf } from "./contents.ts";
import { Edit } from "./edit.ts";
import { isConflictId } from "./item-format.ts";
import type { Node, Place } from "./item-format.ts";
import { contentTagOf, nodeOf, xattrsOf } from "./nodes.ts";
import type { ReplicaPorts, ReplicaSettings, SiteConflict } from "./ports.ts";
import { decode, encode, malformed } from "./shape-format.ts";
import { conflictsFolder, SharedTree } from "./shared-tree.ts";
import { noteShape } from "./state-format.ts";
import type { ConflictNote } from "./state-format.ts";

const noteName = "trusted.cfs.conflict";
const draftName = "draft" as Name;

export interface Version {
  readonly node: Node;
  /** Writes the content. */
  readonly fill?: (edit: Edit) => Promise<void>;
  readonly beside?: InodeNumber;
}

export function hasNote({ xattrs }: Node): boolean {
  return xattrs.some(({ name }) => name === noteName);
}

export function withNote(node: Node, note: ConflictNote | null): Node {
  const others = node.xattrs.filter(({ name }) => name !== noteName);
  return { ...node, xattrs: note === null ? others : [...others, { name: noteName, value: encode(noteShape, note) }] };
}

export class ConflictFolder {
  readonly ino: InodeNumber;
  /** As of the last `recount`. */
  count = 0;
  readonly #ports: ReplicaPorts;
  readonly #settings: ReplicaSettings;
  readonly #tree: LiveTree;

  constructor(ports: ReplicaPorts, settings: ReplicaSettings, ino: InodeNumber) {
    this.ino = ino;
    this.#ports = ports;
    this.#settings = settings;
    this.#tree = ports.vfs.liveTree;
  }

  #at(name: string): Place {
    return { parent: this.ino, name: name as Name };
  }

  async has(id: string): Promise<boolean> {
    return (await this.#tree.child(this.ino, id as Name)) !== null;
  }

  async recount(): Promise<void> {
    this.count = (await this.#tree.existing(this.ino)).entryCount - Number(await this.has(draftName));
  }

  #shown(id: string, note: Uint8Array, sizeBytes: number): SiteConflict {
    const { kind, path, timeMs, hasFirstWon } = decode(noteShape, note);
    const keptPath = kind === "removed" || kind === "moved" ? null : `/${conflictsFolder}/${this.#settings.id}/${id}`;
    return { id, kind, path, winner: hasFirstWon === this.#settings.isFirst ? "mine" : "theirs", timeMs, keptPath, sizeBytes };
  }

  /** The node has its note. One call at a time. */
  async add(id: string, version: Version): Promise<void> {
    if (await this.has(id)) return;
    const { node } = version;
    const conflict = this.#shown(id, xattrsOf(node).get(noteName) ?? malformed("a conflict without a note"), node.sizeBytes);
    await this.#put(version, this.#at(draftName), this.#at(id), null);
    await this.recount();
    this.#ports.onConflict(conflict);
  }

  async #put({ node, fill, beside }: Version, draft: Place, to: Place, victim: Edit | null): Promise<void> {
    const [sync, time] = [this.#tree.watchDurability(), this.#ports.clock.wallTime()];
    await Edit.discard(this.#tree, draft, time);
    try {
      const edit = await Edit.make(this.#tree, draft, node, time, beside);
      await fill?.(edit);
      await edit.finish(node);
      await sync();
      await edit.rename(draft, to, victim);
      await sync();
    } finally {
      await Edit.discard(this.#tree, draft, time);
    }
  }

  async remove(id: string): Promise<void> {
    await Edit.discard(this.#tree, this.#at(id), this.#ports.clock.wallTime());
    await this.recount();
  }

  async #noteOf(name: string, inode: Inode | null): Promise<Uint8Array | null> {
    return inode !== null && isConflictId(name) ? this.#tree.xattr(inode.ino, noteName) : null;
  }

  async list(countMax: number): Promise<SiteConflict[]> {
    let oldest: SiteConflict[] = [];
    for await (const entries of pagesOf(this.#tree, await this.#tree.existing(this.ino), false)) {
      const found = entries.map(async ({ name, inode }) => {
        const note = await this.#noteOf(name, inode).catch(nullOn("STALE_HANDLE"));
        return note === null ? [] : [this.#shown(name, note, inode.kind === "file" ? inode.sizeBytes : 0)];
      });
      oldest = oldest
        .concat(...(await Promise.all(found)))
        .sort((one, other) => one.timeMs - other.timeMs)
        .slice(0, countMax);
    }
    return oldest;
  }

  /** Bringing the loser back is an ordinary local change, which the next round carries. */
  async resolve(id: string, keep: "mine" | "theirs"): Promise<void> {
    const sync = this.#tree.watchDurability();
    const loser = isConflictId(id) ? await this.#tree.child(this.ino, id as Name) : null;
    const note = await this.#noteOf(id, loser);
    if (loser === null || note === null)
      throw new CfsError("NOT_FOUND", "there is no conflict with this id", { details: { next: "see: cfs admin site conflicts" } });
    if (this.#shown(id, note, 0).winner !== keep) await this.#bringBack(id, loser, decode(noteShape, note));
    await sync();
    await this.remove(id);
    await sync();
  }

  async #bringBack(id: string, loser: Inode, { kind, path, otherPath, winnerTag }: ConflictNote): Promise<void> {
    if (this.#settings.role === "copy")
      throw new CfsError("READ_ONLY", "a one-way copy keeps no change of its own", { details: { next: "promote this site first" } });
    const now = new SharedTree(this.#ports, this.#settings.root, live);
    const present = await now.at(namesOf(path));
    const edit = present && new Edit(this.#tree, present, this.#ports.clock.wallTime());
    const node = withNote(await nodeOf(this.#tree, loser), null);
    if (kind === "attributes") {
      if (edit?.inode.kind !== node.kind) return cannot("it is gone");
      const { sizeBytes, atime, mtime } = await nodeOf(this.#tree, edit.inode);
      return edit.finish({ ...node, sizeBytes, atime, mtime });
    }
    if (kind === "removed" && edit === null) return;
    const at = await placeAt(now, path);
    if (kind === "moved") {
      const to = await placeAt(now, otherPath);
      return edit === null || (await now.child(to)) !== null ? cannot("it is gone, or its other name is taken") : edit.rename(at, to);
    }
    if (present?.kind === "directory") return cannot("a directory has its name");
    if (present !== null && contentTagOf(present) !== winnerTag)
      throw new CfsError("BUSY", "the file has changed since the conflict, and that work would be lost", {
        details: { next: "rename or delete the file, and run this command again; or keep the winner" },
      });
    if (kind === "removed") return edit?.unlink(at);
    if (kind === "content" && edit?.inode.kind === "file" && edit.inode.nlink > 1) return overwrite(now, edit, loser, node);
    const version = { node, beside: loser.ino, fill: (copy: Edit) => copy.clone(now, loser) };
    await this.#put(version, { ...at, name: `.cfs-site-${id}` as Name }, at, edit);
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
